// Package quantity parses counts, durations and rates as people type them. It accepts a
// spelling that has one meaning, and names both readings of one that has two.
//
// Errors continue a sentence that starts with the input, as in `"5m" is ambiguous: …`.
package quantity

import (
	"errors"
	"fmt"
	"math/big"
	"regexp"
	"strings"
)

// ErrSyntax means that the text is not a quantity of the requested kind.
var ErrSyntax = errors.New("is not recognized")

func ambiguous(first, second string) error {
	return fmt.Errorf("is ambiguous: write %s or %s", first, second)
}

var (
	countPattern = regexp.MustCompile(`^([+-]?[\d.][\d.,_'’ ]*?(?:[eE]\+?\d\d?)?) ?([A-Za-z]*)$`)
	eventNoun    = regexp.MustCompile(`(?i) ?(r|x|(req|request|event|call|hit|token|byte|op|msg|message|attempt|time)s?|query|queries|tries)$`)

	dotGroup = regexp.MustCompile(`^[1-9]\d{0,2}\.\d{3}$`)
	grouped  = regexp.MustCompile(`^[1-9]\d{0,2}((,\d\d)*(,\d{3})+|([_'’ ]\d{3})+|(\.\d{3}){2,})$`)
	decimal  = regexp.MustCompile(`^[+-]?(\d+\.?|\d*[.,]\d+)([eE]\+?\d+)?$`)
	nonDigit = regexp.MustCompile(`\D`)
)

var multipliers = map[string]int64{
	"": 1, "k": 1e3, "m": 1e6, "g": 1e9,
	"thousand": 1e3, "million": 1e6, "billion": 1e9,
	"kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40,
	"kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40,
}

// Count parses a number of events, such as 100, 1,000, 1.5k, 10MB or "20 requests". The
// result may be fractional or negative.
func Count(text string) (*big.Rat, error) {
	m := countPattern.FindStringSubmatch(eventNoun.ReplaceAllString(text, ""))
	if m == nil {
		return nil, ErrSyntax
	}
	digits, suffix := m[1], m[2]
	n, ok := number(digits)
	factor, known := multipliers[strings.ToLower(suffix)]
	switch {
	case ok && suffix == "B":
		return nil, ambiguous(digits+" for bytes", digits+"G for billions")
	case !ok || !known:
		return nil, ErrSyntax
	case dotGroup.MatchString(digits):
		return nil, ambiguous(strings.Replace(digits, ".", "", 1)+suffix+" if the dot separates thousands", digits+"0"+suffix+" if it is a decimal point")
	case suffix == "m":
		return nil, ambiguous(digits+"M for millions", n.Quo(n, big.NewRat(1000, 1)).FloatString(4)+" for thousandths")
	}
	n.Mul(n, big.NewRat(factor, 1))
	if prefix, ok := strings.CutSuffix(suffix, "b"); ok {
		return nil, ambiguous(digits+prefix+"B for bytes", n.Quo(n, big.NewRat(8, 1)).FloatString(0)+" for that many bits, counted in bytes")
	}
	return n, nil
}

// number parses digits with group separators, or with a decimal point or comma.
func number(text string) (*big.Rat, bool) {
	switch {
	case grouped.MatchString(text):
		text = nonDigit.ReplaceAllString(text, "")
	case !decimal.MatchString(text):
		return nil, false
	}
	return new(big.Rat).SetString(strings.Replace(text, ",", ".", 1))
}
