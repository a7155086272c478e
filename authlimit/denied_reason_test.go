package authlimit_test

import (
	"context"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/authlimit"
)

// A ban blocks a login as an outage under FailClosed does, but the limiter is not to blame for it.
func TestBannedLoginIsNoOutage(t *testing.T) {
	run(t, authlimit.NewPasswords, authlimit.Options{Limit: stint.Limit{Mode: stint.Owner, OnFailure: stint.FailClosed}}, func(f *fleet) {
		f.must(f.limiter("login-account").Ban(f.Context(), "ann", time.Hour))
		f.Sync()
		for range f.guards {
			attempt := authlimit.Attempt{Address: home, Name: "ann", Secret: "right"}
			err := f.next().Check(f.Context(), attempt, func(context.Context) (bool, error) { return true, nil })
			if err == nil || err.Error() != "Too many attempts. Try again in 60 min." {
				f.Errorf("got %v, want a denial for too many attempts that lasts as long as the ban", err)
			}
		}
	}, owner, redisAlone)
}
