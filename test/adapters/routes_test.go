package adapters

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/gin-gonic/gin"
	"github.com/go-chi/chi/v5"
	chimiddleware "github.com/go-chi/chi/v5/middleware"
	"github.com/gofiber/fiber/v3"
	"github.com/gofiber/fiber/v3/middleware/adaptor"
	"github.com/labstack/echo/v5"
	echomiddleware "github.com/labstack/echo/v5/middleware"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/echolimit"
	"github.com/stint-go/stint/adapter/fiberlimit"
	"github.com/stint-go/stint/adapter/ginlimit"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/rules"
)

// A routedApp builds a service behind the middleware.
type routedApp func(limit func(http.Handler) http.Handler) http.Handler

func emptyPage(http.ResponseWriter, *http.Request) {}

func muxRoutes(limit func(http.Handler) http.Handler) http.Handler {
	mux := http.NewServeMux()
	for _, route := range []string{"GET /orders", "GET /orders/"} {
		mux.HandleFunc(route, emptyPage)
	}
	return limit(mux)
}

// chiRoutes uses a group if afterRouting is set.
func chiRoutes(afterRouting bool, before ...func(http.Handler) http.Handler) routedApp {
	return func(limit func(http.Handler) http.Handler) http.Handler {
		app := chi.NewRouter()
		app.Use(before...)
		var r chi.Router = app
		if afterRouting {
			r = app.Group(nil)
		}
		r.Use(limit)
		r.Route("/orders", func(r chi.Router) { r.Get("/", emptyPage); r.Get("/{id}", emptyPage) })
		for _, route := range []string{"/login", "/{lang}/login", "/files/*"} {
			r.Get(route, emptyPage)
		}
		return app
	}
}

// inMux serves app under a ServeMux pattern.
func inMux(pattern string, app routedApp) routedApp {
	return func(limit func(http.Handler) http.Handler) http.Handler {
		mux := http.NewServeMux()
		mux.Handle(pattern, app(limit))
		return mux
	}
}

// wrapped puts the middleware in front of app.
func wrapped(app routedApp) routedApp {
	return func(limit func(http.Handler) http.Handler) http.Handler {
		return limit(app(func(h http.Handler) http.Handler { return h }))
	}
}

func ginRoutes(options ...gin.OptionFunc) routedApp {
	return func(limit func(http.Handler) http.Handler) http.Handler {
		app, page := gin.New(options...), gin.WrapF(emptyPage)
		app.Use(ginlimit.Wrap(limit))
		app.Group("/orders").GET("/", page).GET("/:id", page)
		for _, route := range []string{"/login", "/Login", "/:lang/login", "/files/*path", "/both", "/both/", "/u/:id", "/u/:id/"} {
			app.GET(route, page)
		}
		return app
	}
}

func echoRoutes(before ...echo.MiddlewareFunc) routedApp {
	return func(limit func(http.Handler) http.Handler) http.Handler {
		app, page := echo.New(), echo.WrapHandler(http.HandlerFunc(emptyPage))
		app.Pre(before...)
		app.Use(echolimit.Wrap(limit))
		app.Group("/orders").GET("/", page)
		for _, route := range []string{"/orders/:id", "/login", "/:lang/login", "/files", "/files/*"} {
			app.GET(route, page)
		}
		return app
	}
}

func fiberRoutes(config fiber.Config, more ...string) routedApp {
	return func(limit func(http.Handler) http.Handler) http.Handler {
		app, mounted, page := fiber.New(config), fiber.New(config), func(fiber.Ctx) error { return nil }
		app.Use(fiberlimit.Wrap(limit))
		app.Group("/orders").Get("/", page).Get("/:id", page)
		app.Use([]string{"/graphql", "/adminPanel", "/t/:tenant/rpc"}, page)
		mounted.Get("/", page).Use("/rpc", page)
		app.Use("/v1", mounted)
		for _, route := range more {
			app.Get(route, page)
		}
		return adaptor.FiberApp(app)
	}
}

func TestRulesMatchWhatTheRouterServes(t *testing.T) {
	fiberWith := func(routes ...string) routedApp { return fiberRoutes(fiber.Config{}, routes...) }
	for _, c := range []struct {
		name          string
		app           routedApp
		rule          string // allows one request
		covered, free string // paths that are served, each optionally after "METHOD,"
		other         string // another line of the file
	}{
		{"ServeMux", muxRoutes, "/orders", "/orders HEAD,/orders /%6frders", "/orders/", ""},

		{"chi group", chiRoutes(true), "/orders", "/orders /orders/", "/orders/7", ""},
		{"chi Use", chiRoutes(false), "/orders", "/orders /orders/", "/orders/7", ""},
		{"chi StripSlashes", chiRoutes(false, chimiddleware.StripSlashes), "/orders/{id}", "/orders/7/", "/orders/", ""},
		{"chi raw with a slash", chiRoutes(false, chimiddleware.StripSlashes), "/{lang}/login", "/./login/ /../login/", "/login/", ""},
		{"chi in a ServeMux", inMux("/", chiRoutes(false)), "/orders", "/orders /orders/", "/orders/7", ""},
		{"chi in a ServeMux wildcard", inMux("/{path...}", chiRoutes(false)), "/orders", "/orders/", "/orders/7", ""},
		{"chi in a wrapped ServeMux", wrapped(inMux("/", chiRoutes(false))), "/orders", "/orders/", "/orders/7", ""},
		{"ServeMux in a wrapped ServeMux", wrapped(inMux("/", muxRoutes)), "/orders", "/orders", "/orders/", ""},
		{"wrapped Gin in a ServeMux", inMux("/", wrapped(ginRoutes())), "/orders", "/orders/", "/orders/7", ""},
		{"chi exemption", chiRoutes(false), "/", "/files/", "", "GET /files: []"},
		{"chi raw", chiRoutes(false), "/{lang}/login", "/./login /../login /%2F/login /a%2Fb/login", "/login", ""},
		{"chi subtree", chiRoutes(false), "/files/", "/files/../a", "/login", ""},
		{"chi CleanPath", chiRoutes(true, chimiddleware.CleanPath), "/login", "//login /./login /login/", "/en/login", ""},
		{"chi GetHead", chiRoutes(false, chimiddleware.GetHead), "/login", "HEAD,/login", "", ""},

		{"Gin group", ginRoutes(), "/orders", "/orders /orders/", "/orders/7 /orders/.", "/orders/: []"},
		{"Gin exempt group", ginRoutes(), "/", "/login", "/orders/", "GET /orders: []"},
		{"Gin both", ginRoutes(), "/both", "/both", "/both/", "GET /both/{$}: []"},
		{"Gin both, as a subtree", ginRoutes(), "/both", "/both", "/both/", "GET /both/: []"},
		{"Gin both, with other names", ginRoutes(), "/u/{id}", "/u/7", "/u/7/", "GET /u/{name}/: []"},
		{"Gin raw", ginRoutes(), "/{lang}/login", "/./login /../login /%2e/login /.%2Flogin", "/login", ""},
		{"Gin separate", ginRoutes(), "/login", "/login /login/", "/./login /Login", ""},
		{"Gin subtree", ginRoutes(), "/files/", "/files/ /files/../login", "/login", ""},
		{"Gin RemoveExtraSlash", ginRoutes(func(e *gin.Engine) { e.RemoveExtraSlash = true }), "/orders", "//orders// /a/../orders/", "", ""},
		{"Gin UseRawPath", ginRoutes(func(e *gin.Engine) { e.UseRawPath = true }), "/orders/{id}", "/orders/a%2Fb /orders/%2F", "/orders/", ""},

		{"Echo group", echoRoutes(), "/orders", "/orders/", "/orders/7", ""},
		{"Echo raw", echoRoutes(), "/{lang}/login", "/./login //login /%2F/login", "/login", ""},
		{"Echo last parameter", echoRoutes(), "/orders/{id}", "/orders/7 /orders/7/ /orders/7/a /orders/..", "/orders/", ""},
		{"Echo separate", echoRoutes(), "/files", "/files", "/files/", ""},
		{"Echo AddTrailingSlash", echoRoutes(echomiddleware.AddTrailingSlash()), "/orders", "/orders /orders/", "", ""},
		{"Echo RemoveTrailingSlash", echoRoutes(echomiddleware.RemoveTrailingSlash()), "/login", "/login/", "", ""},

		{"Echo v4 group", echo4Routes, "/orders", "/orders/", "/orders/7", ""},
		{"Echo v4 raw", echo4Routes, "/{lang}/login", "/./login //login /%2F/login", "/login", ""},
		{"Echo v4 last parameter", echo4Routes, "/orders/{id}", "/orders/7 /orders/7/ /orders/7/a /orders/..", "/orders/", ""},
		{"Echo v4 separate", echo4Routes, "/files", "/files", "/files/", ""},

		{"Fiber group", fiberWith(), "/orders", "/orders /orders/ /ORDERS// HEAD,/orders /%4Frders", "/orders/7", "GET /orders/: []"},
		{"Fiber rule with a slash", fiberWith(), "/orders/{$}", "/orders /Orders/", "/orders/7", "GET /{page}: []"},
		{"Fiber prefix", fiberWith(), "/graphql", "/graphql /GraphQL /graphql/", "", ""},
		{"Fiber prefix and parameter", fiberWith("/:page"), "/graphql", "/GraphQL", "/GraphQLs", ""},
		{"Fiber prefix and catch-all", fiberWith("/*"), "/adminPanel/", "/adminpanel /ADMINPANEL/a", "/a", ""},
		{"Fiber parameter in prefix", fiberWith(), "/t/{tenant}/rpc/", "/T/RPC/RPC /t/a/Rpc/b", "", ""},
		{"Fiber mount", fiberWith(), "/v1", "/v1 /V1/", "/v1/rpc", ""},
		{"Fiber prefix in mount", fiberWith(), "/v1/rpc", "/V1/RPC/", "/v1", ""},
		{"Fiber optional", fiberWith("/search/:page?"), "/search", "/search /search/ /SEARCH", "/search/2", ""},
		{"Fiber omitted", fiberWith("/search/:page?"), "/search/{page}", "/search /Search/ /search/2/", "", ""},
		{"Fiber mixed", fiberWith("/report.:format"), "/report.csv", "/Report.csv /report.csv/", "/report.pdf", ""},
		{"Fiber constraint", fiberWith("/v:n<range(2,9)>/:name.json"), "/v2/a.json", "/V2/a.JSON", "/v2/A.json", ""},
		{"Fiber escape", fiberWith(`/jobs\:cancel`), "/jobs:cancel", "/Jobs:Cancel", "", ""},
		{"Fiber wildcard", fiberWith("/files/*/raw"), "/files/{name}/raw", "/FILES/RAW/RAW/", "", ""},
		{"Fiber catch-all", fiberWith("/files/*"), "/files/", "/files /Files/ /FILES/a", "", "GET /{page}: []"},
		{"Fiber StrictRouting", fiberRoutes(fiber.Config{StrictRouting: true}, "/a", "/a/"), "/a", "/A", "/a/", "GET /a/{$}: []"},
		{"Fiber CaseSensitive", fiberRoutes(fiber.Config{CaseSensitive: true}, "/:page"), "/graphql", "/graphql/", "/GraphQL", ""},
		{"Fiber UnescapePath", fiberRoutes(fiber.Config{UnescapePath: true}, "/café"), "/café", "/CAF%C3%A9/", "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			node, err := stint.Open(stint.Config{})
			must(err)
			defer node.Close(t.Context())
			set, err := rules.Parse("rules.yaml", []byte("caller: [header Client]\nroutes:\n  GET "+c.rule+": 1/h\n  "+c.other))
			must(err)
			limit, err := rules.Middleware(node, set, nil, httplimit.Options{})
			must(err)
			app := c.app(limit)
			for want, requests := range map[int]string{http.StatusTooManyRequests: c.covered, http.StatusOK: c.free} {
				for request := range strings.FieldsSeq(requests) {
					if first, second := finalStatus(app, request), finalStatus(app, request); first != http.StatusOK || second != want {
						t.Errorf("%s: got %d and %d, want 200 and %d", request, first, second, want)
					}
				}
			}
		})
	}
}

// finalStatus sends a request as a client of that name, and follows one redirect.
func finalStatus(app http.Handler, request string) (status int) {
	method, target, ok := strings.Cut(request, ",")
	if !ok {
		method, target = http.MethodGet, request
	}
	for i := 0; i < 2 && target != ""; i++ {
		w, r := httptest.NewRecorder(), httptest.NewRequest(method, target, nil)
		r.Header.Set("Client", request)
		app.ServeHTTP(w, r)
		status, target = w.Code, w.Header().Get("Location")
	}
	return status
}
