package httplimit

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// A visit is a request with the ID that authentication stored, and headers in pairs.
type visit struct {
	id      any
	client  int
	headers []string
}

func (v visit) request() *http.Request {
	r := httptest.NewRequestWithContext(context.WithValue(context.Background(), userKey{}, v.id), "GET", "/x", nil)
	r.RemoteAddr = fmt.Sprintf("198.18.%d.%d:1", v.client/250, v.client%250+1)
	for i := 0; i < len(v.headers); i += 2 {
		r.Header.Set(v.headers[i], v.headers[i+1])
	}
	return r
}

func TestOrFallsBackOnAnEmptyValue(t *testing.T) {
	type name string
	user, shop := Value(userKey{}), Header("X-Shop")
	const fallback = "2:198.18.0.1"
	for label, c := range map[string]struct {
		key  Key
		from visit
		want string
	}{
		"string":       {user.Or(Key{}), visit{id: ""}, fallback},
		"named string": {user.Or(Key{}), visit{id: name("")}, fallback},
		"header":       {shop.Or(Key{}), visit{headers: []string{"X-Shop", ""}}, fallback},
		"folded":       {user.Folded().Or(Key{}), visit{id: " "}, fallback},
		"hashed":       {user.Folded().Hashed().Or(Key{}), visit{id: " "}, fallback},
		"joined":       {Join(user.Hashed(), shop).Hashed().Or(Key{}), visit{id: ""}, fallback},
		"chained":      {shop.Or(user).Or(Key{}), visit{id: ""}, fallback},

		"zero":           {user.Or(Key{}), visit{id: 0}, "1:0"},
		"one part":       {Join(shop, user.Hashed()).Or(Key{}), visit{id: "", headers: []string{"X-Shop", "a"}}, "1:" + Join(shop, user.Hashed()).For("a", "")},
		"after an empty": {user.Hashed().Or(shop).Or(Key{}), visit{id: "", headers: []string{"X-Shop", "a"}}, "1:2:a"},
		"without Or":     {user.Hashed(), visit{id: ""}, user.Hashed().For("")},
	} {
		if got, _ := c.key.in(c.from.request()); got != c.want {
			t.Errorf("%s: got %q, want %q", label, got, c.want)
		}
	}
}

func TestKeyChecksDoNotAllocate(t *testing.T) {
	check := &keyCheck{}
	src := &httpSource{r: visit{headers: []string{"Authorization", "Bearer a", forwardedFor, "203.0.113.9, 10.0.0.1"}}.request()}
	if n := testing.AllocsPerRun(100, func() { check.observeAnonymous(src); check.observeZero(src, "0") }); n > 0 {
		t.Errorf("got %v allocations, want none", n)
	}
}

type uuid [16]byte

func (u uuid) String() string { return fmt.Sprintf("%x", u[:]) }

func TestSharedBudgetsAreReported(t *testing.T) {
	testkit.Long(t)
	const zero, unfound = "zero ID", "carry credentials"
	user := Value(userKey{})
	guide := user.Or(Key{})
	everyone := func(id any) func(int) visit { return func(i int) visit { return visit{id: id, client: i} } }
	bearer := func(i int) []string { return []string{"Authorization", fmt.Sprint("Bearer ", i)} }
	office := func(i int) visit { return visit{headers: bearer(i % 50)} }
	proxied := func(edge, client int) visit {
		return visit{0, edge, []string{forwardedFor, fmt.Sprint("203.0.113.", client)}}
	}
	for name, c := range map[string]struct {
		key     Key
		traffic func(i int) visit
		want    string
	}{
		"0":             {guide, everyone(0), zero},
		"0 as text":     {user.Hashed(), everyone("0"), zero},
		"nil UUID":      {guide, everyone(uuid{}), zero},
		"zero struct":   {guide, everyone(&struct{ ID int }{}), zero},
		"0 with a shop": {Join(user, Header("Host")), everyone(0), zero},
		"0 among users": {guide, func(i int) visit { return visit{id: i % 3, client: i} }, zero},
		"0 after a probe": {Join(user, Header("X-Shop")), func(i int) visit {
			if i%601 == 0 { // the first request of each period
				return visit{id: 0, headers: []string{"X-Shop", "probe"}}
			}
			return visit{id: 0, client: i, headers: []string{"X-Shop", "a"}}
		}, zero},
		"0 behind a proxy": {user, func(i int) visit { return proxied(0, i%250) }, zero},

		"before authentication": {guide, office, unfound},
		"and hashed":            {Join(user.Hashed().Or(Key{}), Header("Host")), office, unfound},
		"with few users": {guide, func(i int) visit {
			if i%5 == 0 {
				return visit{id: "", client: i, headers: bearer(i / 5 % 20)}
			}
			return visit{id: "", client: i}
		}, unfound},

		"user 0 on four devices": {guide, func(i int) visit { return visit{id: 0, client: i % 4} }, ""},
		"user 0 behind a CDN":    {user, func(i int) visit { return proxied(i, i%4) }, ""},
		"0 with the address":     {Join(user, Key{}), everyone(0), ""},
		"a flag":                 {user, everyone(false), ""},
		"an enumeration":         {user, everyone(time.Sunday), ""},
		"only visitors":          {guide, everyone(""), ""},
		"only visitors, hashed":  {Join(user.Hashed(), Header("X-Shop")).Or(Key{}), everyone(""), ""},
		"visitors with cookies": {guide, func(i int) visit {
			return visit{client: i, headers: []string{"Cookie", fmt.Sprint("session=", i%50)}}
		}, ""},
		"expired sessions":   {guide, func(i int) visit { return visit{client: i % 5, headers: bearer(i % 5)} }, ""},
		"a password guesser": {guide, func(i int) visit { return visit{headers: bearer(i)} }, ""},
		"one real user": {guide, func(i int) visit {
			if i == 60 {
				return visit{id: "ann"}
			}
			return office(i)
		}, ""},
		"an optional header": {Header("X-Shop").Or(Key{}), office, ""},
		"API keys alone":     {user.Or(Header("Authorization").Hashed()), office, ""},
		"a second source": {Value("other").Or(user), func(i int) visit {
			return visit{id: fmt.Sprint("user", i%50), headers: bearer(i % 50)}
		}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				node, log := alone(t), new(strings.Builder)
				logger := slog.New(slog.NewTextHandler(log, nil))
				h, _ := stand(t, node, Options{Logger: logger, Rules: []Rule{{Limit: limit(t, "api", "100/h"), Key: c.key}}})
				for i := range 1500 { // 25 minutes
					h.ServeHTTP(httptest.NewRecorder(), c.traffic(i).request())
					time.Sleep(time.Second)
				}
				got := node.Problems()
				listed := len(got) == 1 && strings.Contains(got[0].Cause, c.want)
				if c.want == "" && log.Len() > 0 || c.want != "" && !listed {
					t.Errorf("got %+v and the log %q, want %q", got, log, c.want)
				}
			})
		})
	}
}
