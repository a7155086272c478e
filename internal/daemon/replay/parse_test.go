package replay

import (
	"strings"
	"testing"
)

func TestClientAfterGrepPrefix(t *testing.T) {
	for _, prefix := range []string{"", "access.log:", "/var/log/nginx/access.log.2.gz:", "access.log:17000:", "(standard input):"} {
		var log string
		for _, client := range []string{"192.0.2.1", "192.0.2.2", "192.0.2.1:4711", "2001:db8::1", "2001:db8::2"} {
			log += logLine(prefix+client, noon, "/", 200)
		}
		r := run(t, "routes: {default: 1/h}", log)
		if r.Denied != 2 || len(r.Callers) != 2 || r.Callers[0].Name != "192.0.2.1" || len(r.Notes) > 0 {
			t.Errorf("%q: got %d denied, callers %v and notes %q", prefix, r.Denied, r.Callers, r.Notes)
		}
	}
}

func TestNotesClientsWithoutAddress(t *testing.T) {
	for _, client := range []string{"-", "unix:", "a.example", "<134>1 2025-03-29T12:00:00Z web nginx - - - a.example"} {
		r := run(t, "routes: {default: 1/h}", hits(0)+strings.Repeat(logLine(client, noon, "/", 200), 2))
		if len(r.Notes) != 1 || !strings.Contains(r.Notes[0], "not an IP address: 2.") {
			t.Errorf("%q: got notes %q", client, r.Notes)
		}
	}
}
