package envoy

import (
	"bytes"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protowire"
)

func TestOversizedRequestsAreNotDecoded(t *testing.T) {
	entries := protowire.AppendBytes([]byte{0x12}, bytes.Repeat([]byte{0x0a, 0}, 500_000))
	for _, data := range [][]byte{bytes.Repeat([]byte{0x12, 0}, 520_000), entries} {
		req, err := decodeRequest(data, &reservation{total: new(atomic.Int64)})
		if status.Code(err) != codes.ResourceExhausted || len(req.Descriptors) > 0 {
			t.Errorf("got %v after decoding %d descriptors", err, len(req.Descriptors))
		}
	}
	w := httptest.NewRecorder()
	new(Service).ServeHTTP(w, httptest.NewRequest("POST", "/json", strings.NewReader(`{"descriptors":[`+strings.Repeat("{},", 340_000)+"{}]}")))
	if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), "too many objects") {
		t.Errorf("got %d %s", w.Code, w.Body)
	}
}

func TestLargeRequestsShareABudget(t *testing.T) {
	s := &Service{opts: Options{Logger: slog.New(slog.DiscardHandler)}}
	post := func(domain string) int {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest("POST", "/json", strings.NewReader(`{"domain":"`+domain+`"}`)))
		return w.Code
	}
	large := `\"` + strings.Repeat("{", 100_000)
	others := reservation{total: &s.reserved}
	if err := others.grow(maxReservedBytes); err != nil {
		t.Fatal(err)
	}
	if _, err := decodeRequest(bytes.Repeat([]byte{0x12, 0}, 1000), &reservation{total: &s.reserved}); status.Code(err) != codes.Unavailable {
		t.Errorf("gRPC: got %v, want Unavailable", err)
	}
	// Without descriptors, a request that is decoded gets 400.
	if small, large := post("d"), post(large); small != http.StatusBadRequest || large != http.StatusServiceUnavailable {
		t.Errorf("got %d and %d, want 400 and 503", small, large)
	}
	others.release()
	if code := post(large); code != http.StatusBadRequest || s.reserved.Load() != 0 {
		t.Errorf("got %d with %d bytes still reserved, want 400 and 0", code, s.reserved.Load())
	}
}
