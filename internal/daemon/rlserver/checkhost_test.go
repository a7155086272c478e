package rlserver

import (
	"log/slog"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestDNSRebinding(t *testing.T) {
	s := &Server{settings: &Settings{AllowedHosts: []string{"a.example"}}, log: slog.New(slog.DiscardHandler)}
	s.addHTTPServer(plainText(func() string { return "" }))
	h := s.http[0].Handler
	for url, want := range map[string]int{"a.example/json": 200, "b.example/json": 403, "b.example/healthcheck": 200} {
		w, r := httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "http://"+url, nil)
		r.Header.Set("Origin", "http://"+r.Host)
		if h.ServeHTTP(w, r); w.Code != want {
			t.Errorf("%s: status %d, want %d", url, w.Code, want)
		}
	}
}
