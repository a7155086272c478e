package cluster

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// Unauthenticated peers cannot flood the log from many addresses, and later problems
// are still logged.
func TestWarningsAboutManyAddressesAreBounded(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		log := &logBuffer{}
		f := newPeerLog(log.logger())
		for i := range 10 * maxWarnings {
			f.log(fmt.Sprint("2001:db8::", i), msgUndecryptable)
		}
		if got := log.warnings(msgUndecryptable); got < 1 || got > 2*maxWarnings {
			t.Errorf("%d warnings, want 1 to %d", got, 2*maxWarnings)
		}

		time.Sleep(time.Hour)
		f.log("10.0.0.7", "outgoing link timed out")
		if got := log.warnings("peer=10.0.0.7"); got != 1 {
			t.Errorf("%d warnings an hour later, want 1", got)
		}
	})
}
