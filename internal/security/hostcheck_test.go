package security

import (
	"net/http/httptest"
	"strings"
	"testing"
)

func TestNames(t *testing.T) {
	list, err := ParseHosts([]string{" Stint.Example:8080", "*.corp.example", "::1", ""})
	if err != nil {
		t.Fatal(err)
	}
	for want, urls := range map[bool]string{
		true:  "http://localhost:1 http://a.localhost http://192.0.2.1 http://[::1]:1 http://STINT.example.:1 http://a.b.corp.example https://other.example",
		false: "http://other.example http://localhost.example http://127.0.0.1.example http://xcorp.example http://xstint.example",
	} {
		for url := range strings.FieldsSeq(urls) {
			r := httptest.NewRequest("POST", url, nil)
			r.Header.Set("Origin", url)
			if list.Allows(r) != want || !(HostList{"*"}).Allows(r) {
				t.Errorf("%s: want allowed = %v, and true under *", url, want)
			}
		}
	}
	for _, bad := range []string{"http://a.example", "a b", "*a.example", "a.*"} {
		if _, err := ParseHosts([]string{bad}); err == nil {
			t.Errorf("ParseHosts accepted %q", bad)
		}
	}
}

func TestClients(t *testing.T) {
	for header, want := range map[string]bool{
		"User-Agent: curl/8.5.0": true,
		"Sec-Fetch-Mode: cors":   true,
		"User-Agent: Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4": true,

		"User-Agent: Mozilla/5.0 (KHTML, like Gecko) Chrome/130.0": false,
		"User-Agent: Mozilla/5.0 Gecko/20100101 Firefox/130.0":     false,
		"Origin: null":                false,
		"Sec-Fetch-Site: same-origin": false,
		"Priority: ":                  false,
	} {
		r := httptest.NewRequest("GET", "http://other.example", nil)
		name, value, _ := strings.Cut(header, ": ")
		r.Header.Set(name, value)
		if got := HostList(nil).Allows(r); got != want {
			t.Errorf("%s: allowed = %v, want %v", header, got, want)
		}
	}
}
