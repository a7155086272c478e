// Command guide is the service of docs/go-service.md. Copy this file, and replace accounts with your own.
//
//	ADMIN_PASSWORD=secret go run ./guide
//	curl -i -H 'X-Api-Key: acme-key' 127.0.0.1:8080/api/orders
//	curl -i -d 'email=ann@example.com&password=wrong' 127.0.0.1:8080/login
//
// The status page is at http://127.0.0.1:9090/debug/stint/.
package main

import (
	"cmp"
	"context"
	"crypto/subtle"
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"net/netip"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/metrics"
	"github.com/stint-go/stint/statuspage"
)

func main() {
	if err := run(); err != nil {
		log.Fatal(err)
	}
}

func run() error {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	node, err := stint.Start(ctx) // joins its peers if STINT_GOSSIP and STINT_JOIN are set
	if err != nil {
		return err
	}
	defer node.Stop()

	public, err := publicHandler(node, demoAccounts{})
	if err != nil {
		return err
	}
	internal, err := internalHandler(node, os.Getenv("ADMIN_PASSWORD"))
	if err != nil {
		return err
	}
	servers := []*http.Server{
		{Addr: cmp.Or(os.Getenv("ADDR"), ":8080"), Handler: withProbes(public), ReadHeaderTimeout: 10 * time.Second},
		{Addr: cmp.Or(os.Getenv("INTERNAL_ADDR"), ":9090"), Handler: internal, ReadHeaderTimeout: 10 * time.Second},
	}
	failed := make(chan error, len(servers))
	for _, server := range servers {
		go func() { failed <- server.ListenAndServe() }()
	}
	select {
	case err = <-failed:
	case <-ctx.Done():
	}

	drain, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	for _, server := range servers {
		server.Shutdown(drain) // finishes the open requests; Stop then sends their usage to the peers
	}
	return err
}

// withProbes responds to the platform's probes, and passes other requests to next. The service listens
// only after its node has copied the counts, so it is ready whenever it responds.
func withProbes(next http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /healthz", func(http.ResponseWriter, *http.Request) {})
	mux.HandleFunc("GET /readyz", func(http.ResponseWriter, *http.Request) {})
	mux.Handle("/", next)
	return mux
}

// publicHandler returns the routes that the load balancer reaches.
func publicHandler(node *stint.Node, db accounts) (http.Handler, error) {
	clientIP, err := httplimit.Address(httplimit.AddressOptions{
		Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}, // your load balancer's networks
	})
	if err != nil {
		return nil, err
	}
	perClient, perUser := limitClients(node, clientIP), limitUsers(node)
	login, err := newLogin(node, clientIP, db)
	if err != nil {
		return nil, err
	}

	api := http.NewServeMux()
	api.HandleFunc("GET /api/orders", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "[]") })
	api.HandleFunc("POST /api/exports", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusAccepted) })

	mux := http.NewServeMux()
	mux.Handle("/api/", authenticate(db, perUser(api)))
	mux.HandleFunc("POST /login", login.serveForm)
	mux.HandleFunc("POST /sessions", login.serveJSON)
	return perClient(mux), nil
}

// limitClients returns the middleware that goes outside authentication.
func limitClients(node *stint.Node, clientIP httplimit.Key) func(http.Handler) http.Handler {
	return httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{
		{Limit: stint.PerMinute(20_000).WithName("client"), Key: clientIP},
		{
			Limit:   stint.PerMinute(20).WithName("wrong-keys"),
			Key:     clientIP,
			Routes:  []string{"/api/"},
			Outcome: httplimit.CountStatus(http.StatusUnauthorized).WithoutHold(),
		},
	}})
}

// limitUsers returns the middleware that goes inside authentication.
func limitUsers(node *stint.Node) func(http.Handler) http.Handler {
	user := httplimit.ValueFunc(func(r *http.Request) any { return customerOf(r).id })
	perUser := httplimit.Rule{Limit: stint.PerMinute(10_000).WithName("user"), Key: user}
	exports := httplimit.Rule{Limit: stint.PerHour(12).WithName("exports"), Key: user, Routes: []string{"POST /api/exports"}}

	free := stint.PerDay(1_000).WithName("quota").WithCalendar(stint.CalendarDay, "UTC")
	pro := stint.PerDay(10_000_000).WithCalendar(stint.CalendarDay, "UTC")
	plans := map[string]stint.Limit{"free": free, "pro": pro}
	quota := httplimit.Rule{Limit: free, Key: user, Rate: func(r *http.Request) (stint.Limit, bool) {
		rate, ok := plans[customerOf(r).plan] // if not ok, the caller keeps its last rate
		return rate, ok
	}}

	return httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{perUser, exports, quota}})
}

// A login checks passwords, and locks out whoever guesses them.
type login struct {
	attempts *httplimit.Checker
	db       accounts
}

func newLogin(node *stint.Node, clientIP httplimit.Key, db accounts) (*login, error) {
	failures := httplimit.CountStatus(http.StatusUnauthorized)
	attempts, err := httplimit.NewChecker(node, httplimit.Options{Rules: []httplimit.Rule{
		{
			Limit:   stint.PerHour(5).WithName("login").WithMode(stint.Owner),
			Key:     httplimit.Join(clientIP, httplimit.Argument().Folded()),
			Outcome: failures.ResetOn(http.StatusOK),
		},
		{Limit: stint.PerHour(100).WithName("login-address").WithMode(stint.Owner), Key: clientIP, Outcome: failures},
	}})
	return &login{attempts, db}, err
}

// check reports whether the password is right. If the caller is locked out, check responds with 429.
func (l *login) check(w http.ResponseWriter, r *http.Request, email, password string) (right, responded bool) {
	attempt, ok := l.attempts.Admit(w, r, email)
	if !ok {
		return false, true
	}
	defer attempt.Finish(http.StatusUnauthorized) // only the first Finish counts
	if right = l.db.passwordMatches(email, password); right {
		attempt.Finish(http.StatusOK)
	}
	return right, false
}

func (l *login) serveForm(w http.ResponseWriter, r *http.Request) {
	right, responded := l.check(w, r, r.PostFormValue("email"), r.PostFormValue("password"))
	switch {
	case responded:
	case right:
		http.Redirect(w, r, "/", http.StatusSeeOther) // with your session cookie
	default:
		fmt.Fprintln(w, "Wrong e-mail address or password.") // your form again, with status 200
	}
}

func (l *login) serveJSON(w http.ResponseWriter, r *http.Request) {
	var body struct{ Email, Password string }
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&body); err != nil {
		http.Error(w, "send JSON with email and password", http.StatusBadRequest)
		return
	}
	right, responded := l.check(w, r, body.Email, body.Password)
	switch {
	case responded:
	case right:
		w.WriteHeader(http.StatusCreated) // with your session token
	default:
		http.Error(w, "wrong e-mail address or password", http.StatusUnauthorized)
	}
}

// internalHandler returns the routes for operators and Prometheus.
func internalHandler(node *stint.Node, password string) (http.Handler, error) {
	page, err := statuspage.Handler(node, statuspage.Options{
		IsAdmin: func(*http.Request) bool { return true }, // requirePassword has checked the request
	})
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("/debug/stint/", requirePassword(password, page))
	mux.Handle("GET /metrics", metrics.Handler(node, nil))
	return mux, nil
}

// requirePassword checks HTTP basic authentication, under any user name. If password is empty, it denies everyone.
func requirePassword(password string, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, given, _ := r.BasicAuth()
		if password == "" || subtle.ConstantTimeCompare([]byte(given), []byte(password)) != 1 {
			w.Header().Set("WWW-Authenticate", `Basic realm="operators"`)
			http.Error(w, "log in with the service's ADMIN_PASSWORD", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
}

type customer struct{ id, plan string }

type customerKey struct{}

func customerOf(r *http.Request) customer {
	c, _ := r.Context().Value(customerKey{}).(customer)
	return c
}

// authenticate responds with 401 unless the request has a customer's API key.
func authenticate(db accounts, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c, found := db.customerWithKey(r.Header.Get("X-Api-Key"))
		if !found {
			http.Error(w, "unknown API key", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), customerKey{}, c)))
	})
}

// accounts is your database.
type accounts interface {
	customerWithKey(apiKey string) (c customer, found bool)
	passwordMatches(email, password string) bool
}

// demoAccounts has two customers and one login. A real database stores hashes of keys and passwords.
type demoAccounts struct{}

func (demoAccounts) customerWithKey(apiKey string) (customer, bool) {
	c, found := map[string]customer{"acme-key": {"acme", "free"}, "globex-key": {"globex", "pro"}}[apiKey]
	return c, found
}

func (demoAccounts) passwordMatches(email, password string) bool {
	return strings.EqualFold(email, "ann@example.com") && password == "right"
}
