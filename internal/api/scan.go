package api

import (
	"bytes"
	"strconv"
	"unicode/utf8"
)

// DecodePlain decodes the common spelling of a request without reflection: exact field names,
// strings without escapes, and numbers without sign or exponent. For anything else it returns
// false and leaves r unchanged; the caller then uses package json, which defines the format and
// its errors. The result does not refer to body.
func (r *TakeRequest) DecodePlain(body []byte) bool {
	var req TakeRequest
	s := scanner{body}
	ok := s.object(func(name []byte) bool {
		switch string(name) {
		case "wait":
			seconds, err := strconv.ParseFloat(string(s.number()), 64)
			req.Wait = new(Timeout(seconds))
			return err == nil
		case "takes":
			return req.Takes == nil && s.list('[', ']', func() bool { // package json merges repeated arrays
				var t Take
				ok := s.object(func(name []byte) bool { return s.takeField(&t, name) })
				req.Takes = append(req.Takes, t)
				return ok
			})
		}
		return s.takeField(&req.Take, name)
	})
	if s.skipSpace(); !ok || len(s.rest) > 0 {
		return false
	}
	*r = req
	return true
}

// A scanner consumes a subset of JSON. Its methods report whether they found what they expect.
type scanner struct{ rest []byte }

func (s *scanner) takeField(t *Take, name []byte) bool {
	switch string(name) {
	case "limit":
		text, ok := s.text()
		t.Limit = string(text)
		return ok
	case "key":
		text, ok := s.text()
		t.Key = new(string(text))
		return ok
	case "n":
		n, err := strconv.ParseInt(string(s.number()), 10, 64)
		t.N = new(Count(n))
		return err == nil
	}
	return false
}

// object calls value to consume the value of each field.
func (s *scanner) object(value func(name []byte) bool) bool {
	return s.list('{', '}', func() bool {
		name, ok := s.text()
		return ok && s.symbol(':') && value(name)
	})
}

// list consumes one or more items, separated by commas.
func (s *scanner) list(start, end byte, item func() bool) bool {
	ok := s.symbol(start) && item()
	for ok && s.symbol(',') {
		ok = item()
	}
	return ok && s.symbol(end)
}

func (s *scanner) text() (text []byte, ok bool) {
	if !s.symbol('"') {
		return nil, false
	}
	for i, c := range s.rest {
		if c == '"' {
			text, s.rest = s.rest[:i], s.rest[i+1:]
			return text, utf8.Valid(text)
		}
		if c < ' ' || c == '\\' {
			break
		}
	}
	return nil, false
}

// number returns digits and points for strconv to parse, or nil for the forms that strconv
// accepts and JSON does not: .5, 5. and 05.
func (s *scanner) number() []byte {
	s.skipSpace()
	n := len(s.rest) - len(bytes.TrimLeft(s.rest, "0123456789."))
	text := s.rest[:n]
	if n == 0 || text[0] == '.' || text[n-1] == '.' || n > 1 && text[0] == '0' && text[1] != '.' {
		return nil
	}
	s.rest = s.rest[n:]
	return text
}

func (s *scanner) symbol(c byte) bool {
	if s.skipSpace(); len(s.rest) == 0 || s.rest[0] != c {
		return false
	}
	s.rest = s.rest[1:]
	return true
}

func (s *scanner) skipSpace() {
	for len(s.rest) > 0 && (s.rest[0] == ' ' || s.rest[0] == '\n' || s.rest[0] == '\r' || s.rest[0] == '\t') {
		s.rest = s.rest[1:]
	}
}
