package adapters

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/adaptor"
	echo4 "github.com/labstack/echo/v4"
	"github.com/labstack/echo/v5"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/echo4limit"
	"github.com/stint-go/stint/adapter/echolimit"
	"github.com/stint-go/stint/adapter/fiberlimit"
	"github.com/stint-go/stint/adapter/ginlimit"
	"github.com/stint-go/stint/client"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/rules"
)

// longKey fits in the headers of every framework, but not in a body that the proxy of [behindProxy] accepts.
var longKey = strings.Repeat("x", 2500)

// behindProxy returns a client whose proxy refuses long bodies. Its daemon denies every take.
func behindProxy(t *testing.T) *client.Client {
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.ContentLength > int64(len(longKey)) {
			http.Error(w, "the proxy's page", http.StatusRequestEntityTooLarge)
			return
		}
		w.Write([]byte(`{"results":[{"ok":false,"limit":"api","retry_after":1,"source":"shared"}]}`))
	}))
	t.Cleanup(proxy.Close)
	remote, err := client.New(client.Config{URL: proxy.URL, Failure: client.FailOpen, Timeout: patience, Backoff: patience})
	must(err)
	t.Cleanup(remote.Close)
	return remote
}

func TestKeyThatIsTooLongForTheDaemon(t *testing.T) {
	for _, transport := range pairTransports() {
		t.Run(transport.name, func(t *testing.T) {
			served := func() *flight {
				t.Error("the handler has run")
				return &flight{release: t.Context()}
			}
			send := transport.serve(t, behindProxy(t), []pairRule{{header: "User", limit: hourly(1)}}, served)
			for _, streams := range []bool{false, true} {
				if err := send(pairRequest{user: longKey, streams: streams}); err != errNoRetry {
					t.Errorf("its sender got %v, want %v", err, errNoRetry)
				}
				err := send(pairRequest{user: "ann", streams: streams})
				if _, denied := err.(deniedFor); !denied {
					t.Errorf("the next caller got %v, want the daemon's denial", err)
				}
			}
		})
	}
}

func TestKeyThatIsTooLongUnderEverySetting(t *testing.T) {
	set, err := rules.Parse("rules.yaml", []byte("limits:\n  api: 1/h\nroutes:\n  default: api\n"))
	must(err)
	identify := func(r *http.Request) rules.Caller { return rules.Caller{Key: strings.Clone(r.Header.Get("User"))} }
	for _, options := range []httplimit.Options{{}, {Failed: httplimit.FailClosed}, {FailedHandler: http.NotFoundHandler()}} {
		for _, byFile := range []bool{false, true} {
			onEveryStack(t, func(r *rig) {
				r.taker = behindProxy(r.T)
				if byFile {
					r.wrapped, err = rules.Middleware(r.taker, set, identify, options)
					must(err)
					r.start()
				} else {
					withRule := options
					withRule.Rules = []httplimit.Rule{{Limit: stint.PerHour(1).WithName("api"), Key: r.userKey}}
					r.start(withRule)
				}
				if h, _ := r.expect(413, item, "User", longKey); h.Get("Retry-After") != "" {
					r.Errorf("got the headers %v, want no Retry-After", h)
				}
			})
		}
	}
}

func TestKeyThatIsTooLongReachesTheErrorHandler(t *testing.T) {
	options := only(httplimit.Rule{Limit: hourly(1), Key: httplimit.Header("User")})
	options.DenyWithError = true
	remote := behindProxy(t)
	router, e, e4, app := gin.New(), echo.New(), echo4.New(), fiber.New()
	router.Use(ginlimit.Must(remote, options))
	e.Use(echolimit.Must(remote, options))
	e4.Use(echo4limit.Must(remote, options))
	app.Use(fiberlimit.Must(remote, options))
	for name, h := range map[string]http.Handler{"gin": router, "echo": e, "echo4": e4, "fiber": adaptor.FiberApp(app)} {
		t.Run(name, func(t *testing.T) {
			serving(t, func(*rig) http.Handler { return h }).expect(413, item, "User", longKey)
		})
	}
}
