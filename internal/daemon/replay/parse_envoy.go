package replay

import (
	"slices"
	"strings"
)

var (
	envoyFormat = &format{name: "Envoy", server: "Envoy", client: "the last address of X-Forwarded-For", forwarded: "X-Forwarded-For"}
	istioFormat = &format{name: "Istio", server: "Envoy", client: "DOWNSTREAM_REMOTE_ADDRESS", forwarded: "X-Forwarded-For"}
)

// envoy parses the default text formats, from after the quote that opens the request:
//
//	request" status flags [details] received sent duration upstream-time
//	"forwarded" "agent" "id" "authority" "upstream" [cluster upstream-local local remote …]
//
// The parts in brackets are Istio's. Envoy does not escape quotes.
func (p *parser) envoy(stamp, text string) (e *entry, err error) {
	e = p.newEntry(envoyFormat)
	request, text, _ := cutRequest(text)
	status, text := cutWord(text)
	text, found := cutEnvoyNumbers(text)
	if !found || !e.setStatus(status) {
		return nil, errFormat
	}
	e.setRequest(request)

	quoted, unquoted := text, ""
	end := strings.LastIndexByte(text, '"')
	cut := end < 1 || text[end-1] == ' ' // the last quote opens a field
	if !cut {
		quoted, unquoted = text[:end], text[end+1:]
	}

	values := strings.Split(quoted, `" "`)
	const before = 4 // fields before the upstream; quotes in the agent make it seem more
	if i := slices.IndexFunc(values[min(before, len(values)):], isUpstream); i >= 0 {
		e.host = strings.TrimPrefix(values[before+i-1], "-")
		p.keep(e, "User-Agent", strings.Join(values[1:before+i-2], `" "`))
		p.keep(e, "X-Request-Id", values[before+i-2])
		if values[before+i] == "-" {
			e.setNoBackend()
		}
	} else if cut && endsInAddress(values[0]) {
		e.traits |= cutShort
	} else {
		return nil, errFormat
	}

	if words := strings.Fields(unquoted); len(words) >= 4 && isAddress(words[3]) {
		e.format, e.client, e.forwarded = istioFormat, words[3], strings.TrimPrefix(values[0], "-")
		e.setDirection(words[0])
	} else {
		e.setChain(values[0])
	}
	e.at, err = parseTime(stamp)
	return e, err
}

// setDirection reads the name of an upstream cluster of Istio, such as inbound|80||.
func (e *entry) setDirection(cluster string) {
	switch direction, _, _ := strings.Cut(cluster, "|"); direction {
	case "inbound":
		e.traits |= inbound
	case "outbound", "PassthroughCluster":
		e.traits |= outbound
	}
}

// cutEnvoyNumbers returns what follows the first quote that comes after four numbers.
func cutEnvoyNumbers(text string) (rest string, found bool) {
	for numbers := 0; text != ""; {
		if numbers >= 4 && text[0] == '"' {
			return text[1:], true
		}
		var word string
		if word, text = cutWord(text); isDigits(word) || word == "-" && numbers > 0 {
			numbers++
		} else {
			numbers = 0
		}
	}
	return "", false
}

func isUpstream(text string) bool {
	return text == "-" || strings.ContainsAny(text, ":/@")
}
