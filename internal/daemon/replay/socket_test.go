package replay

import (
	"fmt"
	"strings"
	"testing"
)

// An nginx that listens on a Unix socket logs every client as unix:.
func TestLogOfUnixSocket(t *testing.T) {
	var log string
	for i := range 50 {
		log += fmt.Sprintf(`unix: - - [29/Mar/2025:12:00:00 +0000] "GET / HTTP/1.1" 200 5 "-" "curl/8" "203.0.113.%d"`+"\n", i)
	}
	r := run(t, "trusted_proxies: [unix:]\nroutes: {default: 10/h}", log)
	if r.Requests != 50 || r.Denied != 0 || len(r.Notes) > 0 {
		t.Errorf("trusted: denied %d of %d, with notes %q", r.Denied, r.Requests, r.Notes)
	}
	r = run(t, "trusted_proxies: [127.0.0.1]\nroutes: {default: 10/h}", log)
	if r.Denied != 40 || len(r.Notes) != 1 || !strings.Contains(r.Notes[0], "such as unix:. If that is your proxy, add it") {
		t.Errorf("not trusted: denied %d, with notes %q", r.Denied, r.Notes)
	}
}
