package envoy

import (
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
)

// appendUTF8 appends text, and reads each byte that is not part of a UTF-8 character as Latin-1.
// That at most doubles the length.
//
// One replacement character for all such bytes would give "Jos\xe9" and "Jos\xe8" the same count.
// If the whole text were read as Latin-1, "é\xff" would escape a rule for "é*".
func appendUTF8(out, text []byte) []byte {
	for len(text) > 0 {
		r, size := utf8.DecodeRune(text)
		if size == 1 {
			r = rune(text[0])
		}
		out, text = utf8.AppendRune(out, r), text[size:]
	}
	return out
}

// textFields locates the text in a protobuf message. It maps the number of a string field to nil,
// and that of a nested message to its own textFields.
type textFields map[protowire.Number]textFields

var requestText = textFields{
	domainField:      nil,
	descriptorsField: {entriesField: {keyField: nil, valueField: nil}},
}

// appendRepaired appends an encoded message, with [appendUTF8] applied to its text.
func (fields textFields) appendRepaired(out, data []byte) []byte {
	if fields == nil {
		return appendUTF8(out, data)
	}
	for len(data) > 0 {
		number, kind, n := protowire.ConsumeField(data)
		if n < 0 {
			return append(out, data...) // for the decoder to reject
		}
		if nested, ok := fields[number]; ok && kind == protowire.BytesType {
			out = protowire.AppendTag(out, number, kind)
			start := len(out)
			out = nested.appendRepaired(out, bytesValue(data))
			out = slices.Insert(out, start, protowire.AppendVarint(nil, uint64(len(out)-start))...)
		} else {
			out = append(out, data[:n]...)
		}
		data = data[n:]
	}
	return out
}
