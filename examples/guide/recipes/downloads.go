package recipes

import (
	"errors"
	"io"
	"net/http"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/iolimit"
)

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
