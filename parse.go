package stint

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"github.com/stint-go/stint/internal/validate"
)

// Keywords that can replace a rate.
const (
	wordUnlimited = "unlimited"
	wordBlocked   = "blocked"
)

// wordMonth is the only period without a fixed length.
const wordMonth = "month"

const options = "burst, algorithm, calendar, zone, mode, on_failure, near, name"

// ParseLimit parses the text form of a limit:
//
//	RATE [name=value …]
//
// RATE is events/period, "unlimited" or "blocked". Events is a whole number; 0
// denies everything. The period is a Go duration such as 10m or 1h30m, or one of
// s, sec, second, m, min, minute, h, hour, d, day, w, week and month. A month
// requires calendar=month. Each option may appear once, in any order:
//
//	burst=N          default: the event count; buckets only
//	algorithm=A      token-bucket (default), leaky-bucket, fixed-window,
//	                 sliding-window or sliding-log
//	calendar=C       day, week (from Monday) or month: fixed windows that
//	                 start at midnight; default: none
//	zone=ZONE        an IANA name such as Europe/Paris, for the calendar;
//	                 default: UTC
//	mode=M           shared (default), local or strict
//	on_failure=F     peers (default), local, open or closed; needs mode=strict
//	near=X           between 0 and 1, such as 0.8; needs mode=strict
//	name=NAME        default: none
//
// A calendar implies fixed-window; any other algorithm is then an error. Examples:
//
//	100/min
//	1/3s
//	20/s burst=50
//	5/10m algorithm=sliding-window
//	10000/month calendar=month zone=Europe/Paris
//	1000/day mode=strict name=reports
//
// The error has one line for each problem found, with a suggested fix.
func ParseLimit(text string) (Limit, error) {
	if len(text) > validate.MaxText {
		return Limit{}, fmt.Errorf("limit %s: too long: use at most %d bytes", quote(text), validate.MaxText)
	}
	words := strings.Fields(text)
	if len(words) == 0 {
		return Limit{}, errors.New("limit is empty: write a rate such as 100/min, unlimited or blocked")
	}
	l, errs := parseRate(words[0])
	seen := map[string]bool{}
	for _, word := range words[1:] {
		l.parseOption(word, seen, &errs)
	}
	l.checkConflicts(words, seen, &errs)
	if len(errs) == 0 {
		errs = l.check()
	}
	if err := errs.Err("limit " + quote(text)); err != nil {
		return Limit{}, err
	}
	return l.canonical(), nil
}

// checkConflicts reports conflicts that are visible only in the text. A Limit cannot
// distinguish an explicit algorithm=token-bucket or on_failure=peers from the zero
// value, or a month from 720h.
func (l Limit) checkConflicts(words []string, seen map[string]bool, errs *validate.Errors) {
	if seen["on_failure"] && l.OnFailure == FailPeers && l.Mode != Strict { // checkStrict covers the other policies
		errs.Add("on_failure %s needs mode=%s: add it, or leave on_failure out", l.OnFailure, Strict)
	}
	if strings.HasSuffix(words[0], "/"+wordMonth) && l.Calendar != CalendarMonth {
		errs.Add("%s needs calendar=month: add it, or write 720h for a 30-day period", quote(words[0]))
	}
	if l.Calendar != NoCalendar && slices.Contains(words, "algorithm="+TokenBucket.String()) {
		errs.Add("algorithm %s has no calendar: leave one of them out, or use %s", TokenBucket, FixedWindow)
	}
}

// canonical returns the normal form of a valid limit, as a constructor would build it.
func (l Limit) canonical() Limit {
	l = l.withDefaults()
	if l.Burst == l.Events {
		l.Burst = 0
	}
	if l.Zone == defaultZone {
		l.Zone = ""
	}
	return l
}

func parseRate(text string) (l Limit, errs validate.Errors) {
	switch text {
	case wordUnlimited:
		return Unlimited(), nil
	case wordBlocked:
		return Blocked(), nil
	}
	number, period, ok := strings.Cut(text, "/")
	if !ok {
		errs.Add("%s is not a rate: write events/period such as 100/min, unlimited or blocked", quote(text))
		return l, errs
	}
	l.Per = parsePeriod(period, &errs)
	advice := "use a positive number, or 0 to block"
	if whole := wholeRate(number, l.Per); whole != "" && period != wordMonth {
		advice = "write " + whole
	}
	l.Events = parseNumber("events", number, advice, &errs)
	return l, errs
}

func parsePeriod(text string, errs *validate.Errors) time.Duration {
	switch text {
	case "s", "sec", "second":
		return time.Second
	case "m", "min", "minute":
		return time.Minute
	case "h", "hour":
		return time.Hour
	case "d", "day":
		return day
	case "w", "week":
		return week
	case wordMonth:
		return month
	}
	d, err := time.ParseDuration(text)
	switch {
	case err != nil:
		errs.Add("unknown period %s: use s, min, h, day, week or a duration such as 10m or 1h30m", quote(text))
	case d <= 0:
		errs.Add("period %s is not positive: use one such as s or 10m", quote(text))
	}
	return d
}

func parseNumber(what, text, advice string, errs *validate.Errors) int64 {
	n, err := strconv.ParseInt(text, 10, 64)
	switch {
	case errors.Is(err, strconv.ErrRange):
		errs.Add("%s %s is out of range: use at most %d", what, quote(text), int64(math.MaxInt64))
	case err != nil:
		errs.Add("%s %s is not a whole number: %s", what, quote(text), advice)
	case n < 0:
		errs.Add("%s %s is negative: %s", what, quote(text), advice)
	}
	return n
}

// wholeRate rewrites a fractional rate in whole numbers: 0.5/s becomes 1/2s. It
// returns "" if that is not possible.
func wholeRate(number string, per time.Duration) string {
	if len(number) > 12 || strings.Trim(number, "0123456789.") != "" || strings.Count(number, ".") != 1 {
		return ""
	}
	ratio, ok := new(big.Rat).SetString(number)
	if !ok || ratio.Sign() == 0 || per <= 0 {
		return ""
	}
	periods := time.Duration(ratio.Denom().Int64()) // at most 10^11
	if periods > maxPer/per {
		return ""
	}
	return fmt.Sprintf("%s/%s", ratio.Num(), periodText(per*periods))
}

// parseOption applies one name=value option to l, whose rate is already set. seen
// holds the names of the preceding options.
func (l *Limit) parseOption(word string, seen map[string]bool, errs *validate.Errors) {
	name, value, ok := strings.Cut(word, "=")
	if !ok {
		errs.Add("%s is not an option: write name=value, with one of %s", quote(word), options)
		return
	}
	var err error
	switch name {
	case "burst":
		before := len(*errs)
		l.Burst = parseNumber(name, value, "use a positive number", errs)
		if l.Burst == 0 && len(*errs) == before {
			errs.Add("burst 0 would deny everything: omit it to use the event count, or write blocked")
		}
	case "algorithm":
		err = l.parseAlgorithm(value)
	case "calendar":
		l.Calendar, err = ParseCalendar(value)
	case "zone":
		if l.Zone = value; value == "" {
			errs.Add("zone is empty: set a value, or omit the option for UTC")
		}
	case "mode":
		l.Mode, err = ParseMode(value)
	case "on_failure":
		l.OnFailure, err = ParseFailure(value)
	case "near":
		l.parseNear(value, errs)
	case "name":
		if l.Name = value; value == "" {
			errs.Add("name is empty: set a value, or omit the option")
		}
	default:
		errs.Add("unknown option %s: use one of %s", quote(name), options)
		return
	}
	if err != nil {
		errs.Add("%w", err)
	}
	if seen[name] {
		errs.Add("option %s is given twice: keep one", name)
	}
	seen[name] = true
}

// parseAlgorithm applies the algorithm option. Only the rate can make a limit
// unlimited, and an unlimited limit takes no algorithm.
func (l *Limit) parseAlgorithm(text string) error {
	a, err := ParseAlgorithm(text)
	switch {
	case a == Unmetered:
		return errors.New("algorithm=unlimited is not allowed: write unlimited in place of the rate")
	case l.Algorithm == Unmetered:
		return fmt.Errorf("algorithm %s has no effect on an unlimited limit: leave it out", quote(text))
	}
	l.Algorithm = a
	return err
}

// zoneName matches every name in the IANA time zone database. It excludes the
// machine-specific files in the same directory, which start in lower case: localtime
// and the zones that count leap seconds.
var zoneName = regexp.MustCompile(`^[A-Z][A-Za-z0-9_+-]*(/[A-Za-z0-9_+-]+)*$`)

const useIANA = "use an IANA name such as Europe/Paris"

const (
	defaultZone = "UTC"
	maxZoneName = 64   // bytes
	maxZones    = 1024 // more than exist; case-insensitive file systems accept many spellings
)

// zones caches loaded zones, so that equal names give equal pointers.
var zones = struct {
	mu     sync.Mutex
	byName map[string]*time.Location
}{byName: map[string]*time.Location{"": time.UTC, defaultZone: time.UTC}}

// zone returns the time zone with the given IANA name, or UTC for "". It prefers the
// machine's database to the embedded one. Errors start with the quoted name.
func zone(name string) (*time.Location, error) {
	zones.mu.Lock()
	loc := zones.byName[name]
	zones.mu.Unlock()
	if loc != nil {
		return loc, nil
	}
	if name == "Local" {
		return nil, fmt.Errorf("%s differs from node to node: %s", quote(name), useIANA)
	}
	if len(name) > maxZoneName || !zoneName.MatchString(name) {
		return nil, fmt.Errorf("%s is not a time zone name: %s", quote(name), useIANA)
	}
	loc, err := time.LoadLocation(name)
	if err != nil {
		return nil, fmt.Errorf("%s is unknown: %s", quote(name), useIANA)
	}
	return cacheZone(loc)
}

// cacheZone caches loc and returns it, or returns the cached zone of the same name.
func cacheZone(loc *time.Location) (*time.Location, error) {
	zones.mu.Lock()
	defer zones.mu.Unlock()
	name := loc.String()
	if kept := zones.byName[name]; kept != nil {
		return kept, nil
	}
	if len(zones.byName) >= maxZones {
		return nil, fmt.Errorf("%s exceeds the number of distinct time zones: use at most %d", quote(name), maxZones)
	}
	zones.byName[name] = loc
	return loc, nil
}
