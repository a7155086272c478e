package recipes

import (
	"bytes"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/sampletest"
)

// download fits in the burst, so that the tests with real connections do not wait.
var download = bytes.Repeat([]byte("0123456789"), 50_000)

func serveDownload(w http.ResponseWriter, r *http.Request) {
	http.ServeContent(w, r, "file", time.Time{}, bytes.NewReader(download))
}

func downloadSpeed(node *stint.Node) *stint.Limiter {
	speed := node.Limiter(stint.PerSecond(1_000_000).WithName("downloads"))
	return speed
}

func forAnn(*http.Request) string { return "ann" }

// eachProtocol runs test over HTTP/1.1 and HTTP/2. fetch serves one request with a throttled handler.
// It returns the error of reading the body, and fails the test if no status arrives.
func eachProtocol(t *testing.T, test func(t *testing.T, speed *stint.Limiter, fetch func(http.Handler, http.Header) (int, []byte, error))) {
	for _, protocol := range []string{"HTTP1", "HTTP2"} {
		t.Run(protocol, func(t *testing.T) {
			speed := downloadSpeed(open(t))
			test(t, speed, func(h http.Handler, header http.Header) (int, []byte, error) {
				server := httptest.NewUnstartedServer(throttled(h, speed, forAnn))
				server.EnableHTTP2 = protocol == "HTTP2"
				server.StartTLS()
				defer server.Close()
				address, _ := url.Parse(server.URL)
				resp, err := server.Client().Do(&http.Request{URL: address, Header: header})
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				body, err := io.ReadAll(resp.Body)
				return resp.StatusCode, body, err
			})
		})
	}
}

func TestDownloadsShareOneMegabytePerSecond(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		h, start := throttled(http.HandlerFunc(serveDownload), downloadSpeed(open(t)), forAnn), time.Now()
		whole := sampletest.AtOnce(6, func(int) bool {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
			return bytes.Equal(w.Body.Bytes(), download)
		})
		if took := time.Since(start).Round(100 * time.Millisecond); whole != 6 || took != 2*time.Second {
			t.Errorf("got %d whole files after %v, want 6, with a burst of 1 MB and 2 s for the rest", whole, took)
		}
	})
}

func TestThrottledResponsesAreComplete(t *testing.T) {
	eachProtocol(t, func(t *testing.T, _ *stint.Limiter, fetch func(http.Handler, http.Header) (int, []byte, error)) {
		status, body, err := fetch(http.HandlerFunc(serveDownload), http.Header{"Range": {"bytes=1003-1006"}})
		if status != http.StatusPartialContent || string(body) != "3456" || err != nil {
			t.Errorf("a range: got %d, %q and %v, want 206 and 3456", status, body, err)
		}

		status, _, err = fetch(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(http.StatusNoContent)
			io.WriteString(w, "{}")
		}), http.Header{})
		if status != http.StatusNoContent || err != nil {
			t.Errorf("a needless body: got %d and %v, want 204", status, err)
		}
	})
}

// A trigger is an empty reader that calls itself when it is read.
type trigger func()

func (f trigger) Read([]byte) (int, error) {
	f()
	return 0, io.EOF
}

func TestCutOffDownloadIsAnError(t *testing.T) {
	for _, source := range []string{"known length", "io.Copy", "reverse proxy"} {
		t.Run(source, func(t *testing.T) {
			eachProtocol(t, func(t *testing.T, speed *stint.Limiter, fetch func(http.Handler, http.Header) (int, []byte, error)) {
				suspend := trigger(func() {
					if err := speed.SetOverride(t.Context(), "ann", stint.Blocked(), time.Time{}); err != nil {
						t.Error(err)
					}
				})
				var h http.Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
					if source == "known length" {
						w.Header().Set("Content-Length", "500005")
					}
					io.Copy(w, io.MultiReader(strings.NewReader("start"), suspend, bytes.NewReader(download)))
				})
				if source == "reverse proxy" {
					origin := httptest.NewServer(h)
					defer origin.Close()
					address, _ := url.Parse(origin.URL)
					h = httputil.NewSingleHostReverseProxy(address)
				}

				for _, when := range []string{"during", "before"} {
					if _, body, err := fetch(h, http.Header{}); err == nil {
						t.Errorf("suspended %s the download: got %d bytes and no error", when, len(body))
					}
				}
			})
		})
	}
}
