package httplimit

import (
	"bytes"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// documented lists the options for each section of testdata/responses.md, in order.
var documented = []struct {
	o          Options
	accept     string
	denialOnly bool
}{
	{},
	{o: Options{Headers: Headers{Dialects: []Dialect{Draft06}}}},
	{o: Options{Headers: Headers{Dialects: []Dialect{XRateLimit}, Reset: ResetUnix}}},
	{o: Options{Headers: Headers{Dialects: []Dialect{XRateLimit}, Reset: ResetDelta, Backoff: true}}},
	{o: Options{Headers: Headers{Dialects: []Dialect{XRateLimit}, Reset: ResetUnixMS}}},
	{o: Options{Headers: Headers{Dialects: []Dialect{XRateLimit}, Reset: ResetRFC3339}}},
	{o: Options{Headers: Headers{Dialects: []Dialect{Draft11, XRateLimit}, Reset: ResetUnix}}},
	{o: Options{Headers: Headers{Dialects: []Dialect{NoHeaders}}}},
	{o: Options{Body: BodyJSON, DocumentationURL: "https://example.com/limits", UpgradeURL: "https://example.com/more"}, denialOnly: true},
	{o: Options{DocumentationURL: "https://example.com/limits"}, accept: "text/plain", denialOnly: true},
}

// The example responses match a real server's, except for timestamps.
func TestDocumentedAnswers(t *testing.T) {
	var all []string
	for _, d := range documented {
		all = append(all, answers(t, d.o, d.accept, d.denialOnly)...)
	}
	checkExamples(t, "testdata/responses.md", all)
}

// checkExamples compares the HTTP responses in a Markdown file with want.
func checkExamples(t *testing.T, file string, want []string) {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	blocks := regexp.MustCompile("(?s)```\n(HTTP/.*?)```").FindAllSubmatch(text, -1)
	if len(blocks) != len(want) {
		t.Fatalf("%s has %d responses, want %d", file, len(blocks), len(want))
	}
	for i, block := range blocks {
		if got := timeless(string(block[1])); got != want[i] {
			t.Errorf("%s, response %d:\n%s\nthe server sends:\n%s", file, i, got, want[i])
		}
	}
}

// answers returns the first and third response under a limit of two per minute.
func answers(t *testing.T, o Options, accept string, denialOnly bool) (all []string) {
	o.Rules = []Rule{{Limit: limit(t, "api", "2/min")}}
	mw, err := New(alone(t), o)
	if err != nil {
		t.Fatal(err)
	}
	server := httptest.NewServer(mw(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "item") })))
	defer server.Close()
	for i := range 3 {
		req, err := http.NewRequest("GET", server.URL, nil)
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Accept", accept)
		resp, err := server.Client().Do(req)
		if err != nil {
			t.Fatal(err)
		}
		var b bytes.Buffer
		if err := resp.Write(&b); err != nil {
			t.Fatal(err)
		}
		if i == 2 || i == 0 && !denialOnly {
			all = append(all, timeless(b.String()))
		}
	}
	return all
}

// times matches dates and absolute reset times.
var times = regexp.MustCompile(`Date: .*|\d{4}-\d\d-\d\dT\d\d:\d\d:\d\dZ|\b\d{10,13}\b`)

// timeless sorts the headers of a response and masks its timestamps.
func timeless(answer string) string {
	answer = strings.ReplaceAll(answer, "\r\n", "\n")
	head, body, _ := strings.Cut(answer, "\n\n")
	lines := strings.Split(head, "\n")
	slices.Sort(lines[1:])
	return times.ReplaceAllString(strings.Join(lines, "\n")+"\n\n"+body, "TIME")
}
