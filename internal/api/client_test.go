package api

import (
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestClientDo(t *testing.T) {
	const unexpected = "unexpected body"
	for _, tt := range []struct {
		name, method string
		status       int
		body         string
		into         any
		wantErr      string
		reported     bool // the error is an *Error
	}{
		{"allowed", "POST", 200, `{"ok":true,"limit":"api","added_later":1}`, new(Decision), "", false},
		{"denied", "POST", 429, `{"ok":false,"limit":"api"}`, new(HoldResponse), "", false},
		{"daemon error", "POST", 404, `{"error":"unknown limit"}`, new(Decision), "unknown limit", true},
		{"not JSON", "GET", 502, `Bad Gateway`, new(Stats), "status 502", false},
		{"another service", "POST", 200, `{"ok":true}`, new(Decision), unexpected, false},
		{"not acknowledged", "POST", 200, `{}`, new(OKResponse), unexpected, false},
		{"POST throttled by a proxy", "POST", 429, `{"error":"slow down"}`, new(Decision), unexpected, false},
		{"GET throttled by a proxy", "GET", 429, `{}`, new(Stats), unexpected, false},
		{"empty result", "POST", 200, `{"results":[{"status":1}]}`, new(BatchResponse), unexpected, false},
		{"too large", "GET", 200, strings.Repeat(" ", maxResponse+1), new(Stats), "body exceeds", false},
	} {
		t.Run(tt.name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				w.WriteHeader(tt.status)
				io.WriteString(w, tt.body)
			}))
			defer server.Close()
			resp, err := Client{BaseURL: server.URL, HTTP: server.Client()}.Do(t.Context(), tt.method, "/v1/hold", nil, tt.into)
			if tt.wantErr == "" {
				if err != nil || resp.Denied != (tt.status == 429) || string(resp.Body) != tt.body {
					t.Errorf("got denied %t, body %s, error %v", resp.Denied, resp.Body, err)
				}
				return
			}
			if err == nil || !strings.Contains(err.Error(), tt.wantErr) {
				t.Errorf("got error %v, want %q", err, tt.wantErr)
			}
			var reported *Error
			if errors.As(err, &reported) != tt.reported || tt.reported && reported.Status != tt.status {
				t.Errorf("got %#v, want an *Error with the status: %t", err, tt.reported)
			}
		})
	}
}
