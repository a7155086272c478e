package httplimit

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"unicode"
	"unicode/utf8"

	"pgregory.net/rapid"
)

type userKey struct{}

func TestKeys(t *testing.T) {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /items/{id}", func(http.ResponseWriter, *http.Request) {})
	r := httptest.NewRequest("GET", "/items/7", nil)
	r.Header.Set("X-Key", "abc")
	r.SetBasicAuth("ann", "pw")
	routed := r.Clone(r.Context())
	routed.Pattern = "/elsewhere"
	with := func(v any) *http.Request { return r.WithContext(context.WithValue(r.Context(), userKey{}, v)) }
	bare := httptest.NewRequest("GET", "/", nil)
	for _, tt := range []struct {
		name   string
		k      Key
		r      *http.Request
		want   string
		found  bool
		secret bool
	}{
		{"zero", Key{}, r, "192.0.2.1", true, false},
		{"header", Header("x-key"), r, "abc", true, true},
		{"no header", Header("x-key"), bare, "", false, true},
		{"the host, which is none of the headers", Header("host"), r, "example.com", true, true},
		{"user", BasicUser(), r, "ann", true, false},
		{"no user", BasicUser(), bare, "", false, false},
		{"value, a string", Value(userKey{}), with("bob"), "bob", true, false},
		{"value, a Stringer", Value(userKey{}), with(netip.MustParseAddr("::1")), "::1", true, false},
		{"value, a number", Value(userKey{}), with(42), "42", true, false},
		{"value, a nil pointer", Value(userKey{}), with((*account)(nil)), "", false, false},
		{"value, a nil Stringer", Value(userKey{}), with((*netip.Addr)(nil)), "", false, false},
		{"value, a nil map", Value(userKey{}), with(map[string]any(nil)), "", false, false},
		{"no value", Value(userKey{}), r, "", false, false},
		{"pattern of a mux", Pattern(mux), r, "GET /items/{id}", true, false},
		{"pattern of the request", Pattern(nil), routed, "/elsewhere", true, false},
		{"no pattern", Pattern(mux), bare, "", false, false},
		{"joined", Join(BasicUser(), Pattern(mux)), r, "3:ann15:GET /items/{id}", true, false},
		{"joined with a secret", Join(BasicUser(), Header("X-Key")), r, "3:ann3:abc", true, true},
		{"joined, nothing there", Join(BasicUser(), Header("X-Key")), bare, "0:0:", false, true},
		{"or, the first", Header("X-Key").Or(Key{}), r, "1:abc", true, true},
		{"or, the second", Header("X-Key").Or(Key{}), bare, "2:192.0.2.1", true, true},
	} {
		got, found := tt.k.in(tt.r)
		if got != tt.want || found != tt.found || tt.k.secret != tt.secret {
			t.Errorf("%s: got %q, %v, secret %v, want %q, %v, %v", tt.name, got, found, tt.k.secret, tt.want, tt.found, tt.secret)
		}
	}
}

// No two lists of parts make the same key, whatever is in them.
func TestJoinIsUnambiguous(t *testing.T) {
	part := func(s string) Key {
		return KeyFunc(false, func(*http.Request) (string, bool) { return s, true })
	}
	join := func(parts []string) string {
		keys := make([]Key, len(parts))
		for i, p := range parts {
			keys[i] = part(p)
		}
		k := Join(keys...)
		joined, _ := k.in(nil)
		return joined
	}
	if join([]string{"a", "b:c"}) == join([]string{"a:b", "c"}) || join([]string{"1:a", ""}) == join([]string{"", "1:a"}) {
		t.Error("two lists, one key")
	}
	seen := map[string]string{}
	rapid.Check(t, func(t *rapid.T) {
		parts := rapid.SliceOfN(rapid.StringOf(rapid.SampledFrom([]rune("01:a"))), 1, 4).Draw(t, "parts")
		key, text := join(parts), fmt.Sprintf("%q", parts)
		if before, ok := seen[key]; ok && before != text {
			t.Fatalf("%s and %s are both %q", before, text, key)
		}
		seen[key] = text
	})
}

// Keys of any length and content work, and cannot corrupt the log.
func TestOddKeys(t *testing.T) {
	h, s := stand(t, alone(t), Options{Verdicts: true, Rules: []Rule{{
		Limit: limit(t, "api", "2/min"),
		Key:   Value(userKey{}),
	}}})
	long := strings.Repeat("x", 10_000)
	for _, key := range []string{"", long + "a", long + "b", "a\r\nb", "{}", "{a}", "\xff\x00", "a\nlevel=ERROR"} {
		s.n = 0
		for range 3 {
			r := httptest.NewRequest("GET", "/", nil)
			h.ServeHTTP(httptest.NewRecorder(), r.WithContext(context.WithValue(r.Context(), userKey{}, key)))
		}
		if s.n != 2 {
			t.Errorf("key %.20q: %d came through, want 2", key, s.n)
		}
		if got := s.last.Binding().KeyText(); len(got) > 64 || len(key) <= 64 && got != key {
			t.Errorf("key %.20q is %q in the log", key, got)
		}
		var log strings.Builder
		slog.New(slog.NewTextHandler(&log, nil)).Info("request", "verdict", s.last)
		line := strings.TrimSuffix(log.String(), "\n")
		if strings.ContainsFunc(line, unicode.IsControl) || !utf8.ValidString(line) || len(line) > 300 {
			t.Errorf("key %.20q: the log has %.400q, want one short line of printable text", key, line)
		}
		_, logged, found := strings.Cut(line, " verdict.key=")
		logged, _, _ = strings.Cut(logged, " verdict.n=")
		if unquoted, err := strconv.Unquote(logged); err == nil {
			logged = unquoted
		}
		if want := s.last.Binding().KeyText(); !found || logged != want {
			t.Errorf("key %.20q: the log has %.400q, want the key %q", key, line, want)
		}
	}
}
