package replay

import (
	"runtime"
	"strings"
	"testing"
)

func TestOpenLogNeedsLittleMemory(t *testing.T) {
	const logs = 200
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range logs {
		if _, err := openSource(Log{"log", strings.NewReader("line\n")}); err != nil {
			t.Fatal(err)
		}
	}
	runtime.ReadMemStats(&after)
	if each := (after.TotalAlloc - before.TotalAlloc) / logs; each > 32<<10 {
		t.Errorf("opening a log allocates %d bytes", each)
	}
}

func TestReadsLinesOfEveryLength(t *testing.T) {
	for size := 1 << 10; size <= 2*maxLine; size *= 2 {
		for _, length := range []int{size - 1, size, size + 1} {
			for _, end := range []string{"", "\n"} {
				want := strings.Repeat("abc", length)[:length]
				s, err := openSource(Log{"log", strings.NewReader(want + end)})
				if err != nil {
					t.Fatal(err)
				}
				got, tooLong, err := s.readLine()
				if err != nil || tooLong != (length >= maxLine) || !tooLong && got != want || s.offset != int64(length+len(end)) {
					t.Errorf("%d bytes and %q: got %d bytes, too long %t, offset %d, error %v", length, end, len(got), tooLong, s.offset, err)
				}
			}
		}
	}
}
