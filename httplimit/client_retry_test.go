package httplimit

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

func TestRetryDelay(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		for name, tc := range map[string]struct {
			try, tries, status int
			pause, timeLeft    time.Duration
			header             http.Header
			body               io.ReadCloser
			want               bool
		}{
			"before the last default try": {try: 4, want: true},
			"last default try":            {try: 5},
			"before the last try":         {try: 1, tries: 2, want: true},
			"last try":                    {try: 2, tries: 2},
			"forbidden by the server":     {header: http.Header{"X-Should-Retry": {"false"}}},
			"may have been executed":      {status: http.StatusServiceUnavailable},
			"body cannot be reopened":     {body: io.NopCloser(strings.NewReader("x"))},
			"at MaxWait":                  {pause: time.Minute, want: true},
			"beyond MaxWait":              {pause: time.Minute + 1},
			"ends before the deadline":    {pause: time.Second, timeLeft: time.Second + 1, want: true},
			"ends at the deadline":        {pause: time.Second, timeLeft: time.Second},
		} {
			ctx, cancel := context.WithTimeout(t.Context(), cmp.Or(tc.timeLeft, time.Hour))
			r := (&http.Request{Method: "POST", Body: tc.body}).WithContext(ctx)
			resp := &http.Response{StatusCode: cmp.Or(tc.status, http.StatusTooManyRequests), Header: tc.header}
			withoutJitter := &Transport{Tries: tc.tries, Backoff: -1}
			wait, retry := withoutJitter.retryDelay(r, resp, cmp.Or(tc.try, 1), tc.pause)
			if retry != tc.want || retry && wait != tc.pause {
				t.Errorf("%s: got %v and %t, want %t", name, wait, retry, tc.want)
			}
			cancel()
		}
	})
}
