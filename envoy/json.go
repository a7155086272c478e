package envoy

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"unicode/utf8"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/stint-go/stint/internal/text/escape"
)

// ServeHTTP is [Service.ShouldRateLimit] in proto3 JSON, for any method and path. It responds with
// 200 or 429 for a decision, 400 for an invalid request, 413 for a body above [MaxRequestBytes],
// and 503 if it cannot decide or other large requests use 32 MiB. It reads bytes that are not UTF-8 as Latin-1.
func (s *Service) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	memory := reservation{total: &s.reserved}
	defer memory.release()

	body, err := io.ReadAll(&meteredJSON{body: http.MaxBytesReader(w, r.Body, MaxRequestBytes), memory: &memory})
	if err == nil && !utf8.Valid(body) {
		if err = memory.grow(3 * len(body)); err == nil { // as in decodeRequest
			body = appendUTF8(make([]byte, 0, 2*len(body)), body)
		}
	}
	if errors.Is(err, errBusy) {
		s.reportFailure(err)
		http.Error(w, status.Convert(err).Message(), http.StatusServiceUnavailable)
		return
	}
	if errors.As(err, new(*http.MaxBytesError)) {
		http.Error(w, fmt.Sprintf("the request is too large: send at most %d bytes", MaxRequestBytes), http.StatusRequestEntityTooLarge)
		return
	}

	req := new(rlsv3.RateLimitRequest)
	if err == nil {
		err = unmarshalJSON(body, req)
	}
	if err != nil {
		http.Error(w, "invalid request: "+escape.Line(truncate(err.Error())), http.StatusBadRequest)
		return
	}

	res, err := s.ShouldRateLimit(r.Context(), req)
	if err != nil {
		code := http.StatusServiceUnavailable
		switch status.Code(err) {
		case codes.Unknown, codes.InvalidArgument, codes.ResourceExhausted:
			code = http.StatusBadRequest
		}
		http.Error(w, status.Convert(err).Message(), code)
		return
	}

	if body, err = marshalJSON(res, modeOf(req)); err != nil {
		http.Error(w, "encoding the response: "+err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.Header().Set("X-Content-Type-Options", "nosniff")
	if res.OverallCode == rlsv3.RateLimitResponse_OVER_LIMIT {
		w.WriteHeader(http.StatusTooManyRequests)
	}
	w.Write(body)
}

// maxJSONObjects is the number of objects in the largest request: each descriptor has entries and a limit.
const maxJSONObjects = 1 + maxDescriptors*(maxEntries+2)

// meteredJSON reserves memory for JSON text and its objects as they arrive.
type meteredJSON struct {
	body              io.Reader
	memory            *reservation
	objects           int
	inString, escaped bool
}

func (m *meteredJSON) Read(p []byte) (int, error) {
	n, err := m.body.Read(p)
	before := m.objects
	for _, c := range p[:n] {
		switch {
		case m.escaped:
			m.escaped = false
		case c == '"':
			m.inString = !m.inString
		case m.inString:
			m.escaped = c == '\\'
		case c == '{':
			m.objects++
		}
	}
	if m.objects > maxJSONObjects {
		return n, fmt.Errorf("too many objects: send at most %d descriptors with %d entries each", maxDescriptors, maxEntries)
	}
	// The text is held in ReadAll's chunks, its result and the decoded strings.
	if err := m.memory.grow(3*n + bytesPerMessage*(m.objects-before)); err != nil {
		return n, err
	}
	return n, err
}
