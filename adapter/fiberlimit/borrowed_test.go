package fiberlimit_test

import (
	"bufio"
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"
	"unsafe"

	"github.com/gofiber/fiber/v3"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/adapter/fiberlimit"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/stinttest"
)

type userKey struct{}

// borrowedKeys give a rule the parameter "user" without a copy.
var borrowedKeys = map[string]func(httplimit.Rule) httplimit.Options{
	"KeyFunc": func(rule httplimit.Rule) httplimit.Options {
		rule.Key = httplimit.KeyFunc(false, func(r *http.Request) (string, bool) { return fiberlimit.Context(r).Params("user"), true })
		return httplimit.Options{Rules: []httplimit.Rule{rule}}
	},
	"Value": func(rule httplimit.Rule) httplimit.Options {
		rule.Key = httplimit.Value(userKey{})
		return httplimit.Options{Rules: []httplimit.Rule{rule}}
	},
	"ValueFunc": func(rule httplimit.Rule) httplimit.Options {
		rule.Key = httplimit.ValueFunc(func(r *http.Request) any { return fiberlimit.Context(r).Params("user") })
		return httplimit.Options{Rules: []httplimit.Rule{rule}}
	},
	"Choose": func(rule httplimit.Rule) httplimit.Options {
		return httplimit.Options{Choose: func(r *http.Request, asks []httplimit.Ask) []httplimit.Ask {
			c := fiberlimit.Context(r)
			return append(asks, httplimit.Ask{Limit: rule.Limit.WithName(c.Params("limit")), Key: c.Params("user"), Outcome: rule.Outcome})
		}}
	},
}

// takerFor hides the node from Choose, as a daemon's client does. A node would replace the borrowed name with its own.
func takerFor(keyName string, node *stint.Node) stint.Taker {
	if keyName == "Choose" {
		return struct{ *stint.Node }{node}
	}
	return node
}

// serveAnn serves one request of ann under the limit api. Once the limiter has returned, it overwrites the parameters,
// as Fiber's next request would, and closes reused.
func serveAnn(t *testing.T, taker stint.Taker, options httplimit.Options, handle func(c fiber.Ctx, reused <-chan struct{}) error) {
	reused := make(chan struct{})
	outer := func(c fiber.Ctx) error {
		user, limit := c.Params("user"), c.Params("limit")
		c.SetContext(context.WithValue(c.Context(), userKey{}, user))
		err := c.Next()
		copy(unsafe.Slice(unsafe.StringData(user), len(user)), "bob")
		copy(unsafe.Slice(unsafe.StringData(limit), len(limit)), "xyz")
		close(reused)
		return err
	}
	app := fiber.New()
	app.Get("/:limit/:user", outer, fiberlimit.Must(taker, options), func(c fiber.Ctx) error { return handle(c, reused) })
	resp, err := app.Test(httptest.NewRequest("GET", "/api/ann", nil), fiber.TestConfig{})
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	io.Copy(io.Discard, resp.Body)
}

func TestRequestOutlivesItsBorrowedKey(t *testing.T) {
	stream := func(c fiber.Ctx, reused <-chan struct{}) error {
		ctx := c.Context()
		return c.SendStreamWriter(func(*bufio.Writer) {
			<-reused
			httplimit.SetCost(ctx, 7)
		})
	}
	fail := func(fiber.Ctx, <-chan struct{}) error { return fiber.ErrUnauthorized } // its status is known only later
	daily, slots := stint.PerDay(100).WithName("api"), stint.Concurrent(9).WithName("api")

	for name, c := range map[string]struct {
		limit   stint.Limit
		outcome *httplimit.Outcome
		handle  func(fiber.Ctx, <-chan struct{}) error
		want    int64 // of ann, who begins with 2, as bob does
	}{
		"slot":                   {slots, nil, stream, 2},
		"cost":                   {daily, httplimit.ReportedCost(), stream, 9},
		"cost without a hold":    {daily, httplimit.ReportedCost().WithoutHold(), stream, 9},
		"failure":                {daily, httplimit.CountStatus(401), fail, 3},
		"failure without a hold": {daily, httplimit.CountStatus(401).WithoutHold(), fail, 3},
		"reset":                  {daily, httplimit.CountStatus(403).ResetOn(401), fail, 0},
	} {
		for keyName, options := range borrowedKeys {
			t.Run(name+"/"+keyName, func(t *testing.T) {
				node := stinttest.Node(t)
				for _, user := range []string{"ann", "bob"} {
					if c.outcome == nil {
						node.Hold(t.Context(), user, c.limit, 2, time.Hour)
					} else {
						node.AllowN(user, c.limit, 2)
					}
				}
				used := func(user string) int64 { return c.limit.Events - node.Peek(user, c.limit).Remaining }

				serveAnn(t, takerFor(keyName, node), options(httplimit.Rule{Limit: c.limit, Outcome: c.outcome}), c.handle)
				if ann, bob, limits := used("ann"), used("bob"), node.Limits(); ann != c.want || bob != 2 || len(limits) != 1 {
					t.Errorf("ann has used %d and bob %d under %v, want %d and 2 under one limit", ann, bob, limits, c.want)
				}
			})
		}
	}
}

func TestVerdictOutlivesItsBorrowedKey(t *testing.T) {
	for name, options := range borrowedKeys {
		o := options(httplimit.Rule{Limit: stint.PerDay(100).WithName("api")})
		o.Verdicts = true
		serveAnn(t, takerFor(name, stinttest.Node(t)), o, func(c fiber.Ctx, reused <-chan struct{}) error {
			ctx := c.Context()
			return c.SendStreamWriter(func(*bufio.Writer) {
				<-reused
				if r := httplimit.From(ctx).Binding(); r.Key != "ann" || r.Limit != "api" || r.Policy.Name != "api" {
					t.Errorf("%s: the stream sees the key %s under %s and %s", name, r.Key, r.Limit, r.Policy.Name)
				}
			})
		})
	}
}
