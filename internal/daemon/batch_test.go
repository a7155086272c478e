package daemon

import (
	"strings"
	"testing"
)

// Takes of a batch have nothing to do with each other: what is refused, or makes no sense,
// leaves the others alone.
func TestBatch(t *testing.T) {
	_, h := alone(t)
	resp, body := call(t, h, "POST", "/v1/batch", `{"takes":[
		{"limit":"web","key":"u","n":4}, {"limit":"web","key":"u","n":2}, {"limit":"nix","key":"u"},
		{"limit":"web","key":"u"}, {"limit":"web"}, {"limit":"web","key":"u","n":-1}, {"limit":"api","key":"u","n":0}]}`)
	results, _ := body["results"].([]any)
	if resp.StatusCode != 200 || len(results) != 7 {
		t.Fatalf("status %d, %v", resp.StatusCode, body)
	}
	for i, want := range []struct {
		ok        any
		remaining any
		status    any
		fault     string
	}{
		{true, 1.0, nil, ""}, {false, 1.0, nil, ""}, {nil, nil, 404.0, `limit "nix"`}, {true, 0.0, nil, ""},
		{nil, nil, 400.0, "key is missing"}, {nil, nil, 400.0, "n is -1"}, {true, 100.0, nil, ""},
	} {
		got := results[i].(map[string]any)
		fault, _ := got["error"].(string)
		if got["ok"] != want.ok || got["remaining"] != want.remaining || got["status"] != want.status || !strings.Contains(fault, want.fault) {
			t.Errorf("take %d: got %v, want %+v", i, got, want)
		}
	}
}

func TestBatchFaults(t *testing.T) {
	_, h := alone(t)
	many := `{"takes":[` + strings.Repeat(`{"limit":"web","key":"u"},`, 1000) + `{"limit":"web","key":"u"}]}`
	for _, tt := range []struct {
		body   string
		status int
		say    string
	}{
		{`{"takes":[]}`, 400, "empty"}, {`{}`, 400, "empty"}, {many, 400, "more than 1000"}, {`{"takes":[{"x":1}]}`, 400, "x"},
		{`{"limit":"web"}`, 400, "limit"}, {`[`, 400, "expected"}, {strings.Repeat(" ", 1<<20) + "{}", 413, "split the request"},
	} {
		resp, body := call(t, h, "POST", "/v1/batch", tt.body)
		if text, _ := body["error"].(string); resp.StatusCode != tt.status || !strings.Contains(text, tt.say) {
			t.Errorf("%.40s: status %d, %v, want %d and %q", tt.body, resp.StatusCode, body, tt.status, tt.say)
		}
	}
	if resp, _ := call(t, h, "GET", "/v1/batch", ""); resp.StatusCode != 405 {
		t.Errorf("GET: %d", resp.StatusCode)
	}
}
