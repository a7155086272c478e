package owner

import (
	"math"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/engine/op"
)

// withExtraFields encodes calls as a later version would, which adds extra to each.
func withExtraFields(calls []call, extra string) []byte {
	request := appendRequest(nil, calls[:1])
	request[0] |= flagExtraFields
	request = appendText(request, extra)
	for _, k := range calls[1:] {
		k.deadline = 0
		request = appendText(append(request, appendRequest(nil, []call{k})[1:]...), extra)
	}
	return request
}

func TestOwnerSkipsFieldsThatItDoesNotKnow(t *testing.T) {
	deeplyNested := strings.Repeat("\x91", 100_000)
	for code := range numOpcodes {
		for _, deadline := range []int64{0, 5} {
			k := call{code: code, limitID: 9, req: op.Request{Hash: 3, N: 2}, text: "bucket", deadline: deadline, override: &overrideRecord{rate: "log"}}
			calls := []call{k}
			if code == opTake {
				calls = append(calls, k, k)
			}
			want, err := decodeRequest(appendRequest(nil, calls), nil)
			if err != nil {
				t.Fatal(err)
			}
			for _, extra := range []string{"", "\x01\x02", deeplyNested} {
				if got, err := decodeRequest(withExtraFields(calls, extra), nil); err != nil || !reflect.DeepEqual(got, want) {
					t.Errorf("operation %d with %d extra bytes: got %+v, %v, want %+v", code, len(extra), got, err, want)
				}
			}
		}
	}
}

func TestExtraFieldsMustFitTheRequest(t *testing.T) {
	whole := withExtraFields([]call{{code: opTake}}, "")
	withoutLength := slices.Clip(whole[:len(whole)-1])
	for _, request := range [][]byte{withoutLength, appendInts(withoutLength, 1), appendInts(withoutLength, -1), appendInts(withoutLength, math.MaxInt64)} {
		if calls, err := decodeRequest(request, nil); err == nil {
			t.Errorf("%x: got %+v, want an error", request, calls)
		}
	}
}

// Version 0.25.0 would reject the request.
func TestRequestsHaveNoExtraFieldsYet(t *testing.T) {
	for code := range numOpcodes {
		if request := appendRequest(nil, []call{{code: code, deadline: 5, override: new(overrideRecord)}}); request[0]&flagExtraFields != 0 {
			t.Errorf("operation %d starts with %x", code, request[0])
		}
	}
}
