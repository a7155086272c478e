package recipes

import (
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/gin-gonic/gin"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/ginlimit"
	"github.com/stint-go/stint/httplimit"
)

func TestGinPlans(t *testing.T) {
	gin.SetMode(gin.TestMode)
	router := gin.New()
	if err := router.SetTrustedProxies([]string{"10.0.0.0/8"}); err != nil {
		t.Fatal(err)
	}
	accounts := map[string]*account{"ann": {ID: "1", Plan: "free"}, "bob": {ID: "2", Plan: "pro"}}
	router.Use(func(c *gin.Context) { c.Set("account", accounts[c.GetHeader("X-User")]) })
	LimitGinByPlan(router, open(t), map[string]stint.Limit{"free": stint.PerHour(100), "pro": stint.PerHour(1000)})
	router.GET("/", func(*gin.Context) {})

	client := 0
	expect(t, 100, 200, func() *httptest.ResponseRecorder { // a new address gives no new budget
		client++
		return send(router, client, "ann", "/", "")
	})
	expect(t, 500, 500, func() *httptest.ResponseRecorder { return send(router, 1, "bob", "/", "") })
	accounts["bob"].Plan = "" // the lookup of the plan fails
	expect(t, 200, 200, func() *httptest.ResponseRecorder { return send(router, 1, "bob", "/", "") })
	for client := range 2 {
		expect(t, 100, 150, func() *httptest.ResponseRecorder { return send(router, client, "", "/", "") })
	}
}

func TestDenyInPlainText(t *testing.T) {
	limit := stint.Limit{Events: 2, Per: 90 * time.Second}.WithAlgorithm(stint.SlidingLog).WithName("api")
	options := httplimit.Options{Rules: []httplimit.Rule{{Limit: limit, Key: httplimit.Header("X-User")}}}
	DenyInPlainText(&options)
	gin.SetMode(gin.TestMode)
	router := gin.New()
	router.Use(ginlimit.Must(open(t), options))
	router.GET("/", func(*gin.Context) {})

	for _, h := range []http.Handler{router, httplimit.Must(open(t), options)(http.NotFoundHandler())} {
		expect(t, 2, 5, func() *httptest.ResponseRecorder { return send(h, 1, "mallory", "/", "") })
		w := send(h, 1, "mallory", "/", "")
		if w.Body.String() != "Limit exceeded\n" || w.Header().Get("Retry-After") == "" {
			t.Errorf("got %q with %v, want ulule's text and Retry-After", w.Body, w.Header())
		}
		if got := w.Header().Get("Cache-Control"); got != "no-store" {
			t.Errorf("Cache-Control is %q, so a cache could serve the denial to other callers", got)
		}
		expect(t, 2, 2, func() *httptest.ResponseRecorder { return send(h, 1, "ann", "/", "") })
	}
}
