package adapters

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"net/netip"
	"sync/atomic"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/adaptor"
	fiberrecover "github.com/gofiber/fiber/v3/middleware/recover"
	"github.com/labstack/echo/v5"
	echomiddleware "github.com/labstack/echo/v5/middleware"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/echolimit"
	"github.com/stint-go/stint/adapter/fiberlimit"
	"github.com/stint-go/stint/adapter/ginlimit"
	"github.com/stint-go/stint/httplimit"
)

// A stack is a framework with its adapter.
type stack struct {
	name  string
	build func(*service) server

	clientIP, route httplimit.Key
	value           func(name string) httplimit.Key
	userKey         httplimit.Key                            // the User header, read from the framework's context
	skipAdmin       func(*http.Request) bool                 // whether that header is "admin"
	stored          func(r *http.Request) any                // the stored user, read in a callback
	deny            func(http.ResponseWriter, *http.Request) // responds with 418 in the framework's way
}

var stacks = []stack{netHTTPStack("nethttp", buildNetHTTP), netHTTPStack("chi", buildChi), ginStack, echoStack, echo4Stack, fiberStack}

type server interface {
	Serve(net.Listener) error
	Shutdown(context.Context) error
}

// A service is served alike by every stack. Its routes are /items/{id} and /other/{id}. Earlier
// middleware recovers from panics, and stores the User header as "user" and in an account as "account".
type service struct {
	node    *stint.Node
	taker   stint.Taker                     // replaces node, if set
	options []httplimit.Options             // mounted with Must, outermost first
	wrapped func(http.Handler) http.Handler // mounted with Wrap, if set
	global  bool                            // limiters are mounted on the router, not on each route
	trusts  bool                            // the framework trusts a proxy at proxyIP
	handle  func(call)
	status  http.Handler // served without limits under statusPath, if set

	seen, handled atomic.Int64 // errors that reached outer middleware, and the error handler
}

const proxyIP, statusPath = "127.0.0.1", "/debug/stint"

type account struct{ name *string }

// errPassword has a status, 401, that only the service's error handler knows.
var errPassword = errors.New("wrong password")

func (s *service) statusOf(err error) int {
	if errors.Is(err, errPassword) {
		s.handled.Add(1)
		return http.StatusUnauthorized
	}
	return http.StatusInternalServerError
}

func (s *service) see(err error) error {
	if errors.Is(err, errPassword) {
		s.seen.Add(1)
	}
	return err
}

// A call is what a handler can do in every framework.
type call struct {
	ctx     context.Context // the request's
	native  context.Context // the framework's, or else the request's
	query   func(name string) string
	form    func(name string) string
	body    func() string
	respond func(status int, body string)
	fail    func(error)
	stream  func(func(send func(string)))
	hijack  func(func(net.Conn))
}

func newCall(w http.ResponseWriter, r *http.Request) call {
	return call{
		ctx: r.Context(), native: r.Context(), query: r.URL.Query().Get, form: r.PostFormValue,
		body: func() string {
			body, err := io.ReadAll(r.Body)
			must(err)
			return string(body)
		},
		respond: func(status int, body string) {
			w.WriteHeader(status)
			io.WriteString(w, body)
		},
		stream: func(f func(func(string))) {
			f(func(text string) {
				io.WriteString(w, text)
				w.(http.Flusher).Flush()
			})
		},
		hijack: func(f func(net.Conn)) {
			conn, _, err := w.(http.Hijacker).Hijack()
			must(err)
			defer conn.Close()
			f(conn)
		},
	}
}

func must(err error) {
	if err != nil {
		panic(err)
	}
}

// limiters returns s's middleware in a framework's type.
func limiters[M any](s *service, mount func(stint.Taker, httplimit.Options) M, wrap func(func(http.Handler) http.Handler) M) (all []M) {
	for _, options := range s.options {
		all = append(all, mount(cmp.Or(s.taker, stint.Taker(s.node)), options))
	}
	if s.wrapped != nil {
		all = append(all, wrap(s.wrapped))
	}
	return all
}

// split returns all as the router's middleware or as each route's.
func split[M any](s *service, all []M) (global, perRoute []M) {
	if s.global {
		return all, nil
	}
	return nil, all
}

type contextName string

func netHTTPStack(name string, build func(*service) server) stack {
	clientIP, err := httplimit.Address(httplimit.AddressOptions{Trusted: []netip.Prefix{netip.MustParsePrefix(proxyIP + "/32")}})
	must(err)
	return stack{
		name: name, build: build, clientIP: clientIP, route: httplimit.Pattern(nil),
		value:     func(name string) httplimit.Key { return httplimit.Value(contextName(name)) },
		userKey:   httplimit.KeyFunc(false, func(r *http.Request) (string, bool) { return r.Header.Get("User"), true }),
		skipAdmin: func(r *http.Request) bool { return r.Header.Get("User") == "admin" },
		stored:    func(r *http.Request) any { return r.Context().Value(contextName("user")) },
		deny:      func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusTeapot) },
	}
}

type httpMiddleware = func(http.Handler) http.Handler

func (s *service) netHTTPLimiters() (global, perRoute chi.Middlewares) {
	return split(s, limiters(s, func(taker stint.Taker, options httplimit.Options) httpMiddleware {
		limit, err := httplimit.New(taker, options)
		must(err)
		return limit
	}, func(m httpMiddleware) httpMiddleware { return m }))
}

func (s *service) serveNetHTTP(w http.ResponseWriter, r *http.Request) {
	c := newCall(w, r)
	c.fail = func(err error) { w.WriteHeader(s.statusOf(s.see(err))) }
	s.handle(c)
}

func (s *service) netHTTPServer(h http.Handler) server {
	return &http.Server{ErrorLog: log.New(io.Discard, "", 0), Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if recover() != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}()
		user := r.Header.Get("User")
		ctx := context.WithValue(r.Context(), contextName("user"), user)
		h.ServeHTTP(w, r.WithContext(context.WithValue(ctx, contextName("account"), &account{&user})))
	})}
}

func buildNetHTTP(s *service) server {
	global, perRoute := s.netHTTPLimiters()
	mux := http.NewServeMux()
	mux.Handle("/items/{id}", perRoute.HandlerFunc(s.serveNetHTTP))
	mux.Handle("/other/{id}", perRoute.HandlerFunc(s.serveNetHTTP))
	if s.status != nil {
		mux.Handle(statusPath+"/", s.status)
	}
	return s.netHTTPServer(global.Handler(mux))
}

func buildChi(s *service) server {
	global, perRoute := s.netHTTPLimiters()
	router := chi.NewRouter()
	router.Use(global...)
	router.With(perRoute...).HandleFunc("/items/{id}", s.serveNetHTTP)
	router.With(perRoute...).HandleFunc("/other/{id}", s.serveNetHTTP)
	return s.netHTTPServer(router)
}

var ginStack = stack{
	name: "gin", build: buildGin, clientIP: ginlimit.ClientIP(), route: ginlimit.Route(),
	value:     func(name string) httplimit.Key { return ginlimit.Value(name) },
	userKey:   ginlimit.Key(func(c *gin.Context) string { return c.GetHeader("User") }),
	skipAdmin: ginlimit.Skip(func(c *gin.Context) bool { return c.GetHeader("User") == "admin" }),
	stored:    func(r *http.Request) any { return ginlimit.Context(r).MustGet("user") },
	deny:      func(_ http.ResponseWriter, r *http.Request) { ginlimit.Context(r).Status(http.StatusTeapot) },
}

func init() { gin.SetMode(gin.ReleaseMode) }

func buildGin(s *service) server {
	router := gin.New()
	must(router.SetTrustedProxies(nil))
	if s.trusts {
		must(router.SetTrustedProxies([]string{proxyIP}))
	}
	router.Use(gin.RecoveryWithWriter(io.Discard), func(c *gin.Context) {
		user := c.GetHeader("User")
		c.Set("user", user)
		c.Set("account", &account{&user})
		c.Next()
		if err := c.Errors.Last(); err != nil {
			c.JSON(s.statusOf(s.see(err)), err)
		}
	})
	global, perRoute := split(s, limiters(s, ginlimit.Must, ginlimit.Wrap))
	router.Use(global...)
	for _, path := range []string{"/items/:id", "/other/:id"} {
		router.Group("", perRoute...).Any(path, func(c *gin.Context) {
			call := newCall(c.Writer, c.Request)
			call.native, call.form = c, c.PostForm
			call.respond = func(status int, body string) { c.String(status, "%s", body) }
			call.fail = func(err error) { c.Error(err) }
			s.handle(call)
		})
	}
	if s.status != nil {
		router.Any(statusPath+"/*path", gin.WrapH(s.status))
	}
	return &http.Server{Handler: router}
}

var echoStack = stack{
	name: "echo", build: buildEcho, clientIP: echolimit.ClientIP(), route: echolimit.Route(), value: echolimit.Value,
	userKey:   echolimit.Key(func(c *echo.Context) string { return c.Request().Header.Get("User") }),
	skipAdmin: echolimit.Skip(func(c *echo.Context) bool { return c.Request().Header.Get("User") == "admin" }),
	stored:    func(r *http.Request) any { return echolimit.Context(r).Get("user") },
	deny:      func(_ http.ResponseWriter, r *http.Request) { must(echolimit.Context(r).NoContent(http.StatusTeapot)) },
}

func buildEcho(s *service) server {
	e := echo.New()
	if s.trusts {
		_, proxy, err := net.ParseCIDR(proxyIP + "/32")
		must(err)
		e.IPExtractor = echo.ExtractIPFromXFFHeader(echo.TrustLoopback(false), echo.TrustIPRange(proxy))
	}
	e.HTTPErrorHandler = func(c *echo.Context, err error) {
		status := s.statusOf(err)
		if response, _ := echo.UnwrapResponse(c.Response()); !response.Committed {
			must(c.NoContent(status))
		}
	}
	e.Use(echomiddleware.Recover(), func(next echo.HandlerFunc) echo.HandlerFunc {
		return func(c *echo.Context) error {
			user := c.Request().Header.Get("User")
			c.Set("user", user)
			c.Set("account", &account{&user})
			return s.see(next(c))
		}
	})
	global, perRoute := split(s, limiters(s, echolimit.Must, echolimit.Wrap))
	e.Use(global...)
	for _, path := range []string{"/items/:id", "/other/:id"} {
		e.Any(path, func(c *echo.Context) (err error) {
			call := newCall(c.Response(), c.Request())
			call.form = c.FormValue
			call.respond = func(status int, body string) { err = c.String(status, body) }
			call.fail = func(failure error) { err = failure }
			s.handle(call)
			return err
		}, perRoute...)
	}
	if s.status != nil {
		e.Any(statusPath+"/*", echo.WrapHandler(s.status))
	}
	return &http.Server{Handler: e}
}

var fiberStack = stack{
	name: "fiber", build: buildFiber, clientIP: fiberlimit.ClientIP(), route: fiberlimit.Route(),
	value:     func(name string) httplimit.Key { return fiberlimit.Value(name) },
	userKey:   fiberlimit.Key(func(c fiber.Ctx) string { return c.Get("User") }),
	skipAdmin: fiberlimit.Skip(func(c fiber.Ctx) bool { return c.Get("User") == "admin" }),
	stored:    func(r *http.Request) any { return fiberlimit.Context(r).Locals("user") },
	deny:      func(_ http.ResponseWriter, r *http.Request) { fiberlimit.Context(r).Status(http.StatusTeapot) },
}

func buildFiber(s *service) server {
	app := fiber.New(fiber.Config{
		TrustProxy: s.trusts, TrustProxyConfig: fiber.TrustProxyConfig{Proxies: []string{proxyIP}},
		ProxyHeader: fiber.HeaderXForwardedFor, EnableIPValidation: true,
		ErrorHandler: func(c fiber.Ctx, err error) error { return c.SendStatus(s.statusOf(err)) },
	})
	app.Use(fiberrecover.New(), func(c fiber.Ctx) error {
		user := c.Get("User")
		c.Locals("user", user)
		c.Locals("account", &account{&user})
		return s.see(c.Next())
	})
	global, perRoute := split(s, limiters(s, fiberlimit.Must, fiberlimit.Wrap))
	for _, limit := range global {
		app.Use(limit)
	}
	var handlers []any
	for _, limit := range perRoute {
		handlers = append(handlers, limit)
	}
	handlers = append(handlers, func(c fiber.Ctx) (err error) {
		s.handle(call{
			ctx: c.Context(), native: c,
			query:   func(name string) string { return c.Query(name) },
			form:    func(name string) string { return c.FormValue(name) },
			body:    func() string { return string(c.Body()) },
			respond: func(status int, body string) { err = c.Status(status).SendString(body) },
			fail:    func(failure error) { err = failure },
			stream: func(f func(func(string))) {
				err = c.SendStreamWriter(func(w *bufio.Writer) {
					f(func(text string) {
						w.WriteString(text)
						w.Flush()
					})
				})
			},
			hijack: func(f func(net.Conn)) {
				c.RequestCtx().HijackSetNoResponse(true)
				c.RequestCtx().Hijack(f)
			},
		})
		return err
	})
	app.All("/items/:id", handlers[0], handlers[1:]...)
	app.All("/other/:id", handlers[0], handlers[1:]...)
	if s.status != nil {
		app.All(statusPath+"/*", adaptor.HTTPHandler(s.status))
	}
	return fiberServer{app}
}

type fiberServer struct{ app *fiber.App }

func (s fiberServer) Serve(ln net.Listener) error {
	return s.app.Listener(ln, fiber.ListenConfig{DisableStartupMessage: true})
}

func (s fiberServer) Shutdown(ctx context.Context) error { return s.app.ShutdownWithContext(ctx) }
