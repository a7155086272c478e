package replay

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

func TestNamesOtherCompression(t *testing.T) {
	for format, magic := range map[string]string{"bzip2": "BZh91AY&SY", "xz": "\xfd7zXZ\x00", "zstd": "\x28\xb5\x2f\xfd", "zip": "PK\x03\x04"} {
		_, err := Run(t.Context(), Config{Rules: parseRules(t, "routes: {default: 1/h}")}, Log{"log", strings.NewReader(magic + "\x01\r\x02\n")})
		if err == nil || !strings.Contains(err.Error(), "compressed with "+format) {
			t.Errorf("%s: got %v", format, err)
		}
	}
}

// A load balancer writes a file every five minutes, in which slow requests are out of order.
func TestManyShortLogs(t *testing.T) {
	const files, lines, slow = 200, 30, 25
	padding := strings.Repeat("0", sortBytes/files/10) + "\n"
	var logs []Log
	for _, file := range testkit.Rand(t).Perm(files) {
		var text strings.Builder
		for i := range lines {
			turn := file*lines + i
			if i == slow {
				turn -= lines // it began in the previous file's period
			}
			line := logLine("192.0.2.1", noon.Add(time.Duration(turn)*10*time.Second), "/", 200)
			text.WriteString(strings.Replace(line, "\n", padding, 1))
		}
		logs = append(logs, Log{"log", io.MultiReader(strings.NewReader(text.String()))})
	}
	logs = append(logs, Log{"empty", strings.NewReader("")})
	r, err := Run(t.Context(), Config{Rules: parseRules(t, "routes: {default: 1/10s}")}, logs...)
	if err != nil {
		t.Fatal(err)
	}
	if r.Counts != (Counts{Requests: files * lines}) || r.Late > 0 {
		t.Errorf("got %+v and %d late lines", r.Counts, r.Late)
	}
}

func TestQueueAgreesWithSorting(t *testing.T) {
	random := testkit.Rand(t)
	var q entryQueue
	var model []pendingEntry
	for line := int64(0); line < 3000 || len(model) > 0; line++ {
		if line < 3000 {
			e := pendingEntry{at: line/2 - random.Int64N(2*maxShift), entry: &entry{line: line}}
			q.push(e)
			model = append(model, e)
		}
		if line > 4*maxShift {
			slices.SortStableFunc(model, func(a, b pendingEntry) int { return int(a.at - b.at) })
			if got := q.pop(); got != model[0] {
				t.Fatalf("got line %d, want %d", got.entry.line, model[0].entry.line)
			}
			model = model[1:]
		}
	}
	if q.first() != nil {
		t.Error("the queue is not empty")
	}
}
