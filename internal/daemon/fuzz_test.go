package daemon

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"
	"time"
)

// Whatever is posted, or asked for: an answer in JSON that is no fault of ours, and a count
// that makes sense.
func FuzzRequest(f *testing.F) {
	paths := []string{"/v1/take", "/v1/return", "/v1/reset", "/v1/hold", "/v1/settle", "/v1/release", "/v1/ban", "/v1/unban", "/v1/batch"}
	f.Add(uint8(0), `{"limit":"api","key":"u","n":3}`)
	f.Add(uint8(0), `{"takes":[{"limit":"api","key":"u"},{"limit":"web","key":"","n":9223372036854775807}]}`)
	f.Add(uint8(0), `{"limit":"send","key":"u","n":3,"wait":1e300}`)
	f.Add(uint8(1), `{"limit":"log","key":"u","n":-1}`)
	f.Add(uint8(2), `{"limit":"day","key":"\u0000"}`)
	f.Add(uint8(3), `{"limit":"web","key":"u","n":2,"ttl":0.0000000001}`)
	f.Add(uint8(4), `{"hold":"0000000000000001.0000000000000001.api","n":1}`)
	f.Add(uint8(5), `{"hold":""}`)
	f.Add(uint8(6), `{"limit":"api","key":"u","for":1e18}`)
	f.Add(uint8(7), `[]`)
	f.Add(uint8(8), `{"takes":[{"limit":"api","key":"u"},{"limit":"nix","key":"","n":-1}]}`)
	f.Add(uint8(9), `limit=api&key=%00`)
	f.Fuzz(func(t *testing.T, which uint8, text string) {
		_, h := alone(t)
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond) // of a client that does not wait
		defer cancel()
		var req *http.Request
		if i := int(which) % (len(paths) + 1); i < len(paths) {
			req = httptest.NewRequestWithContext(ctx, "POST", paths[i], strings.NewReader(text))
		} else {
			req = httptest.NewRequestWithContext(ctx, "GET", "/v1/peek", nil)
			req.URL.RawQuery = text
		}
		w := httptest.NewRecorder()
		h.ServeHTTP(w, req)
		var body map[string]any
		if err := json.Unmarshal(w.Body.Bytes(), &body); err != nil || w.Code == http.StatusInternalServerError {
			t.Errorf("%s %q: %d %s %v", req.URL.Path, text, w.Code, w.Body, err)
		}
		w = httptest.NewRecorder()
		h.ServeHTTP(w, httptest.NewRequest("GET", "/v1/peek?"+url.Values{"limit": {"web"}, "key": {"u"}}.Encode(), nil))
		var left struct{ Remaining int64 }
		if err := json.Unmarshal(w.Body.Bytes(), &left); err != nil || left.Remaining < 0 || left.Remaining > 5 {
			t.Errorf("after %q: %s, %v", text, w.Body, err)
		}
	})
}

// Whatever a client has a proxy say of it: an answer that lets pass or refuses.
func FuzzAuth(f *testing.F) {
	f.Add("POST", "/api/search?q=1", "a.example", "203.0.113.1")
	f.Add("get", "//%zz/../?", "[::1]:80", "203.0.113.1, unknown")
	f.Add("", "http://[", "", "")
	f.Add("CONNECT", "a:b", "\x00", "::ffff:1.2.3.4%eth0")
	f.Add("OPTIONS", "*", "é", ",")
	f.Fuzz(func(t *testing.T, method, uri, host, client string) {
		h, _ := ruled(t, authRules)
		for _, path := range []string{"/v1/auth/401", "/v1/auth/original"} {
			r := httptest.NewRequest("GET", path, nil)
			r.RemoteAddr = "192.0.2.1:5"
			for _, kind := range []string{"X-Forwarded-", "X-Original-"} {
				r.Header[kind+"Method"], r.Header[kind+"Uri"], r.Header[kind+"Host"] = []string{method}, []string{uri}, []string{host}
			}
			r.Header["X-Forwarded-For"] = []string{client}
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			switch given := method != "" && uri != ""; {
			case w.Code == http.StatusOK, w.Code == http.StatusForbidden: // 198.51.100.9 is blocked
			case w.Code != http.StatusBadRequest || given:
				t.Errorf("%s: %d %s", path, w.Code, w.Body)
			}
		}
	})
}
