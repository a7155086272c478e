package httplimit

import (
	"encoding/json"
	"net/http/httptest"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
)

// problem is application/problem+json (RFC 9457).
type problem struct {
	Type          string   `json:"type"`
	Title         string   `json:"title"`
	Status        int      `json:"status"`
	Detail        string   `json:"detail,omitempty"`
	Violated      []string `json:"violated-policies,omitempty"`
	Limit         *int64   `json:"limit,omitempty"`
	Remaining     *int64   `json:"remaining,omitempty"`
	RetryAfter    *int64   `json:"retry_after_seconds,omitempty"`
	ResetAt       string   `json:"reset_at,omitempty"`
	Documentation string   `json:"documentation_url,omitempty"`
	Upgrade       string   `json:"upgrade_url,omitempty"`
	Banned        bool     `json:"banned,omitempty"`
}

// plainBody is application/json. RetryAfter is null if the request can never be allowed.
type plainBody struct {
	Error         string `json:"error"`
	Message       string `json:"message"`
	Limit         int64  `json:"limit"`
	Window        string `json:"window,omitempty"` // a duration, such as 1m
	RetryAfter    *int64 `json:"retry_after_seconds"`
	ResetAt       string `json:"reset_at,omitempty"`
	Documentation string `json:"documentation_url,omitempty"`
	Upgrade       string `json:"upgrade_url,omitempty"`
	Banned        bool   `json:"banned,omitempty"`
}

func TestBodiesMatchEncodingJSON(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		r := testkit.Rand(t)
		coin := func() bool { return r.IntN(2) == 0 }
		text := func(least int) (s string) {
			for range least + r.IntN(4) {
				pieces := []string{"plain text", string(rune(r.IntN(128))), string([]byte{byte(r.IntN(256))}), "é", "\u2028", "\ufffd", "😀"}
				s += pieces[r.IntN(len(pieces))]
			}
			return s
		}
		check := func(got []byte, body any) {
			t.Helper()
			if want, err := json.Marshal(body); err != nil || string(got) != string(want)+"\n" {
				t.Fatalf("got  %swant %s, %v", got, want, err)
			}
		}
		for range testkit.Size(2000, 50_000, 1_000_000) {
			ruling := Ruling{Policy: stint.Concurrent(r.Int64N(100)), decided: true}
			ruling.Banned, ruling.Remaining, ruling.RetryAfter, ruling.ResetAfter = coin(), r.Int64N(3), stint.Never, time.Hour
			p := problem{
				Type: "https://iana.org/assignments/http-problem-types#quota-exceeded", Title: "Too many requests", Status: 429,
				Detail: text(1), Limit: &ruling.Policy.Events, Remaining: &ruling.Remaining, Documentation: text(0), Upgrade: text(0), Banned: ruling.Banned,
			}
			var window string
			if coin() {
				ruling.Policy, window, p.ResetAt = stint.PerMinute(r.Int64()), "1m", "2000-01-01T01:00:00Z"
			}
			if coin() {
				p.RetryAfter = new(1 + r.Int64N(1000))
				ruling.RetryAfter = time.Duration(*p.RetryAfter) * time.Second
			}
			var v Verdict
			for range 1 + r.IntN(5) {
				ruling.Policy.Name = text(1)
				if coin() {
					ruling.rule = &rule{policy: newPolicyItem(ruling.Policy)}
				}
				quoted := appendName(nil, ruling.Policy.Name)
				v.Rulings, p.Violated = append(v.Rulings, ruling), append(p.Violated, string(quoted[1:len(quoted)-1]))
			}
			m := &limiter{Options: Options{DocumentationURL: p.Documentation, UpgradeURL: p.Upgrade}}
			unavailable := func() []byte {
				w := httptest.NewRecorder()
				m.unavailable(w, false, 7, p.Detail)
				return w.Body.Bytes()
			}
			check(m.denialJSON(nil, &v, p.Detail), p)
			check(unavailable(), problem{Type: "about:blank", Title: "Service Unavailable", Status: 503, Detail: p.Detail, RetryAfter: new(int64(7))})
			m.Body = BodyJSON
			check(m.denialJSON(nil, &v, p.Detail), plainBody{"rate_limit_exceeded", p.Detail, *p.Limit, window, p.RetryAfter, p.ResetAt, p.Documentation, p.Upgrade, p.Banned})
			check(unavailable(), map[string]any{"error": "rate_limiter_unavailable", "message": p.Detail, "retry_after_seconds": 7})
		}
	})
}
