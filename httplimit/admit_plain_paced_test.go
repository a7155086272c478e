package httplimit

import (
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/callopt"
)

// Under a limit that is unlimited or zero, only the override shows that a key has a leaky bucket.
func TestLeakyOverridePacesAStream(t *testing.T) {
	for _, l := range []stint.Limit{stint.Unlimited().WithName("messages"), stint.Blocked().WithName("messages")} {
		withSite(t, func(s *site) {
			c := checkerWith(s, Options{Rules: []Rule{{Limit: l}}})
			if err := s.node.SetOverride(s.Context(), "192.0.2.1", l, limit(t, "", "1/s burst=1 algorithm=leaky-bucket"), time.Time{}); err != nil {
				s.Fatal(err)
			}
			stream, start := callopt.WithQueuePolicy(s.Context(), callopt.WaitWhenFull), time.Now()
			for i := range 3 {
				if !beginOverSource(stream, c).Wait() {
					s.Fatalf("%v: message %d was denied", l, i+1)
				}
			}
			if took, denied := time.Since(start), s.node.Stats().Limits[0].Denied; took != 2*time.Second || denied != 0 {
				s.Errorf("%v: three messages took %v with %d denials, want 2s and none", l, took, denied)
			}
			if beginOverSource(s.Context(), c).Wait() {
				s.Errorf("%v: a unary call was allowed into the full bucket", l)
			}
		})
	}
}
