package main

import (
	"fmt"
	"io"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
)

func topCommand() *cobra.Command {
	var r remote
	var n int
	var every time.Duration
	var once bool
	cmd := &cobra.Command{
		Use:   "top",
		Short: "Show the keys that a server refuses most, live",
		Long: `Show the keys that a server refuses most, until it is interrupted: on a terminal a table that
stays in its place, elsewhere one after the other.

Events is about how many of the key's the server has refused within the last one to two
minutes, and ± by how much that may be wrong: nothing while fewer than some hundred keys are
refused, and fewer than 15,000 times a second. Each server knows what itself refused. Of a key
there are the first 128 bytes; one with white space or unprintable characters is quoted.`,
		Example: `  stint top
  stint top --server 10.0.0.7:8080 --n 20 --every 5s
  stint top --once --json | jq -r '.top[0].key'`,
		Args: noArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			switch {
			case n < 1:
				return flagError("n", fmt.Errorf("%d: give how many keys, 1 or more", n))
			case every <= 0:
				return flagError("every", fmt.Errorf("%v: give a time above 0, such as 1s", every))
			}
			t := &topView{remote: &r, path: fmt.Sprint("/v1/top?n=", n), live: !once && !r.json && isTerminal(cmd.OutOrStdout())}
			if once {
				return t.show(cmd)
			}
			return t.follow(cmd, every)
		},
	}
	r.flags(cmd)
	cmd.Flags().IntVar(&n, "n", 10, "how many keys")
	cmd.Flags().DurationVar(&every, "every", time.Second, "look again so often")
	cmd.Flags().BoolVar(&once, "once", false, "look once, for scripts")
	return cmd
}

// topView is a table that is shown again and again.
type topView struct {
	*remote
	path string
	live bool // on a terminal, in its place
	last int  // lines of the table before
}

// follow shows the table until the command's context ends, which is no error: it is meant to.
func (t *topView) follow(cmd *cobra.Command, every time.Duration) error {
	ctx, tick := cmd.Context(), time.NewTicker(every)
	defer tick.Stop()
	for {
		if err := t.show(cmd); err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		select {
		case <-ctx.Done():
			return nil
		case <-tick.C:
		}
	}
}

func (t *topView) show(cmd *cobra.Command) error {
	var d api.TopResponse
	return t.get(cmd, t.path, &d, func(out io.Writer) error {
		table := topTable(&d, t.live)
		if t.live {
			table = t.inPlace(table)
		}
		_, err := io.WriteString(out, table)
		return err
	})
}

// liveKey is how much of a key fits a line of most terminals: the table is as long as its
// lines are many.
const liveKey = 48

// topTable formats a response. If fit is set, it truncates keys to fit on one line.
func topTable(d *api.TopResponse, fit bool) string {
	var b strings.Builder
	if len(d.Top) == 0 {
		b.WriteString("nothing refused\n")
		return b.String()
	}
	fmt.Fprintf(&b, "refused within the last %.0f s:\n", d.Within)
	w := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "LIMIT\tKEY\tEVENTS\t±")
	for _, k := range d.Top {
		key := shown(k.Key)
		if runes := []rune(key); fit && len(runes) > liveKey {
			key = string(runes[:liveKey-1]) + "…"
		}
		fmt.Fprintf(w, "%s\t%s\t%d\t%d\n", k.Limit, key, k.Events, k.Error)
	}
	w.Flush()
	return b.String()
}

// inPlace has a table overwrite the one before, on a terminal.
func (t *topView) inPlace(table string) string {
	var b strings.Builder
	if t.last > 0 {
		fmt.Fprintf(&b, "\x1b[%dA\x1b[J", t.last) // back up to its first line, and clear from there
	}
	b.WriteString(table)
	t.last = strings.Count(table, "\n")
	return b.String()
}
