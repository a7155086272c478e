package api

import (
	"encoding/json/v2"
	"math/big"
	"strconv"
	"strings"
)

// A Count is a number of events. It decodes from any JSON number with an integer value, such as
// 2.0 or 1e3, because many encoders write computed numbers that way.
type Count int64

// UnmarshalJSON decodes an integer exactly.
func (c *Count) UnmarshalJSON(data []byte) error {
	text := string(data)
	if n, err := strconv.ParseInt(text, 10, 64); err == nil {
		*c = Count(n)
		return nil
	}
	// The bounds keep exact arithmetic cheap.
	if _, exponent, _ := strings.Cut(strings.ToLower(text), "e"); len(text) <= 64 && len(exponent) <= 4 {
		if r, ok := new(big.Rat).SetString(text); ok && r.IsInt() && r.Num().IsInt64() {
			*c = Count(r.Num().Int64())
			return nil
		}
	}
	return json.Unmarshal(data, (*int64)(c)) // for its error
}
