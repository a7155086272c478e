package api

import (
	"cmp"
	"encoding/json"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/stint-go/stint/internal/text/escape"
)

// TimeAdvice says how to write the text for [ParseTime].
const TimeAdvice = "use an RFC 3339 time with its offset, such as 2030-01-31T00:00:00Z"

var timeParts = regexp.MustCompile(`^(\d{4}-\d\d-\d\d)[T ](\d\d:\d\d)(:\d\d(?:[.,]\d+)?)? ?(?:Z|UTC|GMT|([+-]\d\d)(?::?(\d\d))?(?: [A-Z]+)?)$`)

// ParseTime parses RFC 3339 and the variants that Python, Go, PostgreSQL and date print. It
// rejects a date or time without an offset, which names no single instant.
func ParseTime(text string) (t time.Time, ok bool) {
	m := timeParts.FindStringSubmatch(strings.ToUpper(strings.TrimSpace(text)))
	if m == nil {
		return t, false
	}
	t, err := time.Parse(time.RFC3339, m[1]+"T"+m[2]+cmp.Or(m[3], ":00")+cmp.Or(m[4], "+00")+":"+cmp.Or(m[5], "00"))
	return t, err == nil
}

// Until is the time at which an override ends. It decodes with [ParseTime].
type Until struct{ time.Time }

// UnmarshalJSON leaves u unchanged for null.
func (u *Until) UnmarshalJSON(data []byte) error {
	if string(data) == "null" {
		return nil
	}
	var text string
	ok := json.Unmarshal(data, &text) == nil
	if ok {
		u.Time, ok = ParseTime(text)
	}
	if !ok {
		return fmt.Errorf("until is %.64s: %s", escape.Line(string(data)), TimeAdvice)
	}
	return nil
}
