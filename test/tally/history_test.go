package tally_test

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// A history records what happened in a run, to explain a wrong count. It is kept in a file, because
// some tests require a flat heap.
type history struct {
	path  string
	start time.Time

	mu  sync.Mutex
	out *bufio.Writer
}

// everyAccount marks the events that may affect any account, such as a crash.
var everyAccount account

func newHistory(t *testing.T) *history {
	file, err := os.Create(filepath.Join(t.TempDir(), "history"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { file.Close() })
	return &history{path: file.Name(), start: time.Now(), out: bufio.NewWriter(file)}
}

func (h *history) record(a account, format string, args ...any) {
	h.mu.Lock()
	defer h.mu.Unlock()
	fmt.Fprintf(h.out, "%v\t%9.4fs %s\n", a, time.Since(h.start).Seconds(), fmt.Sprintf(format, args...))
}

// of returns the operations on a and the events of the cluster, in order.
func (h *history) of(a account) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	if err := h.out.Flush(); err != nil {
		return err.Error()
	}
	all, err := os.ReadFile(h.path)
	if err != nil {
		return err.Error()
	}
	var text strings.Builder
	own, every := a.String(), everyAccount.String()
	for line := range strings.Lines(string(all)) {
		if name, event, _ := strings.Cut(line, "\t"); name == own || name == every {
			text.WriteString(event)
		}
	}
	return text.String()
}

func TestWrongCountPrintsItsOperations(t *testing.T) {
	run(t, func(s *service) {
		s.interval = time.Hour
		p := s.start(1, 0)[0]
		for _, key := range []string{"user-7", "user-8"} {
			if err := s.request(p, p.limiters[0], key, 3, 50); err != nil {
				s.Fatal(err)
			}
		}
		p.limiters[0].Allow("user-7")
		text := s.difference()
		for _, want := range []string{"window/user-7 has [4]", "join pod-0", "pod-0: take window/user-7 3"} {
			if !strings.Contains(text, want) || strings.Contains(text, "user-8") {
				s.Errorf("want %q and no other key in:\n%s", want, text)
			}
		}
	})
}
