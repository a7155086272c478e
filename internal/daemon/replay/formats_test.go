package replay

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
)

const (
	logged   = `[03/Mar/2026:10:00:00 +0000] "GET /a HTTP/1.1" 200 5 "-" "curl/8"`
	iso      = "2026-03-03T10:00:00.123Z"
	trusting = "trusted_proxies: [10.0.0.0/8]\n"
	daily    = "routes: {/a: 1/day}"
	byHost   = "routes: {api.example.com/a: 1/day}"
)

// threeLines returns a line for each of three requests. With the right client in place of
// CLIENT, 1/day denies one.
func threeLines(line string) (log string) {
	for _, client := range []string{"203.0.113.1", "203.0.113.2", "203.0.113.2"} {
		log += strings.ReplaceAll(line, "CLIENT", client) + "\n"
	}
	return log
}

func deniedOne(r *Report) bool {
	return r.Requests == 3 && r.Denied == 1 && r.Callers[0].Name == "203.0.113.2"
}

// aboveTotals returns the part of the printed report that precedes the totals.
func aboveTotals(t *testing.T, r *Report) string {
	above, _, _ := strings.Cut(outputs(t, r), "\nrequests:")
	return above
}

func prefixed(prefix string) func(string) string {
	return func(line string) string { return prefix + line }
}

func dockerLine(text string) string {
	quoted, _ := json.Marshal(text)
	return fmt.Sprintf(`{"log":%s,"stream":"stdout","time":%q}`, quoted, iso)
}

var wrappings = map[string]func(line string) string{
	"none":             prefixed(""),
	"Compose":          prefixed("web-1  | "),
	"Compose colors":   prefixed("\x1b[36mweb_1  |\x1b[0m \x1b[0;33;1mnginx.1 | \x1b[0m"),
	"Compose times":    prefixed("web-1  | " + iso + " "),
	"kubectl times":    prefixed(iso + " "),
	"kubectl prefix":   prefixed("[pod/web-7d9/proxy] "),
	"kubectl both":     prefixed("[pod/web-7d9/proxy] 2026-03-03T11:00:00.1+01:00 "),
	"CRI":              prefixed(iso + " stdout F "),
	"RFC 3164":         prefixed("<190>Mar  3 10:00:00 web1 nginx: "),
	"journal":          prefixed("Mar 03 10:00:00 web1 caddy[17]: "),
	"rsyslog":          prefixed(iso + " 10.0.0.3 proxy[17]: "),
	"RFC 5424":         prefixed("<190>1 " + iso + " web1 nginx - - - "),
	"RFC 5424 data":    prefixed("<190>1 " + iso + ` web1 nginx 17 - [a b="c\] d"][e] ` + "\ufeff"),
	"grep":             prefixed("logs/access.log:17000:"),
	"grep of CRI":      prefixed("0.log:" + iso + " stdout F "),
	"Docker json-file": func(line string) string { return dockerLine(line + "\n") },
	"CRI in parts": func(line string) string {
		first, second, _ := strings.Cut(line, "/")
		return iso + " stdout P " + first + "\n" + iso + " stderr F \n" + iso + " stdout F /" + second
	},
}

func wrapLines(log string, wrap func(string) string) (wrapped string) {
	for line := range strings.Lines(log) {
		wrapped += wrap(strings.TrimSuffix(line, "\n")) + "\n"
	}
	return wrapped
}

// proxiedLines are requests for api.example.com/a that came through the proxy 10.0.0.9.
var proxiedLines = []struct{ format, line string }{
	{"combined", `api.example.com 10.0.0.9 - - ` + logged + ` "CLIENT"`},
	{"combined", `api.example.com:443 CLIENT, 10.0.0.9 - - ` + logged},
	{"combined", `api.example.com unknown,CLIENT,10.0.0.8, 10.0.0.9 - - ` + logged},
	{"Traefik CLF", `api.example.com CLIENT, 10.0.0.9 - - ` + logged + ` 7 "web@file" "http://10.1.0.1:80" 3ms`},
	{"Caddy JSON", `{"ts":1772532000,"request":{"remote_ip":"10.0.0.9","client_ip":"CLIENT","method":"GET","host":"api.example.com","uri":"/a"}}`},
	{"Caddy JSON", `{"ts":1772532000,"status":"200","request":{"remote_ip":"10.0.0.9","method":"GET","host":"api.example.com","uri":"/a","headers":{"X-Forwarded-For":["CLIENT","10.0.0.8"]}}}`},
	{"Traefik JSON", `{"ClientAddr":"10.0.0.9:4711","ClientHost":"CLIENT","RequestHost":"api.example.com","RequestMethod":"GET","RequestPath":"/a","DownstreamStatus":0,"StartUTC":"` + iso + `"}`},
	{"Traefik JSON", `{"ClientHost":"CLIENT, 10.0.0.9","RequestAddr":"api.example.com:80","RequestMethod":"GET","RequestPath":"/a","StartUTC":"` + iso + `"}`},
	{"Envoy", `[` + iso + `] "GET /a?q=" HTTP/2" 0 DC 0 5 3 - "CLIENT,10.0.0.9" "a" "b" "id" "api.example.com" "10.1.0.1:80"`},
	{"Istio", `[` + iso + `] "GET /a HTTP/1.1" 503 UF reset - "TLS error: 1 2" 0 5 3 2 "CLIENT,10.0.0.9" "curl/8" "id" "api.example.com" "10.1.0.1:80" outbound|80||api 10.1.0.2:4 10.1.0.2:80 10.0.0.9:4711 - default`},
	{"Envoy JSON", `{"start_time":"` + iso + `","method":"GET","path":"/a","response_code":200,"authority":"api.example.com","x_forwarded_for":"CLIENT","downstream_remote_address":"10.0.0.9:4711"}`},
	{"Envoy JSON", `{":authority":"api.example.com","method":"GET","response_code":"200","start_time":"` + iso + `","user-agent":null,"x-envoy-origin-path":"/a","x-forwarded-for":"CLIENT,10.0.0.9"}`},
}

func istioLine(direction, client string) string {
	return fmt.Sprintf(`[%s] "GET /a HTTP/1.1" 200 - via_upstream - "-" 0 5 3 2 "-" "curl/8" "id" "api" "10.1.0.1:80" %s|80|| 127.0.0.6:4 10.1.0.1:80 %s:4711 - default`,
		iso, direction, client)
}

func istioJSON(direction, client string) string {
	return fmt.Sprintf(`{"start_time":%q,"method":"GET","path":"/a","response_code":200,"upstream_cluster":"%s|80||","downstream_remote_address":"%s:4711"}`,
		iso, direction, client)
}

func TestFormatsInWrappers(t *testing.T) {
	for _, c := range proxiedLines {
		for name, wrap := range wrappings {
			r, err := Run(t.Context(), Config{Rules: parseRules(t, trusting+byHost), Top: 1}, Log{"log", strings.NewReader(wrapLines(threeLines(c.line), wrap))})
			if err != nil {
				t.Errorf("%s in %s: %v", c.format, name, err)
				continue
			}
			first, _, _ := strings.Cut(outputs(t, r), "\n")
			if !deniedOne(r) || len(r.Notes) > 0 || !strings.HasPrefix(first, "format:") || !strings.Contains(first, c.format) {
				t.Errorf("%s in %s:\n%s", c.line, name, aboveTotals(t, r))
			}
		}
	}
}

func TestNotesUnusedForwardedAddresses(t *testing.T) {
	for _, c := range proxiedLines {
		r := run(t, daily, threeLines(c.line))
		if above := aboveTotals(t, r); r.Denied != 2 || !strings.Contains(above, "not used: 3.") || !strings.Contains(above, "10.0.0.9") {
			t.Errorf("%s:\n%s", c.line, above)
		}
	}
}

func TestDirectClients(t *testing.T) {
	const alb = ` ` + iso + ` app/lb/1 CLIENT:4711 - -1 -1 -1 460 - 3 5 "GET https://api.example.com:443/a HTTP/2.0" "curl/8" - -`
	for _, line := range []string{
		`h2` + alb,
		`https` + alb + ` arn "Root=1" "api.example.com" "-" 0 ` + iso + ` "forward"`,
		`CLIENT - - [03/Mar/2026:10:00:00 +0000] "GET /a HTTP/1.1" 0 0`,
		`CLIENT - - [03/Mar/2026:10:00:00 +0000] "GET /a?"b HTTP/1.1" - - "-" "-" 1 "-" "-" 0ms`,
		`CLIENT - - [03/Mar/2026:10:00:00 +0000] "GET /a HTTP/1.1" 200 5 "-" "Mozilla/5.0 (cut`,
		`CLIENT - - ` + logged + ` "CLIENT"`,
		`[` + iso + `] "GET /a HTTP/2" 200 - 0 5 3 2 "CLIENT" "Mozilla/5.0 (cut`,
		`[` + iso + `] "GET /a HTTP/2" 200 - 0 5 3 2 "CLIENT" "curl/8" "`,
		`{"ClientHost":"CLIENT","RequestMethod":"GET","RequestPath":"/a","StartUTC":"2026-03-03 10:00:00.1Z"}`,
		`CLIENT - [CLIENT] - - ` + logged,
		`CLIENT - - ` + logged + ` 80 0.001 [default-web-80] [] 192.0.2.80:8080 5 0.001 200 0a1b`,
		`CLIENT - - ` + logged + ` proxy=10.0.0.9 xff="CLIENT" "Chrome/120.0.0.0" 10:00:00`,
		istioLine("outbound", "CLIENT"), // a gateway
		`{"ClientHost":"CLIENT","RequestMethod":"GET","RequestPath":"/a","DownstreamStatus":200,"StartUTC":"` + iso + `"}`,
		istioLine("inbound", "CLIENT"),
	} {
		if r := run(t, daily, threeLines(line)); !deniedOne(r) || len(r.Notes) > 0 {
			t.Errorf("%s:\n%s", line, outputs(t, r))
		}
	}
}

func TestDoubtsStandAboveTotals(t *testing.T) {
	for _, c := range []struct {
		rules, line, want string
		denied            int64
	}{
		{trusting + daily, `api.example.com 10.0.0.9 - - ` + logged + ` "CLIENT:8080"`, "needs the header X-Forwarded-For", 2},
		{trusting + daily, `10.0.0.9 - - ` + logged + ` "192.0.2.80:80, 192.0.2.81:80"`, "taken for backends", 2},
		{trusting + daily, `10.0.0.9 - - ` + logged + ` "CLIENT:51234"`, "taken for X-Forwarded-For", 1},
		{trusting + daily, `10.0.0.9 - - ` + logged + ` "CLIENT, 172.16.0.1"`, "172.16.0.1", 2},
		{trusting + daily, `10.0.0.9 - - ` + logged + ` "203.0`, "cut short: 3.", 2},
		{daily, `"CLIENT, 10.0.0.8" 10.0.0.9 - - ` + logged, "not used: 3.", 2},
		{daily, `{"ts":1772532000,"request":{"remote_ip":"192.0.2.9","method":"GET","uri":"/a","headers":{"X-Real-Ip":["CLIENT"]}}}`, "X-Real-Ip", 2},
		{daily, `10.0.0.9 - - ` + logged, "private addresses", 2},
		{trusting + daily, `10.0.0.9 - - ` + logged + ` "CLIENT, 198.51.100.7"`, "such as 198.51.100.7", 2},
		{trusting + daily, `CLIENT, 198.51.100.7 - - ` + logged, "such as 198.51.100.7", 2},
		{trusting + daily, `10.0.0.9 - - ` + logged + ` "192.0.2.80"`, "same forwarded address, 192.0.2.80", 2},
		{trusting + daily, `10.0.0.9 - - ` + logged + ` "192.0.2.80" "CLIENT"`, "another public address: 3.", 2},
		{daily, `198.51.100.7 - - ` + logged + ` 0.003 "CLIENT"`, "another public address: 3.", 2},
		{daily, `198.51.100.7 - - ` + logged + ` "api.example.com" "CLIENT, 10.0.0.9"`, "another public address: 3.", 2},
		{daily, `198.51.100.7 - - ` + logged + ` xff=2001:db8::1`, "another public address: 3.", 2},
		{daily, `198.51.100.7 - CLIENT ` + logged, "another public address: 3.", 2},
		{daily, `198.51.100.7 - - [03/Mar/2026:10:00:00 +0000] "GET /a HTTP/1.1" 200 5 "CLIENT"`, "another public address: 3.", 2},
		{daily, istioLine("inbound", "CLIENT") + "\n" + istioLine("outbound", "10.1.0.1"), "Outbound requests beside inbound ones: 3.", 3},
		{daily, istioJSON("inbound", "CLIENT") + "\n" + istioJSON("outbound", "10.1.0.1"), "Outbound requests beside inbound ones: 3.", 3},
		{daily, `CLIENT 192.0.2.9 - - ` + logged, "two addresses", 2},
		{daily, `web-7d9 proxy CLIENT - - ` + logged, "unknown text", 1},
		{daily, `[` + iso + `] "GET /a HTTP/2" 200 - 0 5 3 2 "-" "curl/8" "id" "api" "10.1.0.1:80"`, "not an IP address: 3.", 2},
		{byHost, iso + ` CLIENT - - ` + logged, "needs the header Host", 0},
		{byHost, `1772532000.123 CLIENT - - ` + logged, "needs the header Host", 0},
		{byHost, `web-7d9 CLIENT - - ` + logged, "taken for the host", 0},
		{"trusted_proxies: []\nroutes: {/a/*: 1/day}", `CLIENT - - ` + logged, "rules.yaml:2:", 0},
		{daily, `CLIENT - - ` + logged + "\n" + `CLIENT - - ` + logged + ` 7 "r" "u" 3ms`, "counts twice", 4},
	} {
		r := run(t, c.rules, threeLines(c.line))
		if above := aboveTotals(t, r); r.Denied != c.denied || !strings.Contains(above, c.want) {
			t.Errorf("%s: got %d denied, want %d and %q in:\n%s", c.line, r.Denied, c.denied, c.want, above)
		}
	}
}

func TestRefusesUnknownFormats(t *testing.T) {
	for _, line := range []string{
		`{"time":"` + iso + `","remote_addr":"CLIENT","request":"GET /a HTTP/1.1","status":200}`,
		`{"time":"` + iso + `","level":"INFO","msg":"request","method":"GET","path":"/a","status":200}`,
		`[GIN] 2026/03/03 - 10:00:00 | 200 | 1ms | CLIENT | GET "/a"`,
		`CLIENT:4711 [03/Mar/2026:10:00:00.123] web api/a 0/0/1/2/3 200 5 - - ---- 1/1/0/0/0 0/0 "GET /a HTTP/1.1"`,
		`[` + iso + `] "GET /a HTTP/1.1" 200 "CLIENT" "curl/8"`,
		`[` + iso + `] "GET /a HTTP/1.1" 200 - 0 5 3 2 "CLIENT" "curl/8"`,
		`some other prefix - - ` + logged,
	} {
		for name, wrap := range wrappings {
			_, err := Run(t.Context(), Config{Rules: parseRules(t, daily)}, Log{"log", strings.NewReader(wrapLines(threeLines(line), wrap))})
			if err == nil || !strings.Contains(err.Error(), "unknown format") {
				t.Errorf("%s in %s: got %v", line, name, err)
			}
		}
	}
}

func TestRefusalOfCaddysConsoleLogNamesTheCure(t *testing.T) {
	const fields = `{"request": {"remote_ip": "CLIENT", "method": "GET", "host": "a.example.com", "uri": "/a", "headers": {"Accept": ["*/*"]}}, "status": 200}`
	for _, start := range []string{"2026/03/03 10:00:00.123\tINFO", "2026/03/03 10:00:00.123\t\x1b[34mINFO\x1b[0m", "1.772532e+09\tinfo", iso + "\tinfo"} {
		for name, wrap := range wrappings {
			log := wrapLines(threeLines(start+"\thttp.log.access.log0\thandled request\t"+fields), wrap)
			_, err := Run(t.Context(), Config{Rules: parseRules(t, daily)}, Log{"log", strings.NewReader(log)})
			if err == nil || !strings.Contains(err.Error(), `Caddy's JSON (set "format json"`) {
				t.Errorf("%q in %s: got %v", start, name, err)
			}
		}
	}
}

func TestJoinsLongDockerLines(t *testing.T) {
	log := wrapLines(threeLines(`10.0.0.9 - - `+logged+strings.Repeat(" ", dockerPart)+`"CLIENT"`), func(line string) string {
		return dockerLine(line[:dockerPart]) + "\n" + dockerLine(line[dockerPart:]+"\n")
	})
	if r := run(t, trusting+daily, log); !deniedOne(r) || len(r.Notes) > 0 {
		t.Error(outputs(t, r))
	}
}

func TestConcatenatedLogs(t *testing.T) {
	testkit.Long(t)
	const lines = 400
	padding := strings.Repeat("0", sortBytes/lines) + "\n"
	var replica strings.Builder
	for i := range lines {
		replica.WriteString(strings.Replace(logLine("192.0.2.1", noon.Add(time.Duration(i)*time.Minute), "/", 200), "\n", padding, 1))
	}
	log := replica.String() + replica.String() + "?\n"
	const rules = "routes: {default: 2/min}"
	if r := run(t, rules, log); r.Counts != (Counts{Requests: 2 * lines}) || r.Late > 0 || !strings.Contains(r.Notes[0], "log:801:") {
		t.Error(outputs(t, r))
	}
	pipe := io.MultiReader(strings.NewReader(replica.String()), strings.NewReader(log))
	if _, err := Run(t.Context(), Config{Rules: parseRules(t, rules)}, Log{"pipe", pipe}); err == nil || !strings.Contains(err.Error(), "out of order") {
		t.Errorf("got %v", err)
	}
}

func FuzzRun(f *testing.F) {
	for _, c := range proxiedLines {
		for _, wrap := range wrappings {
			f.Add(wrapLines(threeLines(c.line), wrap))
		}
	}
	set := parseRules(f, trusting+daily)
	f.Fuzz(func(t *testing.T, log string) {
		r, err := Run(t.Context(), Config{Rules: set, Top: 3}, Log{"log", strings.NewReader(log)})
		if err == nil && strings.Contains(outputs(t, r), "\x1b") {
			t.Error("the report has an escape character")
		}
	})
}

func TestDamagedLines(t *testing.T) {
	testkit.Long(t)
	p := parser{wanted: map[string]bool{"User-Agent": true}}
	for _, c := range proxiedLines {
		for _, wrap := range wrappings {
			whole := wrap(strings.ReplaceAll(c.line, "CLIENT", "203.0.113.1"))
			for i := range whole {
				for _, damaged := range []string{whole[:i], whole[i:], whole[:i] + whole[i+1:]} {
					if line, _ := new(unwrapper).unwrap(damaged); line != "" {
						if e, err := p.parse(line); err == nil && !e.isRequest() || err != nil && strings.Contains(err.Error(), "203.") {
							t.Fatalf("%q: got %+v and %v", damaged, e, err)
						}
					}
				}
			}
		}
	}
}
