//go:build unix

package fleet

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

// Converge waits until every node has the expected count for every key. It returns the counts, by
// key and node, and the time taken. used converts a key's remaining events to its count.
func (h *History) Converge(ctx context.Context, nodes []*Node, within time.Duration, used func(k Key, left int64) int64) (counts [][]int64, took time.Duration, err error) {
	want := h.Want()
	if slices.ContainsFunc(want, func(w Want) bool { return w.Crashed > 0 }) {
		within += 30 * time.Second // only repair spreads what a crashed node sent to some of its peers
	}
	var wrong error
	began := time.Now()
	testkit.Poll(within, func() bool {
		counts, wrong = h.counts(nodes, used)
		for i := 0; i < len(want) && len(counts) > 0; i++ {
			if err := want[i].Check(counts[i]); err != nil {
				wrong = errors.Join(wrong, fmt.Errorf("%v: %w", h.Keys[i], err))
			}
		}
		return wrong == nil || ctx.Err() != nil
	})
	took = time.Since(began)
	if wrong != nil {
		return counts, took, fmt.Errorf("not within %v: %w", within, errors.Join(ctx.Err(), wrong))
	}
	return counts, took, nil
}

func (h *History) counts(nodes []*Node, used func(Key, int64) int64) (counts [][]int64, err error) {
	for _, k := range h.Keys {
		all := make([]int64, len(nodes))
		for j, n := range nodes {
			left, err := n.Remaining(k.Limit, k.Key)
			if err != nil {
				return nil, err
			}
			all[j] = used(k, left)
		}
		counts = append(counts, all)
	}
	return counts, nil
}
