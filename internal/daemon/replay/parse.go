package replay

import (
	"bytes"
	"cmp"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/segmentio/encoding/json"
)

// An entry is one logged request.
type entry struct {
	at                                 int64 // Unix nanoseconds
	line                               int64
	client, user, method, target, host string
	status                             int
	headers                            []header // only those that the rules read
}

type header struct{ name, value string }

// The reasons for skipping a line. None quotes the line, which may contain secrets.
var (
	errFormat  = errors.New("not in the common, combined or Caddy JSON format")
	errTime    = errors.New("invalid time")
	errRequest = errors.New("no HTTP request")
	errCR      = errors.New("lines end in CR: convert them to LF")
	errTooLong = errors.New("line is too long")
)

// A parser reads log lines of any supported format.
type parser struct {
	wanted map[string]bool // canonical header names

	headers   http.Header // reused for each JSON line
	lastStamp string      // consecutive lines usually share a time
	lastTime  int64
}

func (p *parser) parse(line []byte) (*entry, error) {
	if bytes.IndexByte(line, '\r') >= 0 {
		return nil, errCR
	}
	if line[0] == '{' {
		return p.caddy(line)
	}
	return p.common(string(line))
}

// common parses: [host] client ident user [time] "request" status size ["referer" "agent" ["forwarded"]].
func (p *parser) common(line string) (*entry, error) {
	head, rest, ok := strings.Cut(line, `] "`) // the user can contain brackets, but no bare quote
	open := strings.LastIndex(head, " [")
	e := new(entry)
	if !ok || open < 0 || !e.setOrigin(head[:open]) {
		return nil, errFormat
	}
	if stamp := head[open+2:]; stamp != p.lastStamp || stamp == "" {
		at, err := parseTime(stamp)
		if err != nil {
			return nil, err
		}
		p.lastStamp, p.lastTime = stamp, at
	}
	e.at = p.lastTime

	request, rest, _ := cutQuoted(rest)
	status, rest, _ := strings.Cut(strings.TrimLeft(rest, " "), " ")
	var err error
	if e.status, err = strconv.Atoi(status); err != nil || len(status) != 3 {
		return nil, errFormat
	}
	e.method, e.target, _ = strings.Cut(unescape(request), " ")
	if i := strings.LastIndex(e.target, " HTTP/"); i >= 0 {
		e.target = e.target[:i]
	}
	if !e.isRequest() {
		return nil, errRequest
	}
	_, rest, _ = strings.Cut(rest, " ") // the size
	for _, name := range [...]string{"Referer", "User-Agent", "X-Forwarded-For"} {
		if rest, ok = strings.CutPrefix(strings.TrimLeft(rest, " "), `"`); !ok {
			break
		}
		var value string
		if value, rest, ok = cutQuoted(rest); !ok {
			return nil, errFormat
		}
		if p.wanted[name] && value != "-" && (name != "X-Forwarded-For" || endsInAddress(value)) {
			e.headers = append(e.headers, header{name, unescape(value)})
		}
	}
	return e, nil
}

// setOrigin reads the fields before the time, which may follow a prefix such as syslog's.
func (e *entry) setOrigin(text string) (ok bool) {
	before, user, ok := strings.Cut(text, " - ")
	if !ok { // the ident field is in use
		fields := strings.Fields(text)
		if len(fields) != 3 {
			return false
		}
		before, user = fields[0], fields[2]
	}
	if user != "-" && user != `""` {
		e.user = unescape(user)
	}
	space := strings.LastIndexByte(before, ' ')
	e.client = withoutGrepPrefix(before[space+1:])
	if space > 0 && !strings.ContainsAny(before[:space], " ,|") && before[space-1] != ':' {
		e.host = before[:space]
	}
	return e.client != "" && !strings.ContainsAny(e.client, "\",;\t")
}

// withoutGrepPrefix removes the FILE: that grep puts before a client's address. A line number
// before an IPv6 address can remain, because it is also a valid first group.
func withoutGrepPrefix(client string) string {
	for rest, more := client, strings.Contains(client, ":"); more; _, rest, more = strings.Cut(rest, ":") {
		if isAddress(rest) {
			return rest
		}
	}
	return client
}

// isAddress reports whether text is an IP address, with or without a port.
func isAddress(text string) bool {
	if _, err := netip.ParseAddr(text); err == nil {
		return true
	}
	_, err := netip.ParseAddrPort(text)
	return err == nil
}

// isRequest reports whether the server could have passed e to a handler.
func (e *entry) isRequest() bool {
	notToken := func(c rune) bool { return c <= ' ' || c > '~' }
	return e.method != "" && e.target != "" && !strings.ContainsFunc(e.method, notToken)
}

// endsInAddress tells X-Forwarded-For from other fields that custom formats append.
func endsInAddress(list string) bool {
	return isAddress(strings.TrimSpace(list[strings.LastIndexByte(list, ',')+1:]))
}

// cutQuoted cuts text around its first unescaped quote.
func cutQuoted(text string) (value, rest string, found bool) {
	for i := 0; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return text[:i], text[i+1:], true
		}
	}
	return "", "", false
}

// unescape decodes the backslash escapes of nginx and Apache, or returns text if one is invalid.
func unescape(text string) string {
	if strings.Contains(text, `\`) {
		if plain, err := strconv.Unquote(`"` + text + `"`); err == nil {
			return plain
		}
	}
	return text
}

// caddy parses a line of Caddy's JSON access log.
func (p *parser) caddy(line []byte) (*entry, error) {
	var l struct {
		Logger   string          `json:"logger"`
		Time     json.RawMessage `json:"ts"`
		Duration json.RawMessage `json:"duration"`
		User     string          `json:"user_id"`
		Status   int             `json:"status"`
		Request  struct {
			IP      string      `json:"remote_ip"`
			Addr    string      `json:"remote_addr"` // before Caddy 2.5
			Method  string      `json:"method"`
			Host    string      `json:"host"`
			URI     string      `json:"uri"`
			Headers http.Header `json:"headers"`
		} `json:"request"`
	}
	r := &l.Request
	clear(p.headers)
	r.Headers = p.headers
	if json.Unmarshal(line, &l) != nil {
		return nil, errFormat
	}
	p.headers = r.Headers
	e := &entry{client: cmp.Or(r.IP, r.Addr), user: l.User, method: r.Method, target: r.URI, host: r.Host, status: l.Status}
	isAccess := l.Logger == "" || strings.HasPrefix(l.Logger, "http.log.access") // the error log repeats requests
	if !isAccess || !e.isRequest() {
		return nil, errRequest
	}
	end, err := parseTime(strings.Trim(string(l.Time), `"`))
	if err != nil {
		return nil, err
	}
	e.at = end - int64(caddyDuration(string(l.Duration)))
	for name, values := range r.Headers {
		if name = http.CanonicalHeaderKey(name); !p.wanted[name] {
			continue
		}
		for _, value := range values {
			if value != "REDACTED" {
				e.headers = append(e.headers, header{name, value})
			}
		}
	}
	return e, nil
}

// caddyDuration returns how long a request took, or zero for an integer, whose unit is unknown.
func caddyDuration(text string) time.Duration {
	d, err := time.ParseDuration(strings.Trim(text, `"`))
	if err != nil && strings.ContainsAny(text, ".e") {
		seconds, _ := strconv.ParseFloat(text, 64)
		d = time.Duration(seconds * 1e9)
	}
	if d < 0 || d > 30*24*time.Hour {
		return 0
	}
	return d
}

// timeLayouts have zones, except for Caddy's, which are in UTC by default.
var timeLayouts = []string{"2/Jan/2006:15:04:05 -0700", time.RFC3339, "2006-01-02T15:04:05Z0700", "2006/01/02 15:04:05"}

// parseTime returns Unix nanoseconds. The range of years keeps differences within an int64.
func parseTime(text string) (int64, error) {
	var t time.Time
	if n, err := strconv.ParseFloat(text, 64); err == nil && n > 0 && n < 1e19 {
		for n > 1e11 { // milliseconds or finer
			n /= 1000
		}
		t = time.UnixMicro(int64(n*1e6 + 0.5))
	} else {
		for _, layout := range timeLayouts {
			if t, err = time.Parse(layout, text); err == nil {
				break
			}
		}
	}
	if year := t.Year(); year < 1990 || year > 2100 {
		return 0, errTime
	}
	return t.UnixNano(), nil
}

// remoteAddr returns the client as net/http would present it, without a varying port.
func (e *entry) remoteAddr() string {
	host := e.client
	if _, err := netip.ParseAddr(host); err != nil {
		if host, _, err = net.SplitHostPort(host); err != nil {
			return e.client
		}
	}
	return net.JoinHostPort(host, "0")
}
