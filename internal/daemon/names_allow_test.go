package daemon

import (
	"fmt"
	"strings"
	"testing"
)

func TestCommandsSayThatACallerIsAllowed(t *testing.T) {
	h, _ := ruled(t, "caller: secret X-Api-Key\nallow: [partner, 10.0.0.0/8]\nlimits: {api: 2/h}\nroutes: {default: api}")
	for name, want := range map[string]bool{"partner": true, "10.1.2.3": true, "other": false} {
		_, ban := call(t, h, "POST", "/v1/ban", `{"limit":"api","key":"`+name+`","for":60}`)
		_, lookup := call(t, h, "GET", "/v1/lookup?key="+name, "")
		for words, got := range map[string]any{"listed under allow": ban, "on the allow list": lookup} {
			if strings.Contains(fmt.Sprint(got), words) != want {
				t.Errorf("%s: got %v, want a mention of allow: %t", name, got, want)
			}
		}
	}
}
