package httplimit

import (
	"net/http"
	"testing"
	"time"
)

// Whatever an answer says, the wait is one that can be waited; and whatever a client accepts, it
// is read.
func FuzzRetryAfter(f *testing.F) {
	f.Add("3", "", `"a";r=0;t=5`)
	f.Add("Tue, 01 Dec 2026 12:00:00 GMT", "Tue, 01 Dec 2026 11:00:00 GMT", "")
	f.Add("", "", `"a";r=0;t=999999999999999, ("b" "c");r=0;t=1, d;r=0;t=2, "e";r=0;t=-1`)
	f.Add("99999999999999999999", "text/plain;q=0.5", `"a;r=0`)
	f.Fuzz(func(t *testing.T, retry, date, limit string) {
		resp := &http.Response{Header: http.Header{"Retry-After": {retry}, "Date": {date}, "Ratelimit": {limit}}}
		wait, said := RetryAfter(resp)
		if wait < 0 || wait > longestWait || !said && wait != 0 {
			t.Errorf("got %v, %v", wait, said)
		}
		tr := &Transport{}
		if next, ok := tr.wait(resp, 1); ok && (next < wait || next > time.Minute) {
			t.Errorf("told %v, waits %v", wait, next)
		}
		prefersText([]string{date, limit})
	})
}
