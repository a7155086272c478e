package main

import (
	"fmt"
	"io"
	"text/tabwriter"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/text/escape"
)

func membersCommand() *cobra.Command {
	var r remote
	cmd := &cobra.Command{
		Use:   "members",
		Short: "List cluster members and their replication lag",
		Long: `List the cluster members as one server sees them.

  STATE       "alive (no session)" means the member is up but its updates are not arriving
  LAG         age of the latest update from the member
  MAX LAG     highest recent lag, or how long the next update is overdue
  BACKLOG     updates waiting to be sent to the member
  UNACKED     updates sent but not yet acknowledged
  OUT, IN     bytes sent and received
  RECONNECTS  how often the connection to the member was reopened

A second table lists the limits that a key can currently exceed.

  BOUND       events by which one key can exceed the limit because of replication lag,
              estimated from the last 10 to 20 s. A burst that reaches all nodes at once
              can exceed this estimate until it has been replicated. It assumes the highest
              rate that a plan or override has given any key; lower rates overshoot less.
  EXCESS      the most events by which a key did exceed the limit in that time`,
		Example: `  stint members
  stint members --server 10.0.0.7:8080 --json | jq '.members[].name'`,
		RunE: func(cmd *cobra.Command, _ []string) error {
			var body api.MembersResponse
			return r.get(cmd, "/v1/members", &body, func(out io.Writer) error {
				defer warnOfDifferences(cmd, body.Differences)
				if err := printMembers(out, body.Members); err != nil {
					return err
				}
				return printOvershoot(out, body.Limits)
			})
		},
	}
	r.flags(cmd)
	return cmd
}

func printMembers(out io.Writer, all []api.Member) error {
	w := newTable(out, "NAME\tADDRESS\tSTATE\tLAG\tMAX LAG\tBACKLOG\tUNACKED\tOUT\tIN\tRECONNECTS")
	for _, m := range all {
		m.Name, m.Addr, m.State = escape.Line(m.Name), escape.Line(m.Addr), escape.Line(m.State)
		if m.Self {
			fmt.Fprintf(w, "%s\t%s\t%s\t\t\t\t\t\t\t\n", m.Name, m.Addr, memberState(&m))
			continue
		}
		lags := "-\t-"
		if m.State == "alive" {
			lags = fmt.Sprintf("%.1f ms\t%.1f ms", m.Lag, m.LagMax)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%d\t%d\t%s\t%s\t%d\n",
			m.Name, m.Addr, memberState(&m), lags, m.Backlog, m.Unacked, size(m.BytesOut), size(m.BytesIn), m.Reconnects)
	}
	return w.Flush()
}

// memberState returns the STATE column of a member.
func memberState(m *api.Member) string {
	switch {
	case m.Joining:
		return m.State + " (joining)"
	case m.Self:
		return m.State + " (self)"
	case m.State == "alive" && !m.InSession:
		return m.State + " (no session)"
	}
	return m.State
}

func printOvershoot(out io.Writer, limits []api.Overshoot) error {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	head := "\nLIMIT\tBOUND\tEXCESS\n"
	for _, l := range limits {
		if l.Bound > 0 || l.Excess > 0 {
			fmt.Fprintf(w, "%s%s\t%.0f\t%d\n", head, escape.Line(l.Name), l.Bound, l.Excess)
			head = ""
		}
	}
	if head == "" {
		fmt.Fprint(w, "\nBOUND: events by which replication lag could let one key exceed the limit (an estimate, for the largest plan or override)\n",
			"EXCESS: the most events by which a key exceeded the limit in the last 10 to 20 s\n")
	}
	return w.Flush()
}

// size is a number of bytes as people read it.
func size(n int64) string {
	v, units := float64(n), "kMGTPE"
	if n < 1000 {
		return fmt.Sprint(n, " B")
	}
	for v /= 1000; v >= 1000; v /= 1000 {
		units = units[1:]
	}
	return fmt.Sprintf("%.1f %cB", v, units[0])
}
