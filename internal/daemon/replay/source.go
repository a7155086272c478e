package replay

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
	"container/heap"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
)

const (
	maxLine       = 256 << 10
	sortBytes     = 32 << 20 // for the entries of all logs that wait to be sorted
	progressLines = 1 << 14
)

// A Log is an access log, plain or gzipped.
type Log struct {
	Name string
	io.Reader
}

// A source yields the entries of one log in order of time. It sorts within a budget of memory and
// not of time, so one line dated in the future cannot make the others late.
type source struct {
	name    string
	in      *bufio.Reader // nil at the end
	line    int64
	pending entryHeap
	room    int // bytes
}

func openSource(log Log, room int) (*source, error) {
	in := bufio.NewReaderSize(log, maxLine)
	start, err := in.Peek(4)
	if format := otherCompression(string(start)); format != "" {
		return nil, fmt.Errorf("%s is compressed with %s: decompress it into a pipe, or use gzip", log.Name, format)
	}
	magic := string(start[:min(len(start), 2)])
	if magic == "\x1f\x8b" {
		var unzipped *gzip.Reader
		unzipped, err = gzip.NewReader(in)
		in = bufio.NewReaderSize(unzipped, maxLine)
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("reading %s: %w", log.Name, err)
	}
	if magic == "\xff\xfe" || magic == "\xfe\xff" {
		return nil, fmt.Errorf("%s is in UTF-16: convert it to UTF-8", log.Name)
	}
	return &source{name: log.Name, in: in, room: room}, nil
}

// otherCompression returns the unsupported format that starts with the given four bytes, or "".
func otherCompression(start string) string {
	if strings.HasPrefix(start, "BZh") {
		return "bzip2"
	}
	return map[string]string{"\xfd7zX": "xz", "\x28\xb5\x2f\xfd": "zstd", "PK\x03\x04": "zip"}[start]
}

// readLine returns the next line without surrounding space. It is valid until the next call.
func (s *source) readLine() (line []byte, tooLong bool, err error) {
	line, err = s.in.ReadSlice('\n')
	for errors.Is(err, bufio.ErrBufferFull) {
		line, tooLong = nil, true
		_, err = s.in.ReadSlice('\n')
	}
	s.line++
	if errors.Is(err, io.EOF) {
		s.in, err = nil, nil
	}
	return bytes.TrimSpace(bytes.TrimPrefix(line, []byte("\ufeff"))), tooLong, err
}

// A merger yields the entries of several logs in order of time.
type merger struct {
	parser
	sources  []*source
	progress func(lines int64)

	lines, unreadable int64
	firstUnreadable   string
}

// next returns the earliest entry, or nil at the end.
func (m *merger) next(ctx context.Context) (*entry, error) {
	var earliest *source
	for _, s := range m.sources {
		if err := m.fill(ctx, s); err != nil {
			return nil, err
		}
		if len(s.pending) > 0 && (earliest == nil || s.pending[0].at < earliest.pending[0].at) {
			earliest = s
		}
	}
	if earliest == nil {
		return nil, nil
	}
	first := heap.Pop(&earliest.pending).(pendingEntry)
	earliest.room += first.size
	return first.entry, nil
}

func (m *merger) fill(ctx context.Context, s *source) error {
	for s.in != nil && s.room > 0 {
		line, tooLong, err := s.readLine()
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return fmt.Errorf("reading %s, line %d: %w", s.name, s.line, err)
		}
		if len(line) == 0 && !tooLong {
			continue
		}
		if m.lines++; m.lines%progressLines == 0 && m.progress != nil {
			m.progress(m.lines)
		}
		var e *entry
		if err = errTooLong; !tooLong {
			e, err = m.parse(line)
		}
		if err != nil {
			if m.unreadable++; m.unreadable == 1 {
				m.firstUnreadable = fmt.Sprintf("%s:%d: %v", s.name, s.line, err)
			}
			continue
		}
		e.line = s.line
		size := len(line) + entryBytes + headerBytes*cap(e.headers)
		s.room -= size
		heap.Push(&s.pending, pendingEntry{e.at, size, e})
	}
	return nil
}

// The approximate memory of a pending entry and of a header, besides their text.
const entryBytes, headerBytes = 256, 32

type pendingEntry struct {
	at    int64 // a copy, which spares most comparisons a cache miss
	size  int
	entry *entry
}

// entryHeap orders entries by time and then by line.
type entryHeap []pendingEntry

func (h entryHeap) Len() int      { return len(h) }
func (h entryHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *entryHeap) Push(x any)   { *h = append(*h, x.(pendingEntry)) }

func (h entryHeap) Less(i, j int) bool {
	return h[i].at < h[j].at || h[i].at == h[j].at && h[i].entry.line < h[j].entry.line
}

func (h *entryHeap) Pop() any {
	last := (*h)[len(*h)-1]
	*h = (*h)[:len(*h)-1]
	return last
}
