package grpclimit

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"google.golang.org/grpc/codes"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/httplimit"
)

func TestSometimesMissingMetadataIsReported(t *testing.T) {
	node, options := open(t), rules(Rule{Limit: stint.PerHour(1), Key: Metadata("user")})
	options.Logger = slog.New(slog.DiscardHandler)
	c := serve(t, node, options)
	c.call(allowed, "", "user", "ann")
	c.call(allowed, "")
	for i := range 10 {
		c.call(denied, "", "x-forwarded-for", fmt.Sprint("192.0.2.", i))
	}
	if got := node.Problems(); len(got) != 1 || !strings.Contains(got[0].Cause, "missing from some requests") {
		t.Errorf("got %+v", got)
	}
}

func TestMistakes(t *testing.T) {
	for want, key := range map[string]Key{"counts a proxy": Peer(), "always empty": Metadata("absent")} {
		node, options := open(t), rules(Rule{Limit: stint.PerHour(1), Key: key})
		options.Logger = slog.New(slog.DiscardHandler)
		c := serve(t, node, options)
		for i, code := range []codes.Code{allowed, denied} {
			c.call(code, "", "x-forwarded-for", fmt.Sprint("192.0.2.", i))
		}
		if got := node.Problems(); len(got) != 1 || !strings.Contains(got[0].Cause, want) {
			t.Errorf("got %+v, want %q", got, want)
		}
	}
}

func TestOutcomeOfAnotherProtocol(t *testing.T) {
	failures := CountCodes(codes.Unauthenticated)
	for name, c := range map[string]struct {
		outcome            *Outcome
		overGRPC, overHTTP bool // whether it is a mistake
	}{
		"codes":             {failures.ResetOn(int(codes.OK)), false, true},
		"statuses":          {httplimit.CountStatus(401), true, false},
		"a status to reset": {failures.ResetOn(200), true, true},
		"both":              {httplimit.CountStatus(401, int(codes.Unauthenticated)), false, false},
		"a function":        {httplimit.CountIf(func(int) bool { return false }), false, false},
	} {
		check := func(node *stint.Node, want bool) {
			t.Helper()
			if got := node.Problems(); (len(got) > 0) != want || want && !strings.Contains(got[0].Cause, "never match") {
				t.Errorf("%s: got %+v, want a mistake: %v", name, got, want)
			}
		}
		limit, quiet := stint.PerHour(5), slog.New(slog.DiscardHandler)
		node := open(t)
		serve(t, node, Options{Rules: []Rule{{Limit: limit, Outcome: c.outcome}}, Logger: quiet}).call(allowed, "")
		check(node, c.overGRPC)

		node = open(t)
		middleware, err := httplimit.New(node, httplimit.Options{Rules: []httplimit.Rule{{Limit: limit, Outcome: c.outcome}}, Logger: quiet})
		if err != nil {
			t.Fatal(err)
		}
		middleware(http.NotFoundHandler()).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
		check(node, c.overHTTP)
	}
}

func TestOpenStreamIsNoFailure(t *testing.T) {
	c := serve(t, open(t), rules(Rule{Limit: stint.PerHour(1), Outcome: CountCodes(codes.Unauthenticated)}))
	c.stream(t.Context(), allowed)
	c.stream(t.Context(), allowed)
	c.call(codes.Unauthenticated, "fail")
	c.call(denied, "")
}
