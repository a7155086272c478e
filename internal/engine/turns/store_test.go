package turns_test

import (
	"context"
	"errors"
	"math"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/engine/turns"
)

type limitText string

func (l limitText) String() string { return string(l) }

const limit limitText = "10/s burst 5"

func TestStoreBoardParsesReplies(t *testing.T) {
	for name, tc := range map[string]struct {
		reply []string
		err   error
		want  claims
	}{
		"no claims":  {},
		"two claims": {reply: []string{"7 0 3", "2 9 1"}, want: claims{claim(7, 0, 3), claim(2, 9, 1)}},
		"largest values": {
			reply: []string{"18446744073709551615 9223372036854775807 9223372036854775807"},
			want:  claims{claim(math.MaxUint64, math.MaxInt64, math.MaxInt64)},
		},
		"with a limit":    {reply: []string{"7 0 3 9/m burst 2"}, want: claims{{Node: 7, N: 3, Limit: "9/m burst 2"}}},
		"malformed":       {reply: []string{"", "7", "7 1", "x 1 1", "-7 1 1", "7 9223372036854775808 1", "2 9 1"}, want: claims{claim(2, 9, 1)}},
		"negative ticket": {reply: []string{"7 -1 3"}},
		"no events":       {reply: []string{"7 1 0", "8 1 -1"}},
		"store fails":     {reply: []string{"7 0 3"}, err: errors.New("unavailable")},
	} {
		t.Run(name, func(t *testing.T) {
			board := turns.NewStoreBoard(t.Context(), limit, func(context.Context, string, string, time.Duration) ([]string, error) {
				return tc.reply, tc.err
			})
			if got := board.Read(); !slices.Equal(got, tc.want) {
				t.Errorf("Read = %v, want %v", got, tc.want)
			}
			if got := board.Post(claim(self, 1, 1), turns.ClaimTTL); !slices.Equal(got, tc.want) {
				t.Errorf("Post = %v, want %v", got, tc.want)
			}
		})
	}
}

// After the waiter's context has ended, only the calls that withdraw its claim may reach the store.
func TestStoreBoardRequests(t *testing.T) {
	type request struct {
		node, claim string
		ttl         time.Duration
		canceled    bool
	}
	post := func(ttl time.Duration) func(turns.Board) claims {
		return func(b turns.Board) claims { return b.Post(claim(math.MaxUint64, 12, 3), ttl) }
	}
	const id = "18446744073709551615"
	for name, tc := range map[string]struct {
		call func(turns.Board) claims
		want request
	}{
		"read":            {turns.Board.Read, request{canceled: true}},
		"renew":           {post(turns.ClaimTTL), request{id, "12 3 10/s burst 5", turns.ClaimTTL, true}},
		"withdraw":        {post(0), request{id, "12 3 10/s burst 5", 0, false}},
		"leave to return": {post(20 * ms), request{id, "12 3 10/s burst 5", 20 * ms, false}},
	} {
		t.Run(name, func(t *testing.T) {
			type key struct{}
			ctx, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, true))
			cancel()
			var got []request
			tc.call(turns.NewStoreBoard(ctx, limit, func(ctx context.Context, node, claim string, ttl time.Duration) ([]string, error) {
				check(t, "the context keeps its values", ctx.Value(key{}) != nil, true)
				got = append(got, request{node, claim, ttl, ctx.Err() != nil})
				return nil, nil
			}))
			if !slices.Equal(got, []request{tc.want}) {
				t.Errorf("requests = %+v, want only %+v", got, tc.want)
			}
		})
	}
}
