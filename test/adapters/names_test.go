package adapters

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/gin-gonic/gin"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/ginlimit"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/grpclimit"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/rules"
	"github.com/stint-go/stint/statuspage"
	"github.com/stint-go/stint/stinttest"
	"github.com/stint-go/stint/strict"
)

// A person has a value for every kind of key. An anonymous one has only an address.
type person struct{ ip, user, token, email, page string }

const secretToken = "sk_live_acme"

var (
	acme      = person{"203.0.113.9", "acme", secretToken, "Ann@Example.com", "a"}
	acmeIPv6  = person{"2001:db8::7", "acme", secretToken, "Ann@Example.com", "a"}
	longNamed = person{ip: "203.0.113.9", user: strings.Repeat("é", 100) + "x"}
	anonymous = person{ip: "203.0.113.9", page: "a"}
	bystander = person{"198.51.100.1", "globex", "sk_live_globex", "bob@example.com", "b"}
)

type userID struct{}

func (p person) context() context.Context {
	return context.WithValue(context.Background(), userID{}, p.user)
}

func (p person) request() *http.Request {
	body := strings.NewReader(fmt.Sprintf(`{"login":{"email":%q}}`, p.email))
	r := httptest.NewRequestWithContext(p.context(), "POST", "http://"+p.page+".example/"+p.page, body)
	r.RemoteAddr = net.JoinHostPort(p.ip, "1234")
	if p.token != "" {
		r.Header.Set("X-Api-Key", p.token)
		r.Header.Set("X-Email", p.email)
		r.SetBasicAuth(p.user, "password")
	}
	return r
}

// A keyedService mounts a limit on a node. Its result sends a request, and reports whether it was allowed.
type keyedService func(t *testing.T, node *stint.Node, l stint.Limit) func(person) bool

func sendTo(t *testing.T, h http.Handler) func(person) bool {
	return func(p person) bool {
		w := httptest.NewRecorder()
		if h.ServeHTTP(w, p.request()); w.Code != http.StatusOK && w.Code != http.StatusTooManyRequests {
			t.Fatalf("status %d: %s", w.Code, w.Body)
		}
		return w.Code == http.StatusOK
	}
}

var nothing = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})

func httpKey(key httplimit.Key) keyedService {
	return func(t *testing.T, node *stint.Node, l stint.Limit) func(person) bool {
		return sendTo(t, httplimit.Must(node, only(httplimit.Rule{Limit: l, Key: key}))(nothing))
	}
}

// withPlans gives every caller the rate of l under a limit that is lower.
func withPlans(key httplimit.Key) keyedService {
	return func(t *testing.T, node *stint.Node, l stint.Limit) func(person) bool {
		rule := httplimit.Rule{Limit: l, Key: key, Rate: func(*http.Request) (stint.Limit, bool) { return stint.PerDay(l.Events), true }}
		rule.Limit.Events = 1
		return sendTo(t, httplimit.Must(node, only(rule))(nothing))
	}
}

func inHandler(key httplimit.Key) keyedService {
	return func(t *testing.T, node *stint.Node, l stint.Limit) func(person) bool {
		checker, err := httplimit.NewChecker(node, only(httplimit.Rule{Limit: l, Key: key}))
		must(err)
		return func(p person) bool {
			_, ok := checker.Admit(httptest.NewRecorder(), p.request(), p.email)
			return ok
		}
	}
}

func ginKey(key httplimit.Key) keyedService {
	return func(t *testing.T, node *stint.Node, l stint.Limit) func(person) bool {
		router := gin.New()
		must(router.SetTrustedProxies(nil))
		router.Use(func(c *gin.Context) { c.Set("user", c.Request.Context().Value(userID{})) })
		router.Use(ginlimit.Must(node, only(httplimit.Rule{Limit: l, Key: key})))
		router.POST("/a", gin.WrapH(nothing))
		router.POST("/b", gin.WrapH(nothing))
		return sendTo(t, router)
	}
}

func grpcKey(key grpclimit.Key) keyedService {
	return func(t *testing.T, node *stint.Node, l stint.Limit) func(person) bool {
		server, err := grpclimit.New(node, grpclimit.Options{Rules: []grpclimit.Rule{{Limit: l, Key: key}}})
		must(err)
		return func(p person) bool {
			from := net.TCPAddrFromAddrPort(netip.AddrPortFrom(netip.MustParseAddr(p.ip), 1234))
			ctx := peer.NewContext(p.context(), &peer.Peer{Addr: from})
			ctx = metadata.NewIncomingContext(ctx, metadata.Pairs("x-api-key", p.token, "x-email", p.email, "authorization", "Bearer "+p.token))
			info := &grpc.UnaryServerInfo{FullMethod: "/shop.Orders/" + p.page}
			_, err := server.Unary(ctx, nil, info, func(context.Context, any) (any, error) { return nil, nil })
			if err != nil && status.Code(err) != codes.ResourceExhausted {
				t.Fatal(err)
			}
			return err == nil
		}
	}
}

// rulesKey applies a file with the given caller and route key. If overridden is set, the limit is
// lower except for that name.
func rulesKey(caller, key, overridden string, identify rules.Identify) keyedService {
	return func(t *testing.T, node *stint.Node, l stint.Limit) func(person) bool {
		rate, overrides := l.WithName(""), ""
		if overridden != "" {
			overrides = fmt.Sprintf(", overrides: {%q: %q}", overridden, rate)
			rate.Events = 1
		}
		const file = "caller: %s\nlimits: {%s: {limit: %q%s}}\nroutes: {default: {limits: %[2]s, key: %[5]s}}"
		set, err := rules.Parse("rules.yaml", fmt.Appendf(nil, file, caller, l.Name, rate, overrides, key))
		must(err)
		_, err = node.SetLimits(set.Limits())
		must(err)
		limited, err := rules.Middleware(node, set, identify, httplimit.Options{})
		must(err)
		return sendTo(t, limited(nothing))
	}
}

type namedCase struct {
	about   string
	service keyedService
	caller  person
	name    string // what the operator types
}

// countedByFallback lists the cases whose caller counts by its address only because it sends no key.
var countedByFallback = []string{"Or, second", "Or, IPv6", "Or of three", "Gin anonymous", "gRPC anonymous", "rules anonymous"}

func namedCases() []namedCase {
	ip, user, token := httplimit.Key{}, httplimit.Value(userID{}), httplimit.Header("X-Api-Key")
	email := httplimit.JSONField("login", "email").Folded()
	networks, err := httplimit.Address(httplimit.AddressOptions{IPv6Bits: 48})
	must(err)
	mux := http.NewServeMux()
	mux.Handle("POST /a", nothing)
	mux.Handle("POST /b", nothing)
	userOf := func(r *http.Request) string { return r.Context().Value(userID{}).(string) }
	rpcUser, rpcToken := grpclimit.Value(userID{}), grpclimit.Metadata("x-api-key")
	rpcAddress, err := grpclimit.Address(grpclimit.AddressOptions{})
	must(err)
	return []namedCase{
		{"address", httpKey(ip), acme, "203.0.113.9"},
		{"mapped address", httpKey(ip), acme, "[::ffff:203.0.113.9]:443"},
		{"IPv6", httpKey(ip), acmeIPv6, "2001:DB8::7"},
		{"IPv6 network", httpKey(ip), acmeIPv6, "2001:0db8::/64"},
		{"IPv6Bits", httpKey(networks), acmeIPv6, "2001:db8:0:1::1"},
		{"IP", httpKey(httplimit.IP(func(r *http.Request) string { return r.RemoteAddr })), acmeIPv6, "2001:db8::7"},
		{"Value", httpKey(user), acme, "acme"},
		{"long Value", httpKey(user.Or(ip)), longNamed, longNamed.user},
		{"ValueFunc", httpKey(httplimit.ValueFunc(func(r *http.Request) any { return userOf(r) }).Or(ip)), acme, "acme"},
		{"KeyFunc", httpKey(httplimit.KeyFunc(false, func(r *http.Request) (string, bool) { return userOf(r), true }).Folded()), acme, "ACME"},
		{"SourceKey", httpKey(httplimit.SourceKey(true, func(_ context.Context, s httplimit.Source) (string, bool) {
			return s.Header("X-Api-Key")[0], true
		}).Or(ip)), acme, secretToken},
		{"BasicUser", httpKey(httplimit.BasicUser().Or(ip)), acme, "acme"},
		{"Header", httpKey(token), acme, secretToken},
		{"Hashed", httpKey(token.Hashed()), acme, secretToken},
		{"Folded", httpKey(email), acme, " ANN@example.COM"},
		{"Pattern", httpKey(httplimit.Pattern(mux)), acme, "POST /a"},
		{"Argument", inHandler(httplimit.Argument().Folded()), acme, "ann@EXAMPLE.com"},
		{"Or, first", httpKey(user.Or(ip)), acme, "acme"},
		{"Or, as stored", httpKey(user.Or(ip)), acme, "1:acme"},
		{"Or, second", httpKey(user.Or(ip)), anonymous, "203.0.113.9"},
		{"Or, IPv6", httpKey(user.Or(ip)), person{ip: "2001:db8::7"}, "2001:db8::7"},
		{"Or of three", httpKey(token.Hashed().Or(user).Or(ip)), anonymous, "203.0.113.9"},
		{"Or, selected", httpKey(user.Or(token.Hashed())), acme, "1:acme"},
		{"Or of a secret", httpKey(token.Or(ip)), acme, secretToken},
		{"Or of Hashed", httpKey(token.Hashed().Or(ip)), acme, secretToken},
		{"Hashed Or", httpKey(token.Or(ip).Hashed()), acme, secretToken},
		{"Hashed Folded", httpKey(email.Hashed()), acme, "ANN@example.com"},
		{"Join", httpKey(httplimit.Join(ip, email)), acme, "203.0.113.9 ann@example.com"},
		{"Join, quoted", httpKey(httplimit.Join(ip, email)), acmeIPv6, `"2001:db8::7" "ANN@example.com"`},
		{"Join, as stored", httpKey(httplimit.Join(ip, email)), acme, "11:203.0.113.915:ann@example.com"},
		{"Join of Or", httpKey(httplimit.Join(user.Or(ip), httplimit.Pattern(mux))), anonymous, "203.0.113.9 POST /a"},
		{"Join of Join", httpKey(httplimit.Join(httplimit.Join(ip, user), token.Hashed())), acme, "203.0.113.9 acme " + secretToken},
		{"Or of Join", httpKey(httplimit.Join(user, email).Or(ip)), acme, "acme ann@example.com"},
		{"Hashed Join", httpKey(httplimit.Join(ip, token).Hashed()), acme, "203.0.113.9 " + secretToken},
		{"plans", withPlans(user.Or(ip)), acme, "acme"},
		{"plans by API key", withPlans(token.Hashed()), acme, secretToken},

		{"Gin ClientIP", ginKey(ginlimit.ClientIP()), acmeIPv6, "2001:db8::7"},
		{"Gin Value", ginKey(ginlimit.Value("user").Or(ginlimit.ClientIP())), acme, "acme"},
		{"Gin anonymous", ginKey(ginlimit.Value("user").Or(ginlimit.ClientIP())), anonymous, "203.0.113.9"},
		{"Gin Key", ginKey(ginlimit.Key(func(c *gin.Context) string { return c.GetHeader("X-Api-Key") }).Hashed()), acme, secretToken},
		{"Gin Route", ginKey(httplimit.Join(ginlimit.Route(), email)), acme, "/a Ann@example.com"},

		{"gRPC Peer", grpcKey(grpclimit.Peer()), acmeIPv6, "2001:db8::7"},
		{"gRPC Or", grpcKey(rpcUser.Or(rpcAddress)), acme, "acme"},
		{"gRPC anonymous", grpcKey(rpcUser.Or(rpcAddress)), anonymous, "203.0.113.9"},
		{"gRPC Hashed", grpcKey(rpcToken.Hashed()), acme, secretToken},
		{"gRPC bearer token", grpcKey(grpclimit.Metadata("authorization").Hashed().Or(rpcAddress)), acme, secretToken},
		{"gRPC plain bearer token", grpcKey(grpclimit.Metadata("authorization")), acme, secretToken},
		{"gRPC whole header", grpcKey(grpclimit.Metadata("authorization").Hashed()), acme, "Bearer " + secretToken},
		{"gRPC Folded", grpcKey(grpclimit.Metadata("x-email").Folded()), acme, "ANN@example.com"},
		{"gRPC Join", grpcKey(grpclimit.Join(rpcUser, grpclimit.Method())), acme, "acme /shop.Orders/a"},
		{"gRPC KeyFunc", grpcKey(grpclimit.KeyFunc(false, func(ctx context.Context, _ grpclimit.Call) (string, bool) {
			return ctx.Value(userID{}).(string), true
		}).Or(rpcAddress)), acme, "acme"},

		{"rules address", rulesKey("address", "caller", "", nil), acmeIPv6, "2001:db8::7"},
		{"rules secret", rulesKey("secret X-Api-Key", "caller", "", nil), acme, secretToken},
		{"rules anonymous", rulesKey("secret X-Api-Key", "caller", "", nil), anonymous, "203.0.113.9"},
		{"rules credential", rulesKey("header X-Api-Key", "caller", "", nil), acme, secretToken},
		{"rules user", rulesKey("user ignore_case", "caller", "", nil), acme, "ACME"},
		{"rules override", rulesKey("secret X-Api-Key", "caller", secretToken, nil), acme, secretToken},
		{"rules host", rulesKey("secret X-Api-Key", "host", "a.example", nil), acme, "A.example:443"},
		{"rules parts", rulesKey("address", "[address, header X-Email ignore_case]", "", nil), acme, "203.0.113.9 ANN@example.com"},
		{"rules caller and method", rulesKey("secret X-Api-Key", "[caller, method]", secretToken, nil), acme, secretToken + " post"},
		{"rules secret and route", rulesKey("address", "[secret X-Api-Key, route]", "", nil), acme, secretToken + " default"},
		{"rules Identify", rulesKey("address", "caller", "acme", func(r *http.Request) rules.Caller { return rules.Caller{Key: userOf(r)} }), acme, "acme"},
	}
}

// An operator calls a node's status page, and keeps all that it responds and logs.
type operator struct {
	*testing.T
	page http.Handler
	seen bytes.Buffer
}

func newOperator(t *testing.T, node *stint.Node) *operator {
	o := &operator{T: t}
	var err error
	o.page, err = statuspage.Handler(node, statuspage.Options{
		IsAdmin: func(*http.Request) bool { return true }, Logger: slog.New(slog.NewTextHandler(&o.seen, nil)),
	})
	must(err)
	return o
}

// call sends a GET, or a POST if there is a body.
func (o *operator) call(path string, body map[string]any, into any) {
	o.Helper()
	w, r := httptest.NewRecorder(), httptest.NewRequest("GET", path, nil)
	if body != nil {
		text, _ := json.Marshal(body)
		r = httptest.NewRequest("POST", path, bytes.NewReader(text))
	}
	if o.page.ServeHTTP(w, r); w.Code != http.StatusOK {
		o.Fatalf("%s %v: status %d, %s", path, body, w.Code, w.Body)
	}
	must(json.Unmarshal(w.Body.Bytes(), into))
	if path != "/v1/usage" { // which repeats the keys that it is given
		o.seen.Write(w.Body.Bytes())
	}
}

// checkNames changes a caller through the first node, and sends the caller's requests to the others.
func checkNames(t *testing.T, nodes []*stint.Node, l stint.Limit, c namedCase, replicate func()) {
	var send []func(person) bool
	for _, node := range nodes {
		send = append(send, c.service(t, node, l))
	}
	o, requests := newOperator(t, nodes[0]), 0
	expect := func(when string, want ...bool) {
		t.Helper()
		for i, allowed := range want {
			requests++
			if send[1+requests%2](c.caller) != allowed {
				t.Fatalf("%s, request %d: allowed is %v", when, i+1, !allowed)
			}
			replicate()
		}
	}
	change := func(operation, limit, name string, more ...any) {
		t.Helper()
		body := map[string]any{"limit": limit, "key": name}
		for pair := range slices.Chunk(more, 2) {
			body[pair[0].(string)] = pair[1]
		}
		var got api.Subject
		o.call("/v1/"+operation, body, &got)
		warnsRightly := got.Warning == ""
		if operation == "ban" && slices.Contains(countedByFallback, c.about) {
			warnsRightly = strings.HasPrefix(got.Warning, "a caller with another key or ID at this address is not banned")
		}
		if got.Unchanged || !warnsRightly {
			t.Errorf("%s of %s: %+v", operation, name, got)
		}
		replicate()
	}

	expect("at first", true, true, true, false)
	var peek api.PeekResponse
	if o.call(api.PeekPath(l.Name, c.name), nil, &peek); peek.OK || peek.Used != 3 || peek.Quota != 3 || peek.Warning != "" {
		t.Errorf("peek: %+v, %+v", peek, peek.Usage)
	}
	var usage api.UsageResponse
	if o.call("/v1/usage", map[string]any{"limit": l.Name, "keys": []string{c.name}}, &usage); usage.Usage[0].Used != 3 {
		t.Errorf("usage: %+v", usage)
	}
	var found api.LookupResponse
	o.call("/v1/lookup?key="+url.QueryEscape(c.name), nil, &found)
	denies := func(s api.KeyState) bool {
		base, _, _ := strings.Cut(s.Limit, "[")
		return base == l.Name && !s.OK && s.Used == 3 && s.RetryAfter > 0
	}
	if !slices.ContainsFunc(found.Keys, denies) {
		t.Errorf("lookup: %+v", found)
	}

	change("reset", l.Name, c.name)
	expect("after reset", true)
	change("ban", l.Name, c.name, "for", 3600)
	expect("after ban", false, false)
	if !send[1](bystander) {
		t.Error("the ban denies another caller")
	}
	change("unban", l.Name, c.name)
	expect("after unban", true, true, false)
	change("override", l.Name, c.name, "rate", "5/day", "for", 3600)
	expect("after override", true, true, false)
	change("reset", l.Name, c.name)
	change("override", l.Name, c.name, "remove", true)
	expect("after removing the override", true, true, true, false)

	send[0](c.caller)
	var top api.TopResponse
	o.call("/v1/top?n=1000", nil, &top)
	i := slices.IndexFunc(top.Top, func(k api.DeniedKey) bool { return k.Limit == l.Name || strings.HasPrefix(k.Limit, l.Name+"[") })
	if i >= 0 {
		shown := top.Top[i]
		change("reset", shown.Limit, shown.Key)
		expect("after reset of "+shown.Key, true)
		change("ban", shown.Limit, shown.Key, "for", 3600)
		expect("after ban of "+shown.Key, false)
	} else {
		t.Errorf("top lacks the caller: %+v", top)
	}

	stored := fmt.Sprint(nodes[2].Bans())
	if o.call("/v1/bans", nil, new(any)); strings.Contains(o.seen.String()+stored, secretToken) {
		t.Errorf("the secret is shown:\n%s%s", &o.seen, stored)
	}
}

func TestOperatorsNameCallers(t *testing.T) {
	testkit.Long(t)
	limit := func(i int, mode stint.Mode) stint.Limit {
		return stint.PerDay(3).WithName(fmt.Sprint("api", i)).WithMode(mode)
	}
	for i, c := range namedCases() {
		for _, mode := range []stint.Mode{stint.Shared, stint.Owner} {
			t.Run(c.about+"/"+mode.String(), func(t *testing.T) {
				testkit.Bubble(t, func(t *testing.T) {
					checkNames(t, stinttest.Cluster(t, 3), limit(i, mode), c, func() { time.Sleep(150 * time.Millisecond) })
				})
			})
		}
	}
	server := redistest.Start(t)
	for i, c := range namedCases() {
		if !slices.Contains([]string{"Or, first", "Join", "plans", "SourceKey", "rules override"}, c.about) {
			continue
		}
		t.Run(c.about+"/strict", func(t *testing.T) {
			t.Parallel()
			nodes := strictCluster(t, server.URL())
			checkNames(t, nodes, limit(i, stint.Strict), c, func() {
				time.Sleep(20 * time.Millisecond)
				testkit.Eventually(t, patience, "the nodes are in sync", func() bool {
					return !slices.ContainsFunc(nodes, func(n *stint.Node) bool { return !nodetest.InSync(n) })
				})
			})
		})
	}
}

func strictCluster(t *testing.T, redis string) (nodes []*stint.Node) {
	network := memnet.New(1)
	for i := range 3 {
		store, err := strict.Open(redis, nil)
		must(err)
		t.Cleanup(func() { store.Close() })
		node, err := stint.Open(stint.Config{
			Bind: ":7946", Join: []string{nodetest.Addr(0)}, Transport: network.Host(nodetest.IP(i)),
			Strict: store, StrictTimeout: patience, SyncInterval: 10 * time.Millisecond,
		})
		must(err)
		t.Cleanup(func() { node.Close(nodetest.Canceled()) })
		must(node.Ready(t.Context()))
		nodes = append(nodes, node)
	}
	return nodes
}
