package replay

import (
	"bufio"
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/stint-go/stint/internal/fileerr"
)

const (
	maxLine = 256 << 10
	// readBuffer is small because all logs are open at once, and a load balancer writes thousands a week.
	readBuffer = 8 << 10
)

// A Log is an access log, plain or gzipped.
type Log struct {
	Name string
	io.Reader
}

// A source yields the entries of one log in order of time. It sorts within a budget of memory and
// not of time, so one line dated in the future cannot make the others late.
type source struct {
	name  string
	index int           // orders the entries of several logs that have the same time
	in    *bufio.Reader // nil at the end
	position
	unwrapper
	pending entryQueue
	size    int // of pending, in bytes

	file io.ReaderAt // nil if the log cannot be read again
	runs runFinder
	// highPorts is how many more forwarded addresses have a client's port than a server's.
	highPorts int64
}

// A position is the number of bytes and lines before a point in a log.
type position struct{ offset, line int64 }

// minClientPort is the lowest port that systems usually assign to outgoing connections.
const minClientPort = 32768

func openSource(log Log) (*source, error) {
	s := &source{name: log.Name}
	if seeker, ok := log.Reader.(io.Seeker); ok {
		if offset, err := seeker.Seek(0, io.SeekCurrent); err == nil {
			s.file, _ = log.Reader.(io.ReaderAt)
			s.offset = offset
		}
	}
	s.runs.starts = []position{s.position}
	in := bufio.NewReaderSize(log, readBuffer)
	start, err := in.Peek(4)
	if format := otherCompression(string(start)); format != "" {
		return nil, fmt.Errorf("%s is compressed with %s: decompress it into a pipe, or use gzip", log.Name, format)
	}
	magic := string(start[:min(len(start), 2)])
	if magic == "\x1f\x8b" {
		var unzipped *gzip.Reader
		unzipped, err = gzip.NewReader(in)
		in, s.file = bufio.NewReaderSize(unzipped, readBuffer), nil
	}
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("reading %s: %w", log.Name, fileerr.Read.Explain(err))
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

func (s *source) ended() bool { return s.in == nil && s.pending.first() == nil }

// readLine returns the next line without its line ending.
func (s *source) readLine() (_ string, tooLong bool, err error) {
	var head []byte // of a line that is longer than the buffer
	line, err := s.in.ReadSlice('\n')
	for errors.Is(err, bufio.ErrBufferFull) {
		s.offset += int64(len(line))
		if len(head) < maxLine {
			head = append(head, line...)
		}
		line, err = s.in.ReadSlice('\n')
	}
	s.offset += int64(len(line))
	s.line++
	if errors.Is(err, io.EOF) {
		s.in, err = nil, nil
	}

	if len(head) >= maxLine {
		return "", true, err
	}
	if head != nil {
		line = append(head, line...)
	}
	line = bytes.TrimLeft(bytes.TrimPrefix(line, []byte("\ufeff")), " \t")
	return string(bytes.TrimRight(line, "\r\n")), false, err
}
