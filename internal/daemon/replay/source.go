package replay

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/gzip"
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
	name string
	in   *bufio.Reader // nil at the end
	position
	unwrapper
	pending entryQueue
	room    int // bytes

	file io.ReaderAt // nil if the log cannot be read again
	runs runFinder
	// highPorts is how many more forwarded addresses have a client's port than a server's.
	highPorts int64
}

// A position is the number of bytes and lines before a point in a log.
type position struct{ offset, line int64 }

// minClientPort is the lowest port that systems usually assign to outgoing connections.
const minClientPort = 32768

func openSource(log Log, room int) (*source, error) {
	s := &source{name: log.Name, room: room}
	if seeker, ok := log.Reader.(io.Seeker); ok {
		if offset, err := seeker.Seek(0, io.SeekCurrent); err == nil {
			s.file, _ = log.Reader.(io.ReaderAt)
			s.offset = offset
		}
	}
	s.runs.starts = []position{s.position}
	in := bufio.NewReaderSize(log, maxLine)
	start, err := in.Peek(4)
	if format := otherCompression(string(start)); format != "" {
		return nil, fmt.Errorf("%s is compressed with %s: decompress it into a pipe, or use gzip", log.Name, format)
	}
	magic := string(start[:min(len(start), 2)])
	if magic == "\x1f\x8b" {
		var unzipped *gzip.Reader
		unzipped, err = gzip.NewReader(in)
		in, s.file = bufio.NewReaderSize(unzipped, maxLine), nil
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("reading %s: %w", log.Name, err)
	}
	if magic == "\xff\xfe" || magic == "\xfe\xff" {
		return nil, fmt.Errorf("%s is in UTF-16: convert it to UTF-8", log.Name)
	}
	s.in = in
	return s, nil
}

// otherCompression returns the unsupported format that starts with the given four bytes, or "".
func otherCompression(start string) string {
	if strings.HasPrefix(start, "BZh") {
		return "bzip2"
	}
	return map[string]string{"\xfd7zX": "xz", "\x28\xb5\x2f\xfd": "zstd", "PK\x03\x04": "zip"}[start]
}

// readLine returns the next line without its line ending.
func (s *source) readLine() (_ string, tooLong bool, err error) {
	line, err := s.in.ReadSlice('\n')
	for errors.Is(err, bufio.ErrBufferFull) {
		s.offset += int64(len(line))
		line, err = s.in.ReadSlice('\n')
		tooLong = true
	}
	s.offset += int64(len(line))
	s.line++
	if errors.Is(err, io.EOF) {
		s.in, err = nil, nil
	}
	if tooLong {
		return "", true, err
	}
	line = bytes.TrimLeft(bytes.TrimPrefix(line, []byte("\ufeff")), " \t")
	return string(bytes.TrimRight(line, "\r\n")), false, err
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
		if first := s.pending.first(); first != nil && (earliest == nil || first.at < earliest.pending.first().at) {
			earliest = s
		}
	}
	if earliest == nil {
		return nil, nil
	}
	first := earliest.pending.pop()
	earliest.room += first.size
	if e := first.entry; e.traits&withPort != 0 && earliest.highPorts <= 0 {
		e.forwarded = ""
		e.traits = e.traits&^withPort | asBackend
	}
	return first.entry, nil
}

func (m *merger) fill(ctx context.Context, s *source) error {
	for start := s.position; s.in != nil && s.room > 0; {
		if !s.joining() {
			start = s.position
		}
		raw, tooLong, err := s.readLine()
		if err = cmp.Or(err, ctx.Err()); err != nil {
			return fmt.Errorf("reading %s, line %d: %w", s.name, s.line, err)
		}
		line, wrappers := s.unwrap(raw)
		if line == "" && !tooLong {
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
		e.line, e.wrappers = s.line, wrappers
		s.runs.add(e.at, start)
		if e.traits&withPort != 0 {
			s.highPorts += int64(cmp.Compare(lastPort(e.forwarded), minClientPort))
		}
		size := max(len(raw), len(line)) + entryBytes + headerBytes*cap(e.headers)
		s.room -= size
		s.pending.push(pendingEntry{e.at, size, e})
	}
	return nil
}

// The approximate memory of a pending entry and of a header, besides their text.
const entryBytes, headerBytes = 256, 32
