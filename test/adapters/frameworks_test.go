package adapters

import (
	"bytes"
	"errors"
	"mime/multipart"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/adaptor"
	"github.com/gofiber/fiber/v3/middleware/timeout"
	"github.com/labstack/echo/v5"
	echomiddleware "github.com/labstack/echo/v5/middleware"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/echolimit"
	"github.com/stint-go/stint/adapter/fiberlimit"
	"github.com/stint-go/stint/adapter/ginlimit"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/rules"
)

var countFailures = only(httplimit.Rule{Limit: hourly(5), Outcome: httplimit.CountStatus(401)})

// serving returns a rig for the handler that build returns.
func serving(t *testing.T, build func(r *rig) http.Handler) *rig {
	r := newRig(t, stack{})
	r.build = func(*service) server { return &http.Server{Handler: build(r)} }
	r.start()
	return r
}

func TestInvalidOptions(t *testing.T) {
	node := newRig(t, stack{}).node
	_, ginErr := ginlimit.New(node, httplimit.Options{})
	_, echoErr := echolimit.New(node, httplimit.Options{})
	_, fiberErr := fiberlimit.New(node, httplimit.Options{})
	if ginErr == nil || echoErr == nil || fiberErr == nil {
		t.Errorf("errors without rules: %v, %v, %v", ginErr, echoErr, fiberErr)
	}
	for _, s := range []stack{ginStack, echoStack, echo4Stack, fiberStack} {
		func() {
			defer func() {
				if recover() == nil {
					t.Errorf("%s: Must did not panic", s.name)
				}
			}()
			s.build(&service{node: node, options: []httplimit.Options{{}}})
		}()
	}
}

func TestKeysWithoutAdapter(t *testing.T) {
	for _, s := range []stack{ginStack, echoStack, echo4Stack, fiberStack} {
		r := newRig(t, stacks[0])
		options := only(httplimit.Rule{Limit: hourly(1), Key: s.value("user").Or(s.userKey).Or(s.clientIP)})
		options.Skip = s.skipAdmin
		r.start(options)
		r.expect(200, item, "User", "admin")
		r.expect(429, item, "User", "ann")
	}
}

func TestErrorWithoutStatusCountsEstimate(t *testing.T) {
	testkit.Long(t)
	for name, build := range map[string]func(r *rig) http.Handler{
		"gin": func(r *rig) http.Handler {
			router := gin.New()
			router.GET(item, ginlimit.Must(r.node, countFailures), func(c *gin.Context) { c.Error(errPassword) })
			return router
		},
		"echo": func(r *rig) http.Handler {
			e := echo.New()
			e.HTTPErrorHandler = func(*echo.Context, error) {}
			e.GET(item, func(*echo.Context) error { return errPassword }, echolimit.Must(r.node, countFailures))
			return e
		},
		"fiber behind net/http": func(r *rig) http.Handler {
			app := fiber.New(fiber.Config{ErrorHandler: func(fiber.Ctx, error) error { return nil }})
			app.Get(item, fiberlimit.Must(r.node, countFailures), func(fiber.Ctx) error { return errPassword })
			return adaptor.FiberApp(app)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r := serving(t, build)
			r.expect(200, item)
			testkit.Eventually(t, patience, "the hold ends", func() bool { return r.node.Held(proxyIP, hourly(5)) == 0 })
			r.settled(hourly(5), 4)
		})
	}
}

// Gzip delays the status, and ContextTimeout cancels the context before the error handler runs.
func TestEchoInsideItsMiddleware(t *testing.T) {
	r := serving(t, func(r *rig) http.Handler {
		e := echo.New()
		e.Use(echomiddleware.GzipWithConfig(echomiddleware.GzipConfig{MinLength: 1024}), echomiddleware.ContextTimeout(time.Minute))
		e.Use(echolimit.Must(r.node, countFailures))
		e.GET("/written", func(c *echo.Context) error { return c.JSON(401, "no") })
		e.GET("/returned", func(*echo.Context) error { return echo.ErrUnauthorized })
		e.GET("/other", func(*echo.Context) error { return errors.New("other") })
		return e
	})
	r.expect(401, "/written")
	r.expect(401, "/returned")
	r.expect(500, "/other")
	r.expect(404, "/missing")
	r.settled(hourly(5), 3)
}

func TestUploadsAreRemoved(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	files := func() int {
		entries, err := os.ReadDir(dir)
		must(err)
		return len(entries)
	}
	parse := func(w http.ResponseWriter, r *http.Request) {
		if err := r.ParseMultipartForm(0); err != nil || files() != 1 {
			t.Errorf("%d temporary files, error %v", files(), err)
		}
	}
	limit := only(httplimit.Rule{Limit: hourly(5)})
	node := newRig(t, stack{}).node
	router, e := gin.New(), echo.New()
	router.POST("/", ginlimit.Must(node, limit), gin.WrapF(parse))
	e.POST("/", echo.WrapHandler(http.HandlerFunc(parse)), echolimit.Must(node, limit))
	for _, h := range []http.Handler{router, e} {
		var body bytes.Buffer
		form := multipart.NewWriter(&body)
		file, err := form.CreateFormFile("file", "name")
		must(err)
		file.Write([]byte("content"))
		form.Close()
		server := httptest.NewServer(h)
		resp, err := server.Client().Post(server.URL, form.FormDataContentType(), &body)
		must(err)
		resp.Body.Close()
		server.Close()
		if resp.StatusCode != 200 || files() != 0 {
			t.Errorf("%T: status %d, %d temporary files left", h, resp.StatusCode, files())
		}
	}
}

// fasthttp never closes the user values of a request that has timed out.
func TestFiberTimeoutFreesSlot(t *testing.T) {
	slow := func(c fiber.Ctx) error {
		<-c.Context().Done()
		time.Sleep(20 * time.Millisecond)
		return c.SendStream(strings.NewReader("late"))
	}
	config := timeout.Config{Timeout: 100 * time.Millisecond}
	r := newRig(t, stack{build: func(s *service) server {
		limit := fiberlimit.Must(s.node, only(httplimit.Rule{Limit: slot}))
		app := fiber.New()
		app.Get("/inner", limit, timeout.New(slow, config))
		app.Get("/outer", timeout.New(func(c fiber.Ctx) error { return c.Next() }, config), limit, slow)
		return fiberServer{app}
	}})
	r.start()
	for _, path := range []string{"/inner", "/outer"} {
		r.expect(503, path)
		r.settled(slot, 1)
	}
}

// By default, Fiber serves a route under any case and with or without a trailing slash.
// Fiber 3.6.1 trims such a path to nothing, and skips every Use. Its net/http adaptor would clean the path first.
func TestFiberLimitsAPathOfSlashes(t *testing.T) {
	app := fiber.New()
	app.Use(fiberlimit.Must(newRig(t, fiberStack).node, only(httplimit.Rule{Limit: hourly(1)})))
	app.Get("/*", func(fiber.Ctx) error { return nil })
	want := http.StatusOK
	for _, path := range []string{"/", "//", "///"} {
		resp, err := app.Test(httptest.NewRequest("GET", path, nil), fiber.TestConfig{})
		must(err)
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("%s: got %d, want %d", path, resp.StatusCode, want)
		}
		want = http.StatusTooManyRequests
	}
}

func TestFiberRulesCoverEverySpelling(t *testing.T) {
	node, err := stint.Open(stint.Config{})
	must(err)
	defer node.Close(t.Context())
	set, err := rules.Parse("rules.yaml", []byte("routes:\n  GET /login: 1/h\n  GET /Users/{id}/reset: 1/h\n  GET /files/{path...}: 1/h\n  default: []\n"))
	must(err)
	limit, err := rules.Middleware(node, set, nil, httplimit.Options{})
	must(err)
	app := fiber.New()
	app.Use(fiberlimit.Wrap(limit))
	for _, route := range []string{"/login", "/Users/:id/reset", "/files/*"} {
		app.Get(route, func(c fiber.Ctx) error { return c.SendString(rules.From(c).Route) })
	}
	for _, paths := range [][]string{
		{"/login", "/LOGIN", "/login/", "/Login//"},
		{"/Users/7/reset", "/users/Ann/RESET/"},
		{"/files/a/b", "/FILES/A/b/"},
	} {
		want := http.StatusOK
		for _, path := range paths {
			resp, err := app.Test(httptest.NewRequest("GET", path, nil), fiber.TestConfig{})
			must(err)
			resp.Body.Close()
			if resp.StatusCode != want {
				t.Errorf("%s: got %d, want %d", path, resp.StatusCode, want)
			}
			want = http.StatusTooManyRequests
		}
	}
}
