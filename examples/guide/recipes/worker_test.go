package recipes

import (
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// "Outside HTTP" in docs/go-service.md.
func TestMailer(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		sent, failed, start := 0, 0, time.Now()
		sendMail := mailer(open(t), func() error {
			sent++
			return nil
		})
		for range 110 {
			for _, user := range []string{"ann", "bob"} {
				if sendMail(t.Context(), user) != nil {
					failed++
				}
			}
		}
		if took := time.Since(start).Round(100 * time.Millisecond); sent != 200 || failed != 20 || took != time.Second {
			t.Errorf("%d mails were sent and %d failed in %v, want 200 and 20 in 1s", sent, failed, took)
		}
	})
}
