package recipes

import (
	"errors"
	"io"
	"net/http"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/iolimit"
)

// throttled slows the responses of any handler, such as [http.FileServer] or a reverse proxy. With
//
//	speed := node.Limiter(stint.PerSecond(1_000_000).WithName("downloads"))
//
// and the user as the key, all of a user's downloads share one megabyte per second.
//
// Middleware that recovers from panics must pass on [http.ErrAbortHandler]. An HTTP server's WriteTimeout and ReadTimeout
// cut off a slowed transfer, so extend them with [http.ResponseController]. For slowed uploads, also raise nginx's
// proxy_read_timeout.
func throttled(next http.Handler, speed *stint.Limiter, key func(*http.Request) string) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		slow := &slowResponse{ResponseWriter: w, body: iolimit.NewWriter(r.Context(), w, speed, key(r))}
		next.ServeHTTP(slow, r)
		if slow.cutOff {
			panic(http.ErrAbortHandler) // or the download could look complete
		}
	})
}

type slowResponse struct {
	http.ResponseWriter
	body   io.Writer
	cutOff bool
}

func (w *slowResponse) Write(p []byte) (int, error) {
	n, err := w.body.Write(p)
	if err != nil && !errors.Is(err, http.ErrBodyNotAllowed) {
		w.cutOff = true
		w.Flush() // without a status, a proxy would blame this replica
	}
	return n, err
}

func (w *slowResponse) Flush()                      { http.NewResponseController(w.ResponseWriter).Flush() }
func (w *slowResponse) Unwrap() http.ResponseWriter { return w.ResponseWriter }
