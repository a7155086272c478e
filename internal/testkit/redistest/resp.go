package redistest

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"time"
)

// Ask sends one command in words and returns the answer: the texts of all its parts, those
// of nested lists in order. An error that the server answers is an error here.
func Ask(addr string, words ...string) ([]string, error) {
	c, err := net.DialTimeout("tcp", addr, time.Second)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	if err := c.SetDeadline(time.Now().Add(patience)); err != nil {
		return nil, err
	}
	if _, err := c.Write(command(words)); err != nil {
		return nil, err
	}
	return read(bufio.NewReader(c), nil)
}

// command is words as a server reads them.
func command(words []string) []byte {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(words))
	for _, w := range words {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(w), w)
	}
	return []byte(b.String())
}

// read adds the texts of one answer to texts.
func read(r *bufio.Reader, texts []string) ([]string, error) {
	line, err := r.ReadString('\n')
	if err != nil {
		return nil, err
	}
	line = strings.TrimSuffix(line, "\r\n")
	if line == "" {
		return nil, io.ErrUnexpectedEOF
	}
	kind, rest := line[0], line[1:]
	switch kind {
	case '-':
		return nil, errors.New(rest)
	case '$', '*':
		n, err := strconv.Atoi(rest)
		if err != nil || n < 0 {
			return texts, err
		}
		if kind == '$' {
			text := make([]byte, n+2)
			_, err := io.ReadFull(r, text)
			return append(texts, string(text[:n])), err
		}
		for range n {
			if texts, err = read(r, texts); err != nil {
				return nil, err
			}
		}
		return texts, nil
	}
	return append(texts, rest), nil
}

// Ask is Ask of the server's address, and ends the test where there is no answer or it is
// an error.
func (s *Server) Ask(words ...string) []string {
	s.t.Helper()
	got, err := Ask(s.Addr(), words...)
	if err != nil {
		s.t.Fatalf("redis %s %.200q: %v", s.Addr(), words, err)
	}
	return got
}

// Info is one field of INFO, or of CLUSTER INFO, empty while there is none.
func (s *Server) Info(field string, words ...string) string {
	got, err := Ask(s.Addr(), words...)
	if err != nil || len(got) == 0 {
		return ""
	}
	for line := range strings.Lines(got[0]) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok && name == field {
			return value
		}
	}
	return ""
}

// within waits until the condition holds.
func (s *Server) within(limit time.Duration, what string, cond func() bool) {
	s.t.Helper()
	tick := time.NewTicker(10 * time.Millisecond)
	defer tick.Stop()
	for end := time.Now().Add(limit); !cond(); <-tick.C {
		if time.Now().After(end) {
			s.t.Fatalf("not within %v: %s", limit, what)
		}
	}
}
