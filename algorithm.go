package stint

import (
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/stint-go/stint/internal/validate"
)

// Algorithm says how a limit counts. The zero value is TokenBucket.
type Algorithm uint8

const (
	// TokenBucket holds up to Burst events and regains Events of them in each
	// Per, evenly. Here it is the generic cell rate algorithm, which is the
	// same thing with one number of state (ITU-T I.371, annex A).
	TokenBucket Algorithm = iota
	// LeakyBucket is a queue of Burst places that empties at the limit's
	// rate: a decision says after which Delay its take may go.
	LeakyBucket
	// FixedWindow admits Events in each period, periods being cut from the
	// clock of the cluster, all alike or by a Calendar: so up to twice Events
	// around the end of one.
	FixedWindow
	// SlidingWindow admits Events in any period, as estimated from the counts
	// of the running window and the one before it. Just under twice Events if
	// a burst ends with a window and more is asked all through the next.
	SlidingWindow
	// SlidingLog admits Events in any period, whatever the traffic, from the
	// times of the events themselves.
	SlidingLog
	// Unmetered admits everything. It is the algorithm of Unlimited and says
	// so; no number in a Limit ever means "no limit".
	Unmetered
)

var algorithmWords = []string{
	"token-bucket", "leaky-bucket", "fixed-window", "sliding-window", "sliding-log", "unlimited",
}

// ParseAlgorithm is the inverse of Algorithm.String.
func ParseAlgorithm(text string) (Algorithm, error) {
	return parseWord[Algorithm]("algorithm", algorithmWords, text)
}

// String returns the word for a in a limit's text, such as sliding-window.
func (a Algorithm) String() string { return wordOf("algorithm", algorithmWords, a) }

// MarshalText returns the word that String does; it fails on a value without one.
func (a Algorithm) MarshalText() ([]byte, error) {
	return marshalWord("algorithm", algorithmWords, a)
}

// UnmarshalText accepts the words that String returns.
func (a *Algorithm) UnmarshalText(text []byte) (err error) {
	*a, err = ParseAlgorithm(string(text))
	return err
}

func (a Algorithm) known() bool { return int(a) < len(algorithmWords) }

// hasBurst reports whether Burst may differ from Events.
func (a Algorithm) hasBurst() bool { return a == TokenBucket || a == LeakyBucket }

// hasWindow reports whether events count for one Per and then not at all.
func (a Algorithm) hasWindow() bool {
	return a == FixedWindow || a == SlidingWindow || a == SlidingLog
}

// Mode says who decides on a limit. The zero value is Shared.
type Mode uint8

const (
	// Shared lets each node decide at once, from its own count and what its
	// peers have told it. All nodes together hold the limit, but for what is
	// still on its way between them.
	Shared Mode = iota
	// Local gives each node the whole limit; peers are told nothing.
	Local
	// Strict asks a store that all nodes share, on every take.
	Strict
)

var modeWords = []string{"shared", "local", "strict"}

// ParseMode is the inverse of Mode.String.
func ParseMode(text string) (Mode, error) { return parseWord[Mode]("mode", modeWords, text) }

// String returns the word for m in a limit's text, such as local.
func (m Mode) String() string { return wordOf("mode", modeWords, m) }

// MarshalText returns the word that String does; it fails on a value without one.
func (m Mode) MarshalText() ([]byte, error) { return marshalWord("mode", modeWords, m) }

// UnmarshalText accepts the words that String returns.
func (m *Mode) UnmarshalText(text []byte) (err error) {
	*m, err = ParseMode(string(text))
	return err
}

func (m Mode) known() bool { return int(m) < len(modeWords) }

// Calendar cuts the windows of a FixedWindow limit at midnights of the calendar,
// in the limit's Zone, instead of from equal periods. The zero value is
// NoCalendar. A day of 25 hours is one window, as is a month of 28 days.
type Calendar uint8

const (
	// NoCalendar cuts equal periods, counted from 1970-01-01 00:00 UTC.
	NoCalendar Calendar = iota
	// CalendarDay starts a window at each midnight.
	CalendarDay
	// CalendarWeek starts a window at each midnight before a Monday.
	CalendarWeek
	// CalendarMonth starts a window at the midnight before each first of the month.
	CalendarMonth
)

var calendarWords = []string{"none", "day", "week", "month"}

// ParseCalendar is the inverse of Calendar.String.
func ParseCalendar(text string) (Calendar, error) {
	return parseWord[Calendar]("calendar", calendarWords, text)
}

// String returns the word for c in a limit's text, such as month.
func (c Calendar) String() string { return wordOf("calendar", calendarWords, c) }

// MarshalText returns the word that String does; it fails on a value without one.
func (c Calendar) MarshalText() ([]byte, error) {
	return marshalWord("calendar", calendarWords, c)
}

// UnmarshalText accepts the words that String returns.
func (c *Calendar) UnmarshalText(text []byte) (err error) {
	*c, err = ParseCalendar(string(text))
	return err
}

func (c Calendar) known() bool { return int(c) < len(calendarWords) }

// Periods longer than a Go duration has a unit for. A month is so long only by name.
const (
	day   = 24 * time.Hour
	week  = 7 * day
	month = 30 * day
)

// nominal is the Per of a limit by c: what its windows are called, and not how
// long each is.
func (c Calendar) nominal() time.Duration {
	switch c {
	case CalendarDay:
		return day
	case CalendarWeek:
		return week
	case CalendarMonth:
		return month
	}
	return time.Second
}

// checkCalendar leaves out what does not matter to a blocked limit.
func (l Limit) checkCalendar(errs *validate.Errors) {
	switch {
	case !l.Calendar.known():
		errs.Add("Calendar is %d: use CalendarDay, CalendarWeek or CalendarMonth, or leave it out", l.Calendar)
	case l.Algorithm == Unmetered && l.Calendar != NoCalendar:
		errs.Add("Calendar is %s on an unlimited limit: use Unlimited(), or another Algorithm", l.Calendar)
	case l.Calendar != NoCalendar && l.Events > 0:
		l.checkWindows(errs)
	}
	switch {
	case l.Calendar == NoCalendar && l.Zone != "" && l.Events > 0:
		errs.Add("Zone is %s without a Calendar: set one, or leave Zone out", quote(l.Zone))
	case l.Zone != "":
		if _, err := zone(l.Zone); err != nil {
			errs.Add("Zone %w", err)
		}
	}
}

// checkWindows finds what else in l does not go with its Calendar.
func (l Limit) checkWindows(errs *validate.Errors) {
	if a := l.algorithm(); a != FixedWindow && a.known() {
		errs.Add("Calendar is %s, but %s does not support it: remove it, or use %s", l.Calendar, a, FixedWindow)
	}
	if length := l.Calendar.nominal(); l.Per > 0 && l.Per != length {
		errs.Add("Per is %v, but Calendar is %s: use %v (written %d/%s), or remove one of them",
			l.Per, l.Calendar, length, l.Events, l.Calendar)
	}
}

// Failure says how takes of a limit in mode [Strict] are decided while the store does not
// answer. The zero value is FailPeers.
type Failure uint8

const (
	// FailPeers goes on as in mode Shared: each node decides from its own count and what
	// its peers have told it. All strict takes are in that count.
	FailPeers Failure = iota
	// FailLocal gives each node the whole limit to itself: what it has admitted counts,
	// through the store or not; what its peers did, does not.
	FailLocal
	// FailOpen admits what the limit could ever admit, and counts it. A ban holds.
	FailOpen
	// FailClosed refuses.
	FailClosed
)

var failureWords = [...]string{"peers", "local", "open", "closed"}

// ParseFailure is the inverse of Failure.String.
func ParseFailure(text string) (Failure, error) {
	return parseWord[Failure]("on_failure", failureWords[:], text)
}

// String returns the word for f in a limit's text, such as closed.
func (f Failure) String() string { return wordOf("on_failure", failureWords[:], f) }

// MarshalText returns the word that String does; it fails on a value without one.
func (f Failure) MarshalText() ([]byte, error) { return marshalWord("on_failure", failureWords[:], f) }

// UnmarshalText accepts the words that String returns.
func (f *Failure) UnmarshalText(text []byte) (err error) {
	*f, err = ParseFailure(string(text))
	return err
}

func (f Failure) known() bool { return int(f) < len(failureWords) }

// checkStrict looks at what only a strict limit may say.
func (l Limit) checkStrict(errs *validate.Errors) {
	switch {
	case !l.OnFailure.known():
		errs.Add("OnFailure is %d: use FailPeers, FailLocal, FailOpen or FailClosed", l.OnFailure)
	case l.OnFailure != FailPeers && l.Mode != Strict && l.Mode.known():
		errs.Add("OnFailure is %s, but mode %s does not use a store: remove it, or use mode=%s", l.OnFailure, l.Mode, Strict)
	}
	switch {
	case l.Near == 0:
	case !(l.Near > 0 && l.Near < 1): // also what is no number
		errs.Add("Near is %v: use a number between 0 and 1, such as 0.8, or omit it to query the store on every take", l.Near)
	case l.Mode != Strict && l.Mode.known():
		errs.Add("Near is %s, but mode %s does not use a store: remove it, or use mode=%s", nearText(l.Near), l.Mode, Strict)
	}
}

func nearText(near float64) string { return strconv.FormatFloat(near, 'g', -1, 64) }

func (l *Limit) parseNear(text string, errs *validate.Errors) {
	near, err := strconv.ParseFloat(text, 64)
	if err != nil || near == 0 {
		errs.Add("near is %s: use a number between 0 and 1, such as 0.8, or omit it to query the store on every take", quote(text))
		return
	}
	l.Near = near
}

// The words of Algorithm, Mode, Failure, Source and the like: a value is the index of its word.

func wordOf[E ~uint8](kind string, words []string, v E) string {
	if int(v) < len(words) {
		return words[v]
	}
	return fmt.Sprintf("%s(%d)", kind, uint8(v))
}

func marshalWord[E ~uint8](kind string, words []string, v E) ([]byte, error) {
	if int(v) >= len(words) {
		return nil, fmt.Errorf("%s %d does not exist: use one of %s", kind, uint8(v), strings.Join(words, ", "))
	}
	return []byte(words[v]), nil
}

func parseWord[E ~uint8](kind string, words []string, text string) (E, error) {
	for i, word := range words {
		if word == text {
			return E(i), nil
		}
	}
	return 0, fmt.Errorf("unknown %s %s: use one of %s", kind, quote(text), strings.Join(words, ", "))
}

// quote makes text of unknown origin fit for a message: quoted, on one line,
// and not long.
func quote(text string) string {
	const most = 80
	if len(text) > most {
		return fmt.Sprintf("%q (%d bytes)", strings.ToValidUTF8(text[:most], "")+"…", len(text))
	}
	return fmt.Sprintf("%q", text)
}
