package sim

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// maxHistory is how many operations a key remembers. The trace has all of them.
const maxHistory = 200

// A history holds the latest operations on a key. They are formatted only after a failure.
type history struct {
	ring  []operation
	total int
}

type operation struct {
	at     int64
	node   *Node
	format string
	args   []any
}

// recordf adds an operation of n to the history of k and to the trace.
func (n *Node) recordf(k *key, format string, args ...any) {
	if n.w.tracing() {
		n.w.tracef("%v %s", n, fmt.Sprintf(format, args...))
	}
	h := &k.history
	if len(h.ring) < maxHistory {
		h.ring = append(h.ring, operation{})
	}
	h.ring[h.total%maxHistory] = operation{n.w.now, n, format, args}
	h.total++
}

var keyMention = regexp.MustCompile(`\bkey (\d+)\b`)

// withHistory appends the operations on the first key that err names, as in "key 3".
func (w *World) withHistory(err error) error {
	match := keyMention.FindStringSubmatch(err.Error())
	if match == nil {
		return err
	}
	index, parseErr := strconv.Atoi(match[1])
	if parseErr != nil || index >= len(w.keys) {
		return err
	}
	h := &w.keys[index].history
	var lines strings.Builder
	for i := h.total - len(h.ring); i < h.total; i++ {
		o := h.ring[i%maxHistory]
		fmt.Fprintf(&lines, "\n%12.6f  %s %s", float64(o.at)/Second, o.node.name, fmt.Sprintf(o.format, o.args...))
	}
	return fmt.Errorf("%w\nthe last %d of %d operations on key %d:%s", err, len(h.ring), h.total, index, &lines)
}
