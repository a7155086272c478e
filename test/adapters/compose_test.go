package adapters

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"mime/multipart"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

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
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/rules"
)

func (r *rig) middleware(options httplimit.Options) httpMiddleware {
	options.Logger = slog.New(slog.DiscardHandler)
	limit, err := httplimit.New(r.node, options)
	must(err)
	return limit
}

// foreign hides that limit is Stint's, and counts the requests that it has completed.
func foreign(limit httpMiddleware, completed *atomic.Int64) httpMiddleware {
	return func(next http.Handler) http.Handler {
		limited := limit(next)
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			defer completed.Add(1)
			w.Header().Set("Foreign", "yes")
			limited.ServeHTTP(w, r)
		})
	}
}

// onEveryMount runs test on every stack, with the limiter by itself and inside foreign middleware.
func onEveryMount(t *testing.T, options httplimit.Options, test func(*rig)) {
	for _, name := range []string{"own", "foreign"} {
		t.Run(name, func(t *testing.T) {
			onEveryStack(t, func(r *rig) {
				if r.wrapped = r.middleware(options); name == "foreign" {
					r.wrapped = foreign(r.wrapped, new(atomic.Int64))
				}
				test(r)
			})
		})
	}
}

func TestForeignMiddleware(t *testing.T) {
	onEveryStack(t, func(r *rig) {
		var completed atomic.Int64
		rules := []httplimit.Rule{{Limit: hourly(3), Outcome: httplimit.CountStatus(401)}, {Limit: slot}}
		r.wrapped = foreign(r.middleware(httplimit.Options{Rules: rules}), &completed)
		r.start()
		for _, step := range []struct {
			do        string
			status    int
			remaining int64
		}{{"200", 200, 3}, {"nothing", 200, 3}, {"401", 401, 2}, {"fail", 401, 1}, {"panic", 500, 0}, {"200", 429, 0}} {
			if h, _ := r.expect(step.status, item+"?do="+step.do); h.Get("Foreign") == "" || len(h.Values("RateLimit")) != 1 {
				r.Errorf("%s: headers %v", step.do, h)
			}
			r.settled(hourly(3), step.remaining)
			r.settled(slot, 1)
		}
		testkit.Eventually(r.T, patience, "the middleware completes", func() bool { return completed.Load() == 6 })
	})
}

func TestHandlerLeavesThreadLocked(t *testing.T) {
	onEveryMount(t, countFailures, func(r *rig) {
		r.handle = func(c call) { runtime.LockOSThread(); byQuery(c) }
		r.start()
		r.expect(200, item)
		r.expect(401, item+"?do=fail")
		r.settled(hourly(5), 4)
	})
}

func TestOpenStreamIsNoFailure(t *testing.T) {
	onEveryMount(t, only(httplimit.Rule{Limit: hourly(1), Outcome: httplimit.CountStatus(401)}), func(r *rig) {
		release := make(chan struct{})
		defer close(release)
		r.handle = func(c call) { c.stream(func(send func(string)) { send("first\n"); <-release }) }
		r.start()
		for range 3 {
			resp := r.open(item, "")
			defer resp.Body.Close()
			if resp.StatusCode != 200 {
				r.Errorf("status %d", resp.StatusCode)
			}
		}
	})
}

// Gin's Stream panics unless the writer that the engine was given has CloseNotify.
func TestGinStreamsBehindMiddleware(t *testing.T) {
	clientLeft := make(chan bool, 1)
	r := serving(t, func(r *rig) http.Handler {
		router, limit := gin.New(), r.middleware(countFailures)
		router.GET(item, func(c *gin.Context) {
			clientLeft <- c.Stream(func(io.Writer) bool {
				c.SSEvent("tick", "")
				time.Sleep(time.Millisecond)
				return true
			})
		})
		return limit(limit(router))
	})
	r.open(item, "").Body.Close()
	testkit.Eventually(t, 4*time.Second, "the stream ends", func() bool { return len(clientLeft) > 0 })
	r.settled(hourly(5), 5)
}

func TestFiberCostAfterClientHasLeft(t *testing.T) {
	outcome := httplimit.ReportedCost()
	checkFiberLateCost(t, outcome, httplimit.SetCost)
	checkFiberLateCost(t, outcome, outcome.SetCost)
}

func checkFiberLateCost(t *testing.T, outcome *httplimit.Outcome, setCost func(context.Context, int64)) {
	for _, cost := range []int64{500, 3} {
		report := make(chan struct{})
		r := newRig(t, stack{build: func(s *service) server {
			estimate := func(*http.Request) int64 { return 10 }
			app := fiber.New()
			app.Use(fiberlimit.Must(s.node, only(httplimit.Rule{Limit: dailyLog, Cost: estimate, Outcome: outcome})))
			app.Get(item, func(c fiber.Ctx) error {
				ctx := c.Context()
				return c.SendStreamWriter(func(w *bufio.Writer) {
					for w.WriteByte('\n') == nil && w.Flush() == nil {
					}
					<-report
					setCost(ctx, cost)
				})
			})
			return fiberServer{app}
		}})
		r.start()
		r.open(item, "").Body.Close()
		r.settled(dailyLog, 990)
		close(report)
		r.settled(dailyLog, 1000-cost)
	}
}

var dailyLog = stint.Limit{Name: "tokens", Events: 1000, Per: 24 * time.Hour, Algorithm: stint.SlidingLog}

func TestUploadsAreRemovedWithEveryOption(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	r := newRig(t, stack{})
	set, err := rules.Parse("rules.yaml", []byte("routes:\n  default: 9/h\n"))
	must(err)
	file, err := rules.Middleware(r.node, set, nil, httplimit.Options{})
	must(err)
	verdicts := only(httplimit.Rule{Limit: hourly(5)})
	verdicts.Verdicts = true
	for name, limit := range map[string]httpMiddleware{"outcome": r.middleware(countFailures), "verdicts": r.middleware(verdicts), "rules file": file} {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		part, err := form.CreateFormFile("file", "name")
		must(err)
		io.WriteString(part, "content")
		form.Close()
		server := httptest.NewServer(limit(limit(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { must(r.ParseMultipartForm(0)) }))))
		resp, err := server.Client().Post(server.URL, form.FormDataContentType(), &body)
		must(err)
		resp.Body.Close()
		server.Close()
		if left, _ := os.ReadDir(dir); resp.StatusCode != 200 || len(left) > 0 {
			t.Errorf("%s: status %d, %d temporary files left", name, resp.StatusCode, len(left))
		}
	}
}

// expectMistake checks that the only mistake has the text, or that there is none if it is empty.
func (r *rig) expectMistake(want string) {
	r.Helper()
	if got := r.mistakes(); !strings.Contains(got, want) || strings.Contains(got, "\n") || want == "" && got != "" {
		r.Errorf("reported %q, want %q", got, want)
	}
}

func TestFrameworkTrustsEveryone(t *testing.T) {
	withGin := func(configure func(*gin.Engine)) func(*rig) http.Handler {
		return func(r *rig) http.Handler {
			router := gin.New(configure)
			router.GET(item, ginlimit.Must(r.node, only(httplimit.Rule{Limit: hourly(5), Key: ginlimit.ClientIP()})))
			return router
		}
	}
	withEcho := func(extractor echo.IPExtractor) func(*rig) http.Handler {
		return func(r *rig) http.Handler {
			e := echo.New()
			e.IPExtractor = extractor
			e.GET(item, func(*echo.Context) error { return nil }, echolimit.Must(r.node, only(httplimit.Rule{Limit: hourly(5), Key: echolimit.ClientIP()})))
			return e
		}
	}
	withEcho4 := func(extractor echo4.IPExtractor) func(*rig) http.Handler {
		return func(r *rig) http.Handler {
			e := echo4.New()
			e.IPExtractor = extractor
			e.GET(item, func(echo4.Context) error { return nil }, echo4limit.Must(r.node, only(httplimit.Rule{Limit: hourly(5), Key: echo4limit.ClientIP()})))
			return e
		}
	}
	_, everyone, err := net.ParseCIDR("0.0.0.0/0")
	must(err)
	for name, c := range map[string]struct {
		build func(*rig) http.Handler
		want  string
	}{
		"Gin's default": {withGin(func(*gin.Engine) {}), "from everyone"},
		"Gin, a proxy":  {withGin(func(e *gin.Engine) { must(e.SetTrustedProxies([]string{proxyIP})) }), ""},
		"Gin, Fly.io":   {withGin(func(e *gin.Engine) { e.TrustedPlatform = gin.PlatformFlyIO }), ""},
		"Echo, legacy":  {withEcho(echo.LegacyIPExtractor()), "from everyone"},

		"Gin, X-Real-IP from the platform": {withGin(func(e *gin.Engine) { e.TrustedPlatform = "X-Real-IP" }), ""},
		"Echo, X-Real-IP from a proxy":     {withEcho(echo.ExtractIPFromRealIPHeader()), ""},
		"Echo, any X-Real-IP":              {withEcho(echo.ExtractIPFromRealIPHeader(echo.TrustIPRange(everyone))), "X-Real-IP from everyone"},
		"Echo v4, X-Real-IP from a proxy":  {withEcho4(echo4.ExtractIPFromRealIPHeader()), ""},
		"Echo v4, any X-Real-IP":           {withEcho4(echo4.ExtractIPFromRealIPHeader(echo4.TrustIPRange(everyone))), "X-Real-IP from everyone"},
	} {
		t.Run(name, func(t *testing.T) {
			r := serving(t, c.build)
			r.expect(200, item) // a health probe
			r.expect(200, item, forwardedFor, "192.0.2.1", "Fly-Client-IP", "192.0.2.1", "X-Real-IP", "192.0.2.1")
			r.expectMistake(c.want)
		})
	}
}

func TestWrapperHidesStatus(t *testing.T) {
	silent := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	for name, c := range map[string]struct {
		build func(httpMiddleware) http.Handler
		want  string
	}{
		"Echo's wrapper": {func(limit httpMiddleware) http.Handler {
			e := echo.New()
			e.GET(item, func(c *echo.Context) error {
				if c.QueryParam("i") == "0" {
					return c.NoContent(200)
				}
				return echo.ErrUnauthorized
			}, echo.WrapMiddleware(limit))
			return e
		}, "hides the status"},
		"Fiber's wrapper": {func(limit httpMiddleware) http.Handler {
			app := fiber.New()
			app.Get(item, adaptor.HTTPMiddleware(limit), func(c fiber.Ctx) error { return c.SendStatus(401) })
			return adaptor.FiberApp(app)
		}, "hides the status"},
		"a wrapper by hand": {func(limit httpMiddleware) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { w.WriteHeader(401) })).ServeHTTP(w, r)
			})
		}, "hides the status"},
		"an implicit 200": {func(limit httpMiddleware) http.Handler { return limit(silent) }, ""},
		"the same in Echo": {func(limit httpMiddleware) http.Handler {
			e := echo.New()
			e.GET(item, echo.WrapHandler(limit(silent)))
			return e
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := serving(t, func(r *rig) http.Handler { return c.build(r.middleware(countFailures)) })
			for i := range 30 {
				r.read(r.open(fmt.Sprint(item, "?i=", i), ""))
			}
			r.expectMistake(c.want)
		})
	}
}

func TestEchoErrorBypassesFinishedWriter(t *testing.T) {
	r := newRig(t, echoStack)
	r.wrapped = func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) { next.ServeHTTP(httptest.NewRecorder(), r) })
	}
	r.start()
	r.expect(401, item+"?do=fail")
}
