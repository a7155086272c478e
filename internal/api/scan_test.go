package api

import (
	"bytes"
	"encoding/json"
	"reflect"
	"slices"
	"testing"
	"unicode/utf8"
)

var plainRequests = []string{
	`{"limit":"api","key":"ann"}`,
	`{"n":10,"key":"","limit":"api","wait":0.25}`,
	" {\r\n\t\"limit\" : \"api\", \"key\": \"é<{,\", \"n\": 0, \"wait\": 5 }\n",
	`{"key":"a","key":"b","n":1,"n":9223372036854775807}`,
	`{"takes":[{"limit":"api","key":"a","n":2}, {"limit":"web","key":"b"}]}`,
}

// decodesPlain reports whether DecodePlain accepts body, and checks it against package json.
func decodesPlain(t *testing.T, body []byte) bool {
	var got, want TakeRequest
	reused := bytes.Clone(body)
	ok := got.DecodePlain(reused)
	clear(reused)
	if ok {
		in := json.NewDecoder(bytes.NewReader(body))
		in.DisallowUnknownFields()
		if err := in.Decode(&want); err != nil || !json.Valid(body) || !utf8.Valid(body) {
			t.Fatalf("accepted the invalid request %q: %v", body, err)
		}
	}
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("%q: got %+v, want %+v", body, got, want)
	}
	return ok
}

func TestDecodePlainAfterEveryOneByteEdit(t *testing.T) {
	for _, text := range plainRequests {
		body := []byte(text)
		if !decodesPlain(t, body) {
			t.Errorf("%q was left to package json", body)
		}
		for i := range len(body) + 1 {
			head, tail := body[:i], body[min(i+1, len(body)):]
			decodesPlain(t, head)
			decodesPlain(t, slices.Concat(head, tail))
			for c := range 256 {
				decodesPlain(t, slices.Concat(head, []byte{byte(c)}, tail))
				decodesPlain(t, slices.Concat(head, []byte{byte(c)}, body[i:]))
			}
		}
	}
}

func FuzzDecodePlain(f *testing.F) {
	for _, text := range append([]string{
		`{}`, `null`, `{"takes":[]}`, `{"key":null}`, `{"Key":"\u0061"}`, `{"n":2.0}`, `{"wait":1e999}`,
		`{"takes":[{"wait":1}]}`, `{"takes":[{"n":2}],"takes":[{"key":"a"}]}`,
	}, plainRequests...) {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, body []byte) { decodesPlain(t, body) })
}
