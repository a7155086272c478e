package replay

import (
	"encoding/json/v2"
	"strings"
	"time"
)

// wrappers is a set of the things that programs put around a log line.
type wrappers uint8

const (
	inGrep wrappers = 1 << iota
	inCompose
	inKubectl
	inDocker
	inCRI
	inSyslog
	inTimestamp
)

func (w wrappers) names() []string {
	names := []string{}
	for i, name := range []string{"grep prefix", "Compose prefix", "kubectl prefix", "Docker json-file", "CRI", "syslog", "timestamp"} {
		if w&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return names
}

const (
	maxWrappers = 8        // around one line
	dockerPart  = 16 << 10 // Docker splits longer lines
)

// An unwrapper removes the wrappers from the lines of one log.
type unwrapper struct {
	parts [2][]byte // the start of a line that a container runtime has split, for stdout and stderr
}

// unwrap returns the server's own line. It is empty if the line continues in the next one.
func (u *unwrapper) unwrap(line string) (_ string, found wrappers) {
	for range maxWrappers {
		rest, w := u.cutWrapper(line)
		if w == 0 {
			break
		}
		line, found = withoutColor(rest), found|w
	}
	return strings.TrimSpace(line), found
}

// cutWrapper removes the outermost wrapper, if there is one.
func (u *unwrapper) cutWrapper(line string) (string, wrappers) {
	line = withoutColor(line)
	if strings.HasPrefix(line, "{") {
		return u.cutDocker(line)
	}
	word, rest := cutWord(line)
	switch {
	case strings.HasPrefix(rest, "|") && !strings.Contains(word, ":"):
		return rest[1:], inCompose
	case isTimestamp(word) && (rest != "" || len(word) <= len(time.RFC3339Nano)): // or text would vanish with the time
		return u.cutAfterTimestamp(rest)
	case strings.HasPrefix(word, "[pod/") && strings.HasSuffix(word, "]"):
		return rest, inKubectl
	case strings.HasPrefix(word, "<") || isMonth(word):
		return cutSyslog(line)
	case strings.HasPrefix(line, "(standard input):"):
		return line[len("(standard input):"):], inGrep
	}
	// A line number before an IPv6 address can remain, because it is also a valid first group.
	first, _, _ := strings.Cut(word, ",")
	name, after, _ := strings.Cut(first, ":")
	if after != "" && name != "" && !isDigits(after) && !strings.ContainsAny(name, `["`) && !isAddress(first) {
		return line[len(name)+1:], inGrep
	}
	return "", 0
}

func (u *unwrapper) cutDocker(line string) (string, wrappers) {
	if !strings.HasPrefix(line, `{"log":`) && !strings.Contains(line, `stream":`) {
		return "", 0
	}
	var l struct {
		Log    string `json:"log,case:ignore"`
		Stream string `json:"stream,case:ignore"`
	}
	if json.Unmarshal([]byte(line), &l, lenient) != nil || l.Log == "" {
		return "", 0
	}
	partial := len(l.Log) >= dockerPart && !strings.HasSuffix(l.Log, "\n")
	return u.join(l.Stream, l.Log, partial), inDocker
}

// cutAfterTimestamp removes the rest of a wrapper that starts with a time.
func (u *unwrapper) cutAfterTimestamp(text string) (string, wrappers) {
	if stream, rest := cutWord(text); stream == "stdout" || stream == "stderr" {
		if tag, message, _ := strings.Cut(rest, " "); tag == "F" || tag == "P" {
			return u.join(stream, message, tag == "P"), inCRI
		}
	}
	if message, ok := cutSyslogTag(text); ok {
		return message, inSyslog
	}
	return text, inTimestamp
}

// joining reports whether a split line is incomplete.
func (u *unwrapper) joining() bool { return len(u.parts[0])+len(u.parts[1]) > 0 }

// join returns the whole line that text completes, or "" if text is partial.
func (u *unwrapper) join(stream, text string, partial bool) string {
	parts := &u.parts[0]
	if stream == "stderr" {
		parts = &u.parts[1]
	}
	if !partial && len(*parts) == 0 {
		return text
	}
	if len(*parts) < maxLine {
		*parts = append(*parts, text...)
	}
	if partial {
		return ""
	}
	text, *parts = string(*parts), nil
	return text
}

// cutSyslog removes a header of RFC 5424 or RFC 3164. Files usually omit the priority.
func cutSyslog(line string) (string, wrappers) {
	if priority, rest, ok := strings.Cut(line, ">"); ok && line[0] == '<' && isDigits(priority[1:]) {
		line = rest
	}
	word, rest := cutWord(line)
	switch {
	case word == "1":
		return cutStructuredData(skipWords(rest, 5)), inSyslog // time, host, program, process and message ID
	case isMonth(word):
		rest = skipWords(rest, 2) // day and time
	case !isTimestamp(word):
		return "", 0
	}
	if message, ok := cutSyslogTag(rest); ok {
		return message, inSyslog
	}
	return "", 0
}

// cutSyslogTag removes "host program[pid]: ", in which the host is optional.
func cutSyslogTag(text string) (string, bool) {
	for range 2 {
		var word string
		if word, text = cutWord(text); strings.ContainsAny(word, `{"`) {
			break
		}
		if strings.HasSuffix(word, ":") && word != "unix:" && !isAddress(word) {
			return text, true
		}
	}
	return "", false
}

// cutStructuredData removes the "-" or the bracketed elements before an RFC 5424 message.
func cutStructuredData(text string) string {
	for i := 0; i < len(text); i++ {
		switch {
		case text[i] == '\\':
			i++
		case text[i] == ' ' && (text[0] != '[' || text[i-1] == ']' && text[i-2] != '\\'):
			return strings.TrimPrefix(text[i+1:], "\ufeff")
		}
	}
	return ""
}

// withoutColor removes leading spaces and color codes, which Compose writes around its prefix.
func withoutColor(text string) string {
	for {
		text = strings.TrimLeft(text, " ")
		code, ok := strings.CutPrefix(text, "\x1b[")
		if !ok {
			return text
		}
		text = strings.TrimPrefix(strings.TrimLeft(code, "0123456789;"), "m")
	}
}

func isMonth(word string) bool {
	return len(word) == 3 && strings.Contains("Jan Feb Mar Apr May Jun Jul Aug Sep Oct Nov Dec", word)
}
