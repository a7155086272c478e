// Command guide is the service of docs/go-service.md. Copy this file, and replace accounts with your own.
//
//	ADMIN_PASSWORD=secret go run ./guide
//	curl -i -H 'X-Api-Key: acme-key' 127.0.0.1:8080/api/orders
//	curl -i -d 'email=ann@example.com&password=wrong' 127.0.0.1:8080/login
//
// The login form is at http://127.0.0.1:8080/login, and the status page at http://127.0.0.1:9090/debug/stint/.
package main

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log"
	"math"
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
	perClient := httplimit.Must(node, httplimit.Options{Rules: []httplimit.Rule{
		{Limit: stint.PerMinute(20_000).WithName("client"), Key: clientIP},
	}})
	perUser := limitUsers(node)
	keys, err := newAPIKeys(node, clientIP, db)
	if err != nil {
		return nil, err
	}
	formLogin, err := newLogin(node, clientIP, db, http.HandlerFunc(lockedOut))
	if err != nil {
		return nil, err
	}
	jsonLogin, err := newLogin(node, clientIP, db, nil) // shares the form's counts
	if err != nil {
		return nil, err
	}

	api := http.NewServeMux()
	api.HandleFunc("GET /api/orders", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "[]") })
	api.HandleFunc("POST /api/exports", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusAccepted) })

	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "Welcome.") })
	mux.HandleFunc("GET /login", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, loginPage, "Log in.") })
	sameOrigin := http.NewCrossOriginProtection()
	mux.Handle("POST /login", sameOrigin.Handler(http.HandlerFunc(formLogin.serveForm)))
	mux.Handle("POST /sessions", sameOrigin.Handler(http.HandlerFunc(jsonLogin.serveJSON)))
	mux.Handle("/api/", keys.authenticate(perUser(api)))
	return perClient(mux), nil
}

// apiKeys checks API keys, and locks out an address that guesses them.
type apiKeys struct {
	guesses *httplimit.Checker
	repeats *stint.Limiter // counts the uses of each wrong key, for longer than a lock-out lasts
	db      accounts
}

func newAPIKeys(node *stint.Node, clientIP httplimit.Key, db accounts) (*apiKeys, error) {
	guesses, err := httplimit.NewChecker(node, httplimit.Options{
		Rules: []httplimit.Rule{{
			Limit:   stint.PerMinute(20).WithName("wrong-keys").WithAlgorithm(stint.SlidingLog),
			Key:     clientIP,
			Outcome: httplimit.CountStatus(http.StatusUnauthorized).WithoutHold(),
		}},
		Headers: httplimit.Headers{Dialects: []httplimit.Dialect{httplimit.NoHeaders}}, // or valid callers read "20 left"
	})
	repeats := node.Limiter(stint.Limit{Name: "key-repeats", Events: 2, Per: 5 * time.Minute, Algorithm: stint.SlidingLog, Mode: stint.Owner})
	return &apiKeys{guesses, repeats, db}, err
}

// authenticate passes on the requests that have a customer's API key.
func (k *apiKeys) authenticate(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		key := r.Header.Get("X-Api-Key")
		if key == "" {
			http.Error(w, "send an API key", http.StatusUnauthorized)
			return
		}
		ctx, cancel := queryContext(r)
		defer cancel()
		attempt, ok := k.guesses.Admit(w, r, "")
		if !ok {
			return
		}
		c, found, err := k.db.customerWithKey(ctx, key)
		if err == nil && !found && k.isNew(ctx, key) {
			attempt.Finish(http.StatusUnauthorized)
		}
		attempt.Finish(http.StatusOK) // only the first Finish counts
		switch {
		case err != nil:
			unavailable(w, err)
		case !found:
			http.Error(w, "unknown API key", http.StatusUnauthorized)
		default:
			next.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), customerKey{}, c)))
		}
	})
}

// isNew records a wrong key, and reports whether no replica has seen it in the last five minutes.
func (k *apiKeys) isNew(ctx context.Context, key string) bool {
	digest := fmt.Sprintf("%x", sha256.Sum256([]byte(key))) // a wrong key can be a mistyped secret
	// Unlike Allow, Charge records every use, so a key that polls never becomes new again. It also
	// counts no denials, which would fire an alert.
	d, err := k.repeats.Charge(ctx, digest, 1)
	return err != nil || d.OK // one of the two events is left only after the first use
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

// newLogin returns a login that responds to a caller who is locked out with denied, or with JSON if that is nil.
func newLogin(node *stint.Node, clientIP httplimit.Key, db accounts, denied http.Handler) (*login, error) {
	name, failures := httplimit.Argument().Folded(), httplimit.CountStatus(http.StatusUnauthorized)
	attempts, err := httplimit.NewChecker(node, httplimit.Options{Denied: denied, Rules: []httplimit.Rule{
		{Limit: stint.PerHour(5).WithName("login").WithMode(stint.Owner), Key: httplimit.Join(clientIP, name), Outcome: failures.ResetOn(http.StatusOK)},
		{Limit: stint.PerHour(100).WithName("login-address").WithMode(stint.Owner), Key: clientIP, Outcome: failures},
		{Limit: stint.PerHour(100).WithName("login-account").WithMode(stint.Owner), Key: name, Outcome: failures},
	}})
	return &login{attempts, db}, err
}

// check reports whether the password is right. It responds itself with 429 if the caller is locked out,
// and with 503 if the database fails.
func (l *login) check(w http.ResponseWriter, r *http.Request, email, password string) (right, responded bool) {
	if strings.TrimSpace(email) == "" || password == "" {
		return false, false
	}
	ctx, cancel := queryContext(r)
	defer cancel()
	attempt, ok := l.attempts.Admit(w, r, email)
	if !ok {
		return false, true
	}
	defer attempt.Finish(http.StatusServiceUnavailable) // counts nothing, if the password is never checked
	right, err := l.db.passwordMatches(ctx, email, password)
	switch {
	case err != nil:
		unavailable(w, err)
		return false, true
	case right:
		attempt.Finish(http.StatusOK)
	default:
		attempt.Finish(http.StatusUnauthorized)
	}
	return right, false
}

// lockedOut tells a person how long to wait.
func lockedOut(w http.ResponseWriter, r *http.Request) {
	message := "This login is blocked."
	if wait := httplimit.From(r.Context()).Refused().RetryAfter; wait != stint.Never {
		message = fmt.Sprintf("Too many login attempts. Try again in %.0f min.", math.Ceil(wait.Minutes()))
	}
	http.Error(w, message, http.StatusTooManyRequests)
}

const loginPage = `<!doctype html>
<title>Log in</title>
<p>%s</p>
<form method="post" action="/login">
<label>E-mail address <input name="email" type="email" required></label>
<label>Password <input name="password" type="password" required></label>
<button>Log in</button>
</form>
`

func (l *login) serveForm(w http.ResponseWriter, r *http.Request) {
	right, responded := l.check(w, r, r.PostFormValue("email"), r.PostFormValue("password"))
	switch {
	case responded:
	case right:
		http.Redirect(w, r, "/", http.StatusSeeOther) // with your session cookie
	default:
		fmt.Fprintf(w, loginPage, "Wrong e-mail address or password.") // with status 200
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
	page, err := statuspage.HandlerWithPassword(node, password, statuspage.Options{})
	if err != nil {
		return nil, err
	}
	mux := http.NewServeMux()
	mux.Handle("/debug/stint/", page)
	mux.Handle("GET /metrics", metrics.Handler(node, nil))
	return mux, nil
}

type customer struct{ id, plan string }

type customerKey struct{}

func customerOf(r *http.Request) customer {
	c, _ := r.Context().Value(customerKey{}).(customer)
	return c
}

// queryContext returns the context for checking a credential. An error counts as no failure, so a
// guesser must not be able to cause one by closing its connection. The timeout ends a stalled query
// before the Checker gives up on its result, and counts it.
func queryContext(r *http.Request) (context.Context, context.CancelFunc) {
	return context.WithTimeout(context.WithoutCancel(r.Context()), 4*time.Second)
}

// unavailable responds to a request for which the database has failed.
func unavailable(w http.ResponseWriter, err error) {
	log.Printf("database query failed: %q", err)
	http.Error(w, "The service is unavailable. Try again in a moment.", http.StatusServiceUnavailable)
}

// accounts is your database. An error means that nothing was checked. An unknown key, an unknown
// name and a wrong password are not errors, or guesses would not count.
type accounts interface {
	customerWithKey(ctx context.Context, apiKey string) (c customer, found bool, err error)
	passwordMatches(ctx context.Context, email, password string) (bool, error)
}

// demoAccounts has two customers and one login. A real database stores hashes of keys and passwords.
type demoAccounts struct{}

func (demoAccounts) customerWithKey(_ context.Context, apiKey string) (customer, bool, error) {
	c, found := map[string]customer{"acme-key": {"acme", "free"}, "globex-key": {"globex", "pro"}}[apiKey]
	return c, found, nil
}

func (demoAccounts) passwordMatches(_ context.Context, email, password string) (bool, error) {
	return strings.EqualFold(email, "ann@example.com") && password == "right", nil
}
