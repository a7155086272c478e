package httplimit

import (
	"encoding/json"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// refusedBody is the answer to a request under a limit that is used up, at midnight on
// 1 January 2000, which is when a bubble starts.
func refusedBody(t *testing.T, o Options, headers ...string) (*http.Response, string) {
	var resp *http.Response
	var text []byte
	testkit.Bubble(t, func(t *testing.T) {
		o.Rules = []Rule{{Limit: limit(t, "wide", "1000/day calendar=day")}, {Limit: limit(t, "api", "2/min")}}
		h, _ := stand(t, alone(t), o)
		for range 3 {
			resp = get(h, headers...)
		}
		text, _ = io.ReadAll(resp.Body)
	})
	return resp, string(text)
}

// The golden bodies.
func TestBodies(t *testing.T) {
	const sentence = "The limit of 2/min is used up: try again in 30 s."
	links := Options{DocumentationURL: "https://example.com/limits", UpgradeURL: "https://example.com/more"}
	asJSON := links
	asJSON.Body = BodyJSON
	for _, tt := range []struct {
		name        string
		o           Options
		accept      string
		media, body string
	}{
		{"problem", Options{}, "*/*", "application/problem+json",
			`{"type":"https://iana.org/assignments/http-problem-types#quota-exceeded","title":"Too many requests","status":429,` +
				`"detail":"` + sentence + `","violated-policies":["api"],"limit":2,"remaining":0,"retry_after_seconds":30,"reset_at":"2000-01-01T00:01:00Z"}`},
		{"problem with links", links, "", "application/problem+json",
			`{"type":"https://iana.org/assignments/http-problem-types#quota-exceeded","title":"Too many requests","status":429,` +
				`"detail":"` + sentence + `","violated-policies":["api"],"limit":2,"remaining":0,"retry_after_seconds":30,"reset_at":"2000-01-01T00:01:00Z",` +
				`"documentation_url":"https://example.com/limits","upgrade_url":"https://example.com/more"}`},
		{"JSON", asJSON, "application/json", "application/json",
			`{"error":"rate_limit_exceeded","message":"` + sentence + `","limit":2,"window":"1m","retry_after_seconds":30,"reset_at":"2000-01-01T00:01:00Z",` +
				`"documentation_url":"https://example.com/limits","upgrade_url":"https://example.com/more"}`},
		{"text", links, "text/plain", "text/plain; charset=utf-8", sentence + "\nSee https://example.com/limits"},
		{"text, though JSON is configured", asJSON, "application/json;q=0.5, text/plain;q=0.8", "text/plain; charset=utf-8", sentence + "\nSee https://example.com/limits"},
	} {
		resp, body := refusedBody(t, tt.o, "Accept", tt.accept)
		if got := resp.Header.Get("Content-Type"); resp.StatusCode != 429 || got != tt.media || resp.Header.Get("Cache-Control") != "no-store" {
			t.Errorf("%s: status %d, headers %v, want %s", tt.name, resp.StatusCode, resp.Header, tt.media)
		}
		if body != tt.body+"\n" {
			t.Errorf("%s: got\n%swant\n%s", tt.name, body, tt.body)
		}
	}
}

// A refusal that no wait can help names no time to wait.
func TestBodiesOfNever(t *testing.T) {
	for _, body := range []Body{BodyProblem, BodyJSON} {
		h, _ := stand(t, alone(t), Options{Body: body, Rules: []Rule{{Limit: limit(t, "shut", "blocked")}}})
		var got map[string]any
		text, _ := io.ReadAll(get(h).Body)
		if err := json.Unmarshal(text, &got); err != nil || got["retry_after_seconds"] != nil || got["limit"] != 0.0 {
			t.Errorf("%s: %s, %v", body, text, err)
		}
	}
}

func TestAccept(t *testing.T) {
	for accept, want := range map[string]bool{
		"": false, "*/*": false, "text/plain": true, "text/*": true, "TEXT/PLAIN": true, "application/json": false,
		"text/html": false, "text/html, text/*;q=0.9, */*;q=0.8": true, "text/html,application/xhtml+xml,*/*;q=0.8": false,
		"text/plain;q=0.5, application/json": false, "text/plain;q=0.5, application/json;q=0.4": true,
		"text/plain;q=0, */*": false, "application/*;q=0.1, */*;q=0.2": true, "application/problem+json;q=0, application/json;q=0, */*;q=0.1": true,
		"text/plain;q=2": false, "text/plain;q=x": false, "text/plain;q=NaN": false, "text/plain; charset=utf-8; q=1": true,
		",,;;=": false, "text/plain;q": false, strings.Repeat("a/b,", 10_000): false,
	} {
		r := &http.Request{Header: http.Header{}}
		if accept != "" {
			r.Header.Set("Accept", accept)
		}
		if got := prefersText(r.Header["Accept"]); got != want {
			t.Errorf("Accept: %.60s: got %v, want %v", accept, got, want)
		}
	}
}

func TestDurationText(t *testing.T) {
	for d, want := range map[time.Duration]string{
		time.Minute: "1m", 24 * time.Hour: "24h", 90 * time.Second: "1m30s", time.Second: "1s", 90 * time.Minute: "1h30m", 100 * time.Millisecond: "100ms",
	} {
		if got := durationText(d); got != want {
			t.Errorf("%v: got %s, want %s", d, got, want)
		}
	}
}
