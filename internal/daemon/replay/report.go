package replay

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/stint-go/stint/internal/text/escape"
)

// Counts are numbers of requests.
type Counts struct {
	Requests  int64 `json:"requests"`
	Denied    int64 `json:"denied"`
	WouldDeny int64 `json:"would_deny"` // allowed only because of a dry run
	Delayed   int64 `json:"delayed"`    // by a leaky bucket
}

func (c *Counts) add(n Counts) {
	c.Requests += n.Requests
	c.Denied += n.Denied
	c.WouldDeny += n.WouldDeny
	c.Delayed += n.Delayed
}

func (c *Counts) denials() int64 { return c.Denied + c.WouldDeny }

// A Row has the counts of a limit, route or caller.
type Row struct {
	Name string `json:"name"`
	Rate string `json:"rate,omitempty"` // of a limit
	Counts
}

// An Interval is one step of the timeline.
type Interval struct {
	Start time.Time `json:"start"`
	Counts
}

// A Format is one of the formats that the logs are in.
type Format struct {
	Name     string   `json:"name"`
	Wrappers []string `json:"wrappers"` // removed from its lines
	Client   string   `json:"client"`   // the field taken for the client
	Requests int64    `json:"requests"`
}

// A Report is the result of a replay. Rows are sorted with the most affected first.
type Report struct {
	Formats []Format `json:"formats"`

	From time.Time `json:"from"`
	To   time.Time `json:"to"`
	Counts
	Blocked    int64 `json:"blocked"`          // the part of Denied that is due to the block list
	Unreadable int64 `json:"unreadable_lines"` // skipped
	Late       int64 `json:"late_lines"`       // replayed after their time

	Limits  []Row `json:"limits"` // a request counts under every limit that denies it
	Routes  []Row `json:"routes"` // and under the route of each reading of its path
	Callers []Row `json:"callers"`

	Networks []Row `json:"networks,omitempty"` // under the limits that count by network

	IntervalSeconds int64      `json:"interval_seconds"`
	Timeline        []Interval `json:"timeline"`

	Notes    []string `json:"notes"`    // where the replay may differ from live traffic
	Warnings []string `json:"warnings"` // of the rules file
}

func (r *Report) notef(format string, args ...any) {
	r.Notes = append(r.Notes, fmt.Sprintf(format, args...))
}

// Print writes the report for a terminal.
func (r *Report) Print(out io.Writer) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	r.printFormats(w)
	if doubts := slices.Concat(r.Warnings, r.Notes); len(doubts) > 0 {
		fmt.Fprintln(w)
		for _, doubt := range doubts {
			fmt.Fprintln(w, escape.Line(doubt))
		}
		fmt.Fprintln(w)
	}
	fmt.Fprintf(w, "period:\t%s to %s UTC\n", r.From.Format(time.DateTime), r.To.Format(time.DateTime))
	fmt.Fprintf(w, "requests:\t%d\ndenied:\t%s\n", r.Requests, r.share(r.Denied))
	for _, line := range []struct {
		label string
		n     int64
	}{{"of these, blocked", r.Blocked}, {"dry run would deny", r.WouldDeny}, {"delayed", r.Delayed}} {
		if line.n > 0 {
			fmt.Fprintf(w, "%s:\t%s\n", line.label, r.share(line.n))
		}
	}
	r.printRows(w, "LIMIT", "RATE", r.Limits)
	r.printRows(w, "ROUTE", "", r.Routes)
	r.printRows(w, "NETWORK", "", r.Networks)
	r.printRows(w, "CALLER", "", r.Callers)
	r.printRows(w, "TIME (UTC)", ". allowed, # denied", r.timelineRows())
	return w.Flush()
}

func (r *Report) printFormats(w io.Writer) {
	for _, f := range r.Formats {
		name := f.Name
		if len(f.Wrappers) > 0 {
			name += " (removed: " + strings.Join(f.Wrappers, ", ") + ")"
		}
		if len(r.Formats) > 1 {
			name += fmt.Sprintf(", %d of %d requests", f.Requests, r.Requests)
		}
		fmt.Fprintf(w, "format:\t%s\nclient:\t%s\n", name, f.Client)
	}
}

// share formats n as a part of the requests.
func (c *Counts) share(n int64) string {
	if n == 0 {
		return "0"
	}
	return fmt.Sprintf("%d (%.2f%%)", n, 100*float64(n)/float64(c.Requests))
}

// printRows writes a table, without the columns that are zero in the whole report.
func (r *Report) printRows(w io.Writer, first, last string, rows []Row) {
	line := func(name, requests, denied, wouldDeny, delayed, rest string) {
		cells := []string{escape.Line(name), requests, denied}
		if r.WouldDeny > 0 {
			cells = append(cells, wouldDeny)
		}
		if r.Delayed > 0 {
			cells = append(cells, delayed)
		}
		if rest != "" {
			cells = append(cells, rest)
		}
		fmt.Fprintln(w, strings.Join(cells, "\t"))
	}
	for i, row := range rows {
		if i == 0 {
			fmt.Fprintln(w)
			line(first, "REQUESTS", "DENIED", "WOULD DENY", "DELAYED", last)
		}
		line(row.Name, fmt.Sprint(row.Requests), row.share(row.Denied), row.share(row.WouldDeny), row.share(row.Delayed), row.Rate)
	}
}

// timelineRows returns the timeline with a bar in place of each rate. Any denial is visible.
func (r *Report) timelineRows() []Row {
	const barWidth = 30
	most := int64(1)
	for _, in := range r.Timeline {
		most = max(most, in.Requests)
	}
	bar := func(mark string, n int64) string { return strings.Repeat(mark, int((n*barWidth+most-1)/most)) }
	rows := make([]Row, len(r.Timeline))
	for i, in := range r.Timeline {
		rows[i] = Row{in.Start.Format(time.DateTime), bar("#", in.denials()) + bar(".", in.Requests-in.denials()), in.Counts}
	}
	return rows
}
