package daemon

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"reflect"
	"strings"

	"github.com/stint-go/stint"
)

// keyRequest is a request that concerns one key.
type keyRequest interface {
	LimitName() string
	Validate() error
}

// read decodes the body of a request about one key, and finds its limit: see find.
func (d *Daemon) read(w http.ResponseWriter, r *http.Request, into keyRequest) (l stint.Limit, ok bool) {
	if status, err := decode(w, r, into); err != nil {
		fail(w, status, "%v", err)
		return l, false
	}
	return d.find(w, into)
}

// find is the limit of a request that is in order. If it returns false, it has answered
// what is wrong.
func (d *Daemon) find(w http.ResponseWriter, req keyRequest) (l stint.Limit, ok bool) {
	if err := req.Validate(); err != nil {
		fail(w, http.StatusBadRequest, "%v", err)
		return l, false
	}
	if l, ok = d.node.Limit(req.LimitName()); !ok {
		fail(w, http.StatusNotFound, "%v", unknown(req.LimitName()))
	}
	return l, ok
}

// decode reads a JSON body. An unknown field is an error, because it is probably a typo.
func decode(w http.ResponseWriter, r *http.Request, into any) (status int, err error) {
	in := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody))
	in.DisallowUnknownFields()
	err = in.Decode(into)
	if err == nil {
		if _, err = in.Token(); err == io.EOF {
			return 0, nil
		} else if err == nil {
			err = errors.New("extra data follows the JSON object")
		}
	}
	if errors.Is(err, http.ErrServerClosed) {
		return http.StatusServiceUnavailable, errors.New("shutting down: retry on another node")
	}
	if tooLong := (*http.MaxBytesError)(nil); errors.As(err, &tooLong) {
		return http.StatusRequestEntityTooLarge, fmt.Errorf("request body exceeds %d bytes: split the request", maxBody)
	}
	if odd := (*json.UnmarshalTypeError)(nil); errors.As(err, &odd) {
		return http.StatusBadRequest, mistyped(odd)
	}
	if err == io.EOF {
		return http.StatusBadRequest, errors.New("request body is empty: send a JSON object")
	}
	return http.StatusBadRequest, fmt.Errorf("invalid request body: %w", err)
}

// mistyped says in the words of JSON what package json says in those of Go.
func mistyped(odd *json.UnmarshalTypeError) error {
	field := odd.Field[strings.LastIndexByte(odd.Field, '.')+1:]
	if field == "" {
		field = "request body"
	}
	want := "an object"
	switch odd.Type.Kind() {
	case reflect.String:
		want = "a string"
	case reflect.Int64:
		want = "an integer"
	case reflect.Float64:
		want = "a number"
	case reflect.Slice:
		want = "an array"
	}
	return fmt.Errorf("%s: expected %s, got %s", field, want, odd.Value)
}

func unknown(limit string) error {
	return fmt.Errorf("limit %q: %w", limit, stint.ErrUnknownLimit)
}
