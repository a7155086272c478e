package envoy

import (
	"sync/atomic"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Decoding turns two bytes into a hundred, so a request is measured first.
const (
	bytesPerMessage   = 256      // allowance for a decoded descriptor or entry and its result
	smallRequestBytes = 16 << 10 // a request that needs no more is never turned away
	maxReservedBytes  = 32 << 20 // for all other requests together
)

var (
	errBusy               = status.Error(codes.Unavailable, "too many large requests at once: try again, or send smaller ones")
	errTooManyDescriptors = status.Errorf(codes.ResourceExhausted, "the request has too many descriptors: send at most %d", maxDescriptors)
)

func tooManyEntries(descriptor, n int) error {
	return status.Errorf(codes.ResourceExhausted, "descriptor %d has %d entries: send at most %d", descriptor, n, maxEntries)
}

// A reservation is one request's share of the memory for large requests.
type reservation struct {
	total      *atomic.Int64 // of the Service
	need, held int64
}

// grow adds n bytes to the reservation, or returns errBusy.
func (r *reservation) grow(n int) error {
	if r.need += int64(n); r.need <= smallRequestBytes {
		return nil
	}
	more := r.need - r.held
	if r.total.Add(more) > maxReservedBytes {
		r.total.Add(-more)
		return errBusy
	}
	r.held = r.need
	return nil
}

func (r *reservation) release() {
	if r.held > 0 {
		r.total.Add(-r.held)
	}
}
