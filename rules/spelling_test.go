package rules

import "testing"

func TestOtherReadingsMeetTheRoute(t *testing.T) {
	s := parse(t, "routes: {POST /api/login: 1/day, default: []}")
	for request, want := range map[string]int{
		"post /api/login": 1, "Post /api/x/%2e%2e/login": 1, "get /api/login": 0,
		"POST /api//../login": 1, "POST /api//%2e%2e/login": 1, "POST /api/.///../../login": 1, "POST /api/../login": 0,
	} {
		if v := s.Decide(ask(request, "192.0.2.1:5"), Caller{}); len(v.Asks) != want {
			t.Errorf("%s: got %s, want %d limits", request, summary(v), want)
		}
	}
}
