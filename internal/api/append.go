package api

import (
	"encoding/json"
	"strconv"
)

// AppendDecision appends what package json writes for d or, if there are results, for a
// [TakeAllResponse], without reflection. Durations must come from [Seconds], whose values are
// finite and need no exponent.
func AppendDecision(b []byte, d *Decision, results ...Decision) []byte {
	b = strconv.AppendBool(append(b, `{"ok":`...), d.OK)
	b = appendString(append(b, `,"limit":`...), d.Limit)
	b = strconv.AppendInt(append(b, `,"remaining":`...), d.Remaining, 10)
	b = appendSeconds(append(b, `,"retry_after":`...), d.RetryAfter)
	b = appendSeconds(append(b, `,"reset_after":`...), d.ResetAfter)
	if d.Delay != 0 {
		b = appendSeconds(append(b, `,"delay":`...), d.Delay)
	}
	b = appendString(append(b, `,"source":`...), d.Source.String())
	if d.Rate != "" {
		b = appendString(append(b, `,"rate":`...), d.Rate)
	}
	if d.Owner {
		b = append(b, `,"owner":true`...)
	}
	if d.Banned {
		b = append(b, `,"banned":true`...)
	}
	if d.DryRun {
		b = append(b, `,"dry_run":true`...)
	}
	if d.WouldDeny {
		b = append(b, `,"would_deny":true`...)
	}
	if len(results) > 0 {
		b = append(b, `,"results":[`...)
		for i := range results {
			b = append(AppendDecision(b, &results[i]), ',')
		}
		b[len(b)-1] = ']'
	}
	return append(b, '}')
}

func appendSeconds(b []byte, seconds float64) []byte {
	return strconv.AppendFloat(b, seconds, 'f', -1, 64)
}

// appendString leaves any string that may need escapes to package json.
func appendString(b []byte, s string) []byte {
	for _, c := range []byte(s) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' || c == '<' || c == '>' || c == '&' {
			quoted, _ := json.Marshal(s) // a string cannot fail
			return append(b, quoted...)
		}
	}
	return append(append(append(b, '"'), s...), '"')
}
