package main

import (
	"bufio"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/api"
	"github.com/stint-go/stint/internal/text/escape"
)

func usageCommand() *cobra.Command {
	var r remote
	var limit, file string
	var keys keyValues
	var overrides, csv bool
	cmd := &cobra.Command{
		Use:   "usage --limit NAME {--key KEY | --keys FILE | --overrides}",
		Short: "List how much of their quota keys have used",
		Long: `List each key's usage, its quota and the end of its period. Keys nearest their quota come
first. A node stores keys as hashes and cannot list them, so you name the keys. If a key
has several parts, separate them by spaces: --key '192.0.2.7 ann@example.com'.

The file has one key per line. Blank lines, repeated keys and spaces around a key are
ignored; put a key in double quotes to keep its spaces. In CSV, an apostrophe precedes a
key that a spreadsheet could read as a formula, number or date.`,
		Example: `  stint usage --limit api --key acme --key globex
  stint usage --limit api --overrides
  stint usage --limit api --keys customers.txt --csv > usage.csv
  echo acme | stint usage --limit api --keys - --json`,
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			write := writeUsageTable
			if csv {
				write = writeUsageCSV
			} else if r.json {
				write = writeUsageJSON
			}
			r.json = false // the responses are merged and sorted first
			var rows []api.KeyUsage
			switch {
			case overrides:
				rows, err = usageOfOverrides(cmd, &r, limit)
			case len(keys) > 0:
				rows, err = fetchUsage(cmd, &r, limit, slices.Compact(slices.Sorted(slices.Values(keys))))
			case file != "":
				rows, err = usageOfFile(cmd, &r, limit, file)
			default:
				err = errors.New("no keys given: use --key KEY, --keys FILE or --overrides")
			}
			if err != nil {
				return err
			}
			slices.SortFunc(rows, func(a, b api.KeyUsage) int {
				return cmp.Or(cmp.Compare(fullness(b.Usage), fullness(a.Usage)), cmp.Compare(b.Used, a.Used), strings.Compare(a.Key, b.Key))
			})
			if slices.ContainsFunc(rows, func(u api.KeyUsage) bool { return u.Estimated }) {
				cmd.PrintErrln("warning: some usage is estimated, because a key's owner or the store did not report it")
			}
			warnOfDoubts(cmd, rows)
			out := bufio.NewWriter(cmd.OutOrStdout())
			return cmp.Or(write(out, rows), out.Flush())
		},
	}
	r.flags(cmd)
	cmd.Flags().StringVar(&limit, "limit", "", "`NAME` of the limit (required)")
	cmd.Flags().Var(&keys, "key", "`KEY` to show, such as a user ID or IP address (repeatable)")
	cmd.Flags().StringVar(&file, "keys", "", "`FILE` with one key per line, or - for standard input")
	cmd.Flags().BoolVar(&overrides, "overrides", false, "show the keys that stint overrides lists")
	cmd.Flags().BoolVar(&csv, "csv", false, "print CSV")
	cmd.MarkFlagRequired("limit")
	cmd.MarkFlagsMutuallyExclusive("key", "keys", "overrides")
	cmd.MarkFlagsMutuallyExclusive("json", "csv")
	return cmd
}

// warnOfDoubts prints the first of the server's warnings, and how many keys have one.
func warnOfDoubts(cmd *cobra.Command, rows []api.KeyUsage) {
	doubtful := slices.DeleteFunc(slices.Clone(rows), func(u api.KeyUsage) bool { return u.Warning == "" })
	if len(doubtful) > 0 {
		first := doubtful[0]
		warn(cmd, fmt.Sprintf("%d of %d keys, such as %s: %s", len(doubtful), len(rows), shownSubject(first.Subject, first.Key), first.Warning))
	}
}

func usageOfFile(cmd *cobra.Command, r *remote, limit, file string) ([]api.KeyUsage, error) {
	keys, err := readKeyList(file, cmd.InOrStdin())
	if err != nil {
		return nil, flagError("keys", err)
	}
	if len(keys) == 0 {
		cmd.PrintErrln("warning: the list of keys is empty")
	}
	rows, err := fetchUsage(cmd, r, limit, keys)
	warnOfMisreadKeys(cmd, rows)
	return rows, err
}

// foreignSyntax matches what suggests a row of a table, an item of a JSON, YAML or SQL list, a
// quoted key whose backslash became an escape, or a letter that was split from its accent.
var foreignSyntax = regexp.MustCompile(`[,;|"\pZ\pC\x{300}-\x{36F}]|^['\x60‘“\[{(<]|^[-+=]+$`)

// warnOfMisreadKeys warns if the list does not seem to have one key per line. Any text is a valid
// key, so this is not an error.
func warnOfMisreadKeys(cmd *cobra.Command, rows []api.KeyUsage) {
	var suspects []string
	anyUsed := false
	for _, u := range rows {
		anyUsed = anyUsed || u.Used != 0
		if u.Used == 0 && u.Rate == "" && foreignSyntax.MatchString(u.Key) {
			suspects = append(suspects, u.Key)
		}
	}
	switch {
	case len(suspects) > 0:
		cmd.PrintErrf("warning: %d of %d keys, such as %s, have no usage and contain a separator, quote, bracket, escape or combining accent: "+
			"list one key per line and nothing else, and write a backslash twice inside quotes\n", len(suspects), len(rows), shown(suspects[0]))
	case len(rows) > 0 && !anyUsed:
		cmd.PrintErrf("warning: no listed key has any usage: check --limit and --server, and that each line, such as %s, is exactly one key\n",
			shown(rows[0].Key))
	}
}

func usageOfOverrides(cmd *cobra.Command, r *remote, limit string) ([]api.KeyUsage, error) {
	all, err := fetchOverrides(cmd, r, limit)
	if err != nil {
		return nil, err
	}
	var keys []string
	for i, o := range all {
		// A key's regular and temporary overrides are adjacent.
		if i == 0 || o.Key != all[i-1].Key || o.Temporary == all[i-1].Temporary {
			keys = append(keys, o.Key)
		}
	}
	listed := len(keys)
	slices.Sort(keys)
	rows, err := fetchListedUsage(cmd, r, limit, slices.Compact(keys))
	if err != nil {
		return nil, err
	}
	// A truncated key is another key, whose usage would be wrong. So is the digest that a mounted status
	// page lists in place of a secret key. The user can name such keys with --key or --keys.
	rows = slices.DeleteFunc(rows, func(u api.KeyUsage) bool { return u.Rate == "" })
	if len(rows) < listed {
		cmd.PrintErrf("warning: omitted %d of %d overrides, which have just ended or whose keys are not listed in full: pass those with --keys\n",
			listed-len(rows), listed)
	}
	return rows, nil
}

// fetchListedUsage is fetchUsage for the sorted keys of overrides. A limit with both secret and plain
// keys reads a plain one as a secret unless it is quoted, so keys that show no override get a second try.
func fetchListedUsage(cmd *cobra.Command, r *remote, limit string, keys []string) ([]api.KeyUsage, error) {
	rows, err := fetchUsage(cmd, r, limit, keys)
	var missed []int
	var quoted []string
	for i, u := range rows {
		key := strconv.Quote(u.Key)
		if _, listed := slices.BinarySearch(keys, key); u.Rate == "" && !listed {
			missed, quoted = append(missed, i), append(quoted, key)
		}
	}
	if len(missed) == 0 {
		return rows, err
	}
	again, err := fetchUsage(cmd, r, limit, quoted)
	for j, u := range again {
		u.Key = keys[missed[j]]
		rows[missed[j]] = u
	}
	return rows, err
}

func printNothing(io.Writer) error { return nil }

// fetchUsage sends at least one request, so that an unknown limit is an error even without keys.
func fetchUsage(cmd *cobra.Command, r *remote, limit string, keys []string) ([]api.KeyUsage, error) {
	const maxBytes = 128 << 10 // fits a request even if JSON needs six bytes for each
	rows := make([]api.KeyUsage, 0, len(keys))
	for more := true; more; more = len(rows) < len(keys) {
		req := api.UsageRequest{Limit: limit, Keys: []*string{}}
		for i, size := len(rows), 0; i < len(keys) && len(req.Keys) < api.MaxUsageKeys && size < maxBytes; i++ {
			req.Keys, size = append(req.Keys, &keys[i]), size+len(keys[i])
		}
		var resp api.UsageResponse
		err := r.post(cmd, "/v1/usage", req, &resp, printNothing)
		if e, ok := errors.AsType[*serverError](err); ok && e.reported.Status == http.StatusServiceUnavailable {
			err = r.post(cmd, "/v1/usage", req, &resp, printNothing) // one slow reply of the store must not end a long report
		}
		if err != nil {
			return nil, err
		}
		if len(resp.Usage) != len(req.Keys) {
			return nil, fmt.Errorf("%s returned %d results for %d keys", r.name, len(resp.Usage), len(req.Keys))
		}
		rows = append(rows, resp.Usage...)
	}
	return rows, nil
}

// fullness returns the used share of the quota. A blocked key is full, and an unlimited one empty.
func fullness(u api.Usage) float64 {
	switch u.Quota {
	case 0:
		return 1
	case math.MaxInt64:
		return 0
	}
	return float64(u.Used) / float64(u.Quota)
}

// usageCells returns the quota, the percentage used and the end of the period, with none for
// those that do not apply.
func usageCells(u api.Usage, none string) (quota, percent, end string) {
	quota, percent, end = strconv.FormatInt(u.Quota, 10), none, none
	if u.Quota == math.MaxInt64 {
		quota = "unlimited"
	} else if u.Quota > 0 { // rounded down, so that 100% means used up
		percent = fmt.Sprintf("%.0f%%", math.Floor(100*float64(u.Used)/float64(u.Quota)))
	}
	if !u.PeriodEnd.IsZero() {
		end = u.PeriodEnd.Format(time.RFC3339Nano)
	}
	return quota, percent, end
}

func writeUsageTable(out io.Writer, rows []api.KeyUsage) error {
	heading := "KEY\tUSED\tQUOTA\tFULL\tPERIOD ENDS"
	translated := slices.ContainsFunc(rows, func(u api.KeyUsage) bool { return u.CountedAs != "" })
	if translated {
		heading += "\tCOUNTED AS"
	}
	w := newTable(out, heading)
	for _, u := range rows {
		used := strconv.FormatInt(u.Used, 10)
		if u.Estimated {
			used = "~" + used
		}
		quota, percent, end := usageCells(u.Usage, "-")
		if translated {
			end += "\t" + shownSubject(u.Subject, u.Key)
		}
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", shown(u.Key), used, quota, percent, end)
	}
	return w.Flush()
}

func writeUsageJSON(out io.Writer, rows []api.KeyUsage) error {
	return json.NewEncoder(escape.Writer(out)).Encode(api.UsageResponse{Usage: rows})
}

func writeUsageCSV(out io.Writer, rows []api.KeyUsage) error {
	_, err := fmt.Fprintln(out, "key,used,quota,full,period_end,estimated")
	for i := 0; i < len(rows) && err == nil; i++ {
		u := rows[i]
		quota, percent, end := usageCells(u.Usage, "")
		_, err = fmt.Fprintf(out, "%s,%d,%s,%s,%s,%t\n", textCell(u.Key), u.Used, quota, percent, end, u.Estimated)
	}
	return err
}

// convertible matches what a spreadsheet may not keep as text: anything that does not start with a
// letter, truth values, and dates such as MAR1.
var convertible = regexp.MustCompile(`(?i)^(\PL|(true|false)\s*$|(jan|feb|mar|apr|may|jun|jul|aug|sep|oct|nov|dec)\pL*[\s\d,./-]*\d$)`)

// textCell returns a key as a CSV field. Unlike encoding/csv it always quotes, because some locales
// split at semicolons.
func textCell(key string) string {
	if convertible.MatchString(key) {
		key = "'" + key
	}
	return `"` + strings.ReplaceAll(escape.Line(key), `"`, `""`) + `"`
}
