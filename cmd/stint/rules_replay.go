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
	"github.com/stint-go/stint/internal/fileerr"
	"github.com/stint-go/stint/internal/text/escape"
	"github.com/stint-go/stint/rules"
)

func replayCommand() *cobra.Command {
	var cfg replay.Config
	var file string
	var flags limitFlags
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "replay (--config FILE | --limit RATE) [LOG...]",
		Short: "Show what limits would have denied in an access log",
		Long: `Run access logs through a rules file, or through limits per client address, using the logs'
timestamps. No daemon is contacted. Limits count as on a single node, whatever their mode.

Logs are in the common or combined format, Caddy's JSON, or a default format of Traefik, Envoy,
Istio or AWS ALB. They may be gzipped, or wrapped by Compose, kubectl, Docker, CRI or syslog,
and are merged by time. With no LOG, or with -, standard input is read.

The report starts with the log's format, the field used as the client's address, and
warnings if the totals may be wrong. Behind a load balancer, list its networks in
--trusted-proxies or in the rules file.

A request is listed under each route that counts it. A path such as /a/../b can have
several, so the routes may add up to more than the total. Paths match as in forward auth,
so /LOGIN and /login/ also count under /login. X-HTTP-Method-Override is not read.`,
		Example: `  stint replay --config rules.yaml access.log access.log.1.gz
  kubectl logs deploy/web | stint replay --limit '60/min burst=20' --trusted-proxies 10.0.0.0/8
  grep 'POST /login' access.log | stint replay --limit 5/10min --count-status 401`,
		Args: cobra.ArbitraryArgs,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			if err := checkReplayFlags(&cfg, file, &flags); err != nil {
				return err
			}
			if file != "" {
				cfg.Rules, err = rules.Load(file)
			} else {
				cfg.Rules, err = flags.rules()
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
	cmd.Flags().StringArrayVar(&flags.limits, "limit", nil, "`RATE` or NAME=RATE for each client address, in place of --config (repeatable)")
	cmd.Flags().StringArrayVar(&flags.proxies, "trusted-proxies", nil, "with --limit, the `NETWORKS` of proxies whose forwarded addresses are used, such as 10.0.0.0/8, or unix: for a Unix socket")
	cmd.Flags().StringVar(&flags.header, "forwarded-header", "", "`HEADER` in which the trusted proxies name the client (default X-Forwarded-For)")
	cmd.Flags().IntSliceVar(&cfg.CountStatus, "count-status", nil, "with --limit, count only responses with these `STATUSES`, such as 401,403")
	cmd.Flags().IntVar(&cfg.Top, "top", 10, "`NUMBER` of callers to list")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print the report as JSON")
	cmd.MarkFlagsMutuallyExclusive("config", "limit")
	return cmd
}

// limitFlags are the flags of stint replay that take the place of a rules file.
type limitFlags struct {
	limits, proxies []string
	header          string
}

func checkReplayFlags(cfg *replay.Config, file string, flags *limitFlags) error {
	switch {
	case (file == "") == (len(flags.limits) == 0):
		return errors.New("specify either --config FILE or --limit RATE")
	case file != "" && len(cfg.CountStatus) > 0:
		return flagError("count-status", errors.New("a rules file counts every status: use --limit"))
	case file != "" && (len(flags.proxies) > 0 || flags.header != ""):
		return errors.New("--trusted-proxies and --forwarded-header are for --limit: set trusted_proxies and forwarded_header in the rules file")
	case flags.header != "" && len(flags.proxies) == 0:
		return flagError("forwarded-header", errors.New("only trusted proxies can name a client: add --trusted-proxies"))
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

// rules returns rules that apply the values of --limit to every request.
func (f *limitFlags) rules() (*rules.Set, error) {
	var rates []string
	for _, text := range f.limits {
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

	fields := map[string]any{
		"routes":          map[string]any{"default": rates},
		"trusted_proxies": append([]string{}, strings.Fields(strings.ReplaceAll(strings.Join(f.proxies, " "), ",", " "))...),
	}
	if f.header != "" {
		fields["forwarded_header"] = f.header
	}
	text, err := json.Marshal(fields)
	if err != nil {
		return nil, err
	}

	set, err := rules.Parse("--limit", text)
	if faults, ok := errors.AsType[rules.Faults](err); ok {
		for _, field := range []string{"trusted_proxies", "forwarded_header"} {
			if strings.HasPrefix(faults[0].Field, field) {
				return nil, flagError(strings.ReplaceAll(field, "_", "-"), errors.New(faults[0].Text))
			}
		}
	}
	return set, err
}

// checkDistinct returns an error if two paths name one file, as a link and its target do.
func checkDistinct(paths []string) error {
	var files []os.FileInfo
	for i, path := range paths {
		repeated := slices.Contains(paths[:i], path)
		if file, err := os.Stat(path); err == nil {
			repeated = repeated || slices.ContainsFunc(files, func(earlier os.FileInfo) bool { return os.SameFile(earlier, file) })
			files = append(files, file)
		}
		if repeated {
			return fmt.Errorf("%s is named twice: name each log once", path)
		}
	}
	return nil
}

func replayFiles(cmd *cobra.Command, cfg replay.Config, paths []string) (*replay.Report, error) {
	if len(paths) == 0 {
		if in, ok := cmd.InOrStdin().(*os.File); ok && isTerminal(in) {
			return nil, errors.New("no log: name a file, or pipe one to standard input")
		}
		paths = []string{"-"}
	}
	if err := checkDistinct(paths); err != nil {
		return nil, err
	}

	var logs []replay.Log
	for _, path := range paths {
		if path == "-" {
			logs = append(logs, replay.Log{Name: "standard input", Reader: cmd.InOrStdin()})
			continue
		}
		f, err := os.Open(path)
		if err != nil {
			return nil, fileerr.Read.Explain(err)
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
