package main

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/daemon/replay"
	"github.com/stint-go/stint/internal/escape"
	"github.com/stint-go/stint/rules"
)

func replayCommand() *cobra.Command {
	var cfg replay.Config
	var file string
	var limits []string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "replay (--config FILE | --limit RATE) [LOG...]",
		Short: "Show what limits would have denied in an access log",
		Long: `Run access logs through a rules file, or through limits per client address, on the logs'
own clock. No daemon is contacted, and every mode is one exact count.

Logs are in the common, combined or Caddy JSON format, plain or gzipped, and are merged by
time. With no LOG, or with -, standard input is read. The report ends with what could not
be replayed, such as concurrency limits and headers that the log lacks.`,
		Example: `  stint replay --config rules.yaml access.log access.log.1.gz
  stint replay --limit '60/min burst=20' --json access.log
  grep 'POST /login' access.log | stint replay --limit 5/10min --count-status 401`,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := checkReplayFlags(&cfg, file, limits); err != nil {
				return err
			}
			if file != "" {
				cfg.Rules, err = rules.Load(file)
			} else {
				cfg.Rules, err = rulesOfLimits(limits)
			}
			if err != nil {
				return err
			}
			report, err := replayFiles(cmd, cfg, args)
			if err != nil {
				return err
			}
			if asJSON {
				return json.NewEncoder(escape.Writer(cmd.OutOrStdout())).Encode(report)
			}
			return report.Print(cmd.OutOrStdout())
		},
	}
	cmd.Flags().StringVar(&file, "config", "", "rules `FILE`")
	cmd.Flags().StringArrayVar(&limits, "limit", nil, "`RATE` or NAME=RATE for each client address, in place of --config (repeatable)")
	cmd.Flags().IntSliceVar(&cfg.CountStatus, "count-status", nil, "with --limit, count only responses with these `STATUSES`, such as 401,403")
	cmd.Flags().IntVar(&cfg.Top, "top", 10, "`NUMBER` of callers to list")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the report as JSON")
	cmd.MarkFlagsMutuallyExclusive("config", "limit")
	return cmd
}

func checkReplayFlags(cfg *replay.Config, file string, limits []string) error {
	switch {
	case (file == "") == (len(limits) == 0):
		return errors.New("specify either --config FILE or --limit RATE")
	case file != "" && len(cfg.CountStatus) > 0:
		return flagError("count-status", errors.New("a rules file counts every status: use --limit"))
	case cfg.Top < 0:
		return flagError("top", fmt.Errorf("%d is negative: use 0 or more", cfg.Top))
	}
	for _, status := range cfg.CountStatus {
		if status < 200 || status > 599 {
			return flagError("count-status", fmt.Errorf("%d is not a final HTTP status: use 200 to 599", status))
		}
	}
	return nil
}

// rulesOfLimits returns rules that apply the values of --limit to every request.
func rulesOfLimits(texts []string) (*rules.Set, error) {
	var rates []string
	for _, text := range texts {
		if name, _, ok := strings.Cut(text, "="); ok && !strings.ContainsAny(strings.TrimSpace(name), " /") {
			l, err := parseNamed(text)
			if err != nil {
				return nil, flagError("limit", err)
			}
			text = l.String() + " name=" + l.Name
		}
		if _, err := stint.ParseLimit(text); err != nil {
			return nil, flagError("limit", err)
		}
		rates = append(rates, text)
	}
	list, err := json.Marshal(rates)
	if err != nil {
		return nil, err
	}
	return rules.Parse("--limit", fmt.Appendf(nil, "routes: {default: %s}", list))
}

// sameLog reports whether two arguments name one file, as a link and its target do.
func sameLog(a, b string) bool {
	if a == b {
		return true
	}
	infoA, errA := os.Stat(a)
	infoB, errB := os.Stat(b)
	return errA == nil && errB == nil && os.SameFile(infoA, infoB)
}

func replayFiles(cmd *cobra.Command, cfg replay.Config, paths []string) (*replay.Report, error) {
	if len(paths) == 0 {
		if in, ok := cmd.InOrStdin().(*os.File); ok && isTerminal(in) {
			return nil, errors.New("no log: name a file, or pipe one to standard input")
		}
		paths = []string{"-"}
	}
	var logs []replay.Log
	for i, path := range paths {
		if slices.ContainsFunc(paths[:i], func(earlier string) bool { return sameLog(earlier, path) }) {
			return nil, fmt.Errorf("%s is named twice: name each log once", path)
		}
		if path == "-" {
			logs = append(logs, replay.Log{Name: "standard input", Reader: cmd.InOrStdin()})
			continue
		}
		f, err := os.Open(path)
		if err != nil {
			return nil, err
		}
		defer f.Close()
		logs = append(logs, replay.Log{Name: path, Reader: f})
	}
	if stderr := cmd.ErrOrStderr(); isTerminal(stderr) {
		cfg.Progress = func(lines int64) { fmt.Fprintf(stderr, "\r%d lines read", lines) }
		defer fmt.Fprintf(stderr, "\r%30s\r", "")
	}
	return replay.Run(cmd.Context(), cfg, logs...)
}
