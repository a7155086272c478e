package adapters

import (
	"bufio"
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	chimiddleware "github.com/go-chi/chi/v5/middleware"
	"github.com/gofiber/fiber/v3"
	echo4 "github.com/labstack/echo/v4"
	"github.com/labstack/echo/v5"
	"github.com/valyala/fasthttp"

	"github.com/stint-go/stint/adapter/echo4limit"
	"github.com/stint-go/stint/adapter/echolimit"
	"github.com/stint-go/stint/adapter/fiberlimit"
	"github.com/stint-go/stint/adapter/ginlimit"
	"github.com/stint-go/stint/internal/route"
)

// A routedSetup is a router, and the way in which Stint sees its requests.
type routedSetup struct {
	name        string
	build       routerBuilder
	hasHosts    bool   // the router has routes with a host
	seesHosts   bool   // Stint can tell how the router reads a host
	removesDots bool   // the router gets a path without dot segments and without a fragment
	ignores     string // the rules file's path_ignore
	forwardAuth bool   // a proxy asks the daemon, and the service has no limiter
}

var routedSetups = []routedSetup{
	{name: "ServeMux", build: aroundServeMux, hasHosts: true, seesHosts: true},
	{name: "ServeMux handler", build: inServeMux, hasHosts: true},
	{name: "chi", build: beforeChi()},
	{name: "chi CleanPath", build: beforeChi(chimiddleware.CleanPath)},
	{name: "chi StripSlashes", build: beforeChi(chimiddleware.StripSlashes)},
	{name: "chi both", build: beforeChi(chimiddleware.CleanPath, chimiddleware.StripSlashes)},
	{name: "chi group", build: inChiGroup()},
	{name: "chi group CleanPath", build: inChiGroup(chimiddleware.CleanPath)},
	{name: "chi group StripSlashes", build: inChiGroup(chimiddleware.StripSlashes)},
	{name: "Gin", build: inGin},
	{name: "Echo", build: inEcho},
	{name: "Echo v4", build: inEcho4},
	{name: "Fiber", build: inFiber, removesDots: true},

	{name: "ignored case", build: rewritten(inLowercase, inServeMux), ignores: "case"},
	{name: "ignored slash", build: beforeChi(chimiddleware.StripSlashes), ignores: "trailing_slash"},
	{name: "ignored extension", build: beforeChi(chimiddleware.URLFormat), ignores: "extension"},
	{name: "ignored parameters", build: rewritten(withoutParameters, inServeMux), removesDots: true, ignores: "parameters"},
	{name: "ignored needlessly", build: beforeChi(), ignores: "case, trailing_slash, extension, parameters"},

	{name: "forward auth ServeMux", build: aroundServeMux, hasHosts: true, forwardAuth: true},
	{name: "forward auth chi", build: beforeChi(), forwardAuth: true},
	{name: "forward auth normalized", build: rewritten(normalized, beforeChi()), removesDots: true, forwardAuth: true},
	{name: "forward auth Gin", build: inGin, forwardAuth: true},
	{name: "forward auth Fiber", build: inFiber, removesDots: true, ignores: "case, trailing_slash", forwardAuth: true},
}

// A routerBuilder returns a service whose handlers call serve with their endpoint's index.
type routerBuilder func(all []endpoint, limit func(http.Handler) http.Handler, serve func(int)) http.Handler

func unlimited(next http.Handler) http.Handler { return next }

func pageOf(i int, serve func(int)) http.Handler {
	return http.HandlerFunc(func(http.ResponseWriter, *http.Request) { serve(i) })
}

func methodsOf(e endpoint) []string {
	if e.method == "" {
		return []string{"GET", "HEAD", "POST", "PUT"}
	}
	return []string{e.method}
}

// rewritten puts rewrite between the limiter and a router. It gets the path as it was sent, and returns a decoded one.
func rewritten(rewrite func(string) string, build routerBuilder) routerBuilder {
	return func(all []endpoint, limit func(http.Handler) http.Handler, serve func(int)) http.Handler {
		app := build(all, unlimited, serve)
		return limit(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r = r.Clone(r.Context())
			r.URL = &url.URL{Path: rewrite(cmp.Or(r.URL.RawPath, r.URL.EscapedPath()))}
			app.ServeHTTP(w, r)
		}))
	}
}

func decoded(p string) string {
	p, err := url.PathUnescape(p)
	must(err)
	return p
}

func inLowercase(p string) string { return strings.ToLower(decoded(p)) }

// normalized imitates nginx, whose proxy_pass with a path forwards a decoded and clean one.
func normalized(p string) string {
	p, _, _ = strings.Cut(p, "#")
	p = decoded(p)
	if strings.HasSuffix(p, "/.") || strings.HasSuffix(p, "/..") {
		p += "/"
	}
	return route.Clean(p)
}

var pathParameter = regexp.MustCompile(`;[^/]*`)

// withoutParameters imitates a servlet container.
func withoutParameters(p string) string {
	p, _, _ = strings.Cut(p, "#")
	return normalized(pathParameter.ReplaceAllString(p, ""))
}

func aroundServeMux(all []endpoint, limit func(http.Handler) http.Handler, serve func(int)) http.Handler {
	return limit(inServeMux(all, unlimited, serve))
}

func inServeMux(all []endpoint, limit func(http.Handler) http.Handler, serve func(int)) http.Handler {
	mux := http.NewServeMux()
	for i, e := range all {
		mux.Handle(e.pattern(), limit(pageOf(i, serve)))
	}
	return mux
}

func beforeChi(first ...func(http.Handler) http.Handler) routerBuilder {
	return func(all []endpoint, limit func(http.Handler) http.Handler, serve func(int)) http.Handler {
		app := chi.NewRouter()
		app.Use(first...)
		app.Use(limit)
		addToChi(app, all, serve)
		return app
	}
}

func inChiGroup(first ...func(http.Handler) http.Handler) routerBuilder {
	return func(all []endpoint, limit func(http.Handler) http.Handler, serve func(int)) http.Handler {
		app := chi.NewRouter()
		app.Use(first...)
		addToChi(app.With(limit), all, serve)
		return app
	}
}

func addToChi(r chi.Router, all []endpoint, serve func(int)) {
	for i, e := range slices.Backward(all) { // a later route replaces an earlier one's methods
		if e.mount {
			r.Mount(path.Clean(e.path), pageOf(i, serve))
			continue
		}
		for _, method := range methodsOf(e) {
			r.Method(method, e.spell("{$1}", "*"), pageOf(i, serve))
		}
	}
}

func inGin(all []endpoint, limit func(http.Handler) http.Handler, serve func(int)) http.Handler {
	app := gin.New()
	app.Use(ginlimit.Wrap(limit))
	for i, e := range all {
		app.Match(methodsOf(e), e.spell(":$1", "*rest"), gin.WrapH(pageOf(i, serve)))
	}
	return app
}

func inEcho(all []endpoint, limit func(http.Handler) http.Handler, serve func(int)) http.Handler {
	app := echo.New()
	app.Use(echolimit.Wrap(limit))
	for i, e := range slices.Backward(all) {
		app.Match(methodsOf(e), e.spell(":$1", "*"), echo.WrapHandler(pageOf(i, serve)))
	}
	return app
}

func inEcho4(all []endpoint, limit func(http.Handler) http.Handler, serve func(int)) http.Handler {
	app := echo4.New()
	app.Use(echo4limit.Wrap(limit))
	for i, e := range slices.Backward(all) {
		app.Match(methodsOf(e), e.spell(":$1", "*"), echo4.WrapHandler(pageOf(i, serve)))
	}
	return app
}

func inFiber(all []endpoint, limit func(http.Handler) http.Handler, serve func(int)) http.Handler {
	app := fiber.New()
	app.Use(fiberlimit.Wrap(limit))
	for i, e := range all {
		page := func(fiber.Ctx) error { serve(i); return nil }
		if e.mount {
			app.Use(path.Clean(e.spell(":$1", "")), page)
		} else {
			app.Add(methodsOf(e), e.spell(":$1", "*"), page)
		}
	}

	// Fiber's adaptor parses a target unlike its server, and always takes the a of //a/b for a host.
	handle := app.Handler()
	return http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var request fasthttp.Request
		head := fmt.Sprintf("%s %s HTTP/1.1\r\nHost: %s\r\nContent-Length: 0\r\n\r\n", r.Method, r.RequestURI, r.Host)
		if request.Read(bufio.NewReader(strings.NewReader(head))) == nil {
			var c fasthttp.RequestCtx
			c.Init(&request, nil, nil)
			handle(&c)
		}
	})
}
