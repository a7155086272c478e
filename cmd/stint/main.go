// Command stint runs, queries and load-tests the nodes of a distributed rate limiter.
//
// Run "stint --help" for the list of subcommands, and "stint COMMAND --help" for details.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint/internal/escape"
)

func main() { os.Exit(run()) }

// Exit codes, the same for every verb.
const (
	exitOK    = 0
	exitNo    = 1 // the answer is no: a take was denied, a bound was broken
	exitError = 2 // there is no answer: bad flags, no server, …
)

// errNo is returned by a verb that has said what it had to say, and it was no.
var errNo = errors.New("no")

// run is main with an exit code. The first SIGINT or SIGTERM ends the verb's context, so
// that it can finish in order; a second one kills.
func run() int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop)

	cmd := root()
	if filepath.Base(os.Args[0]) == "ratelimit" { // the image's /bin/ratelimit
		cmd.SetArgs(append([]string{"ratelimit"}, os.Args[1:]...))
	}
	err := cmd.ExecuteContext(ctx)
	switch {
	case err == nil:
		return exitOK
	case errors.Is(err, errNo):
		return exitNo
	}
	fmt.Fprintln(escape.Writer(os.Stderr), "stint:", err)
	return exitError
}

func root() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "stint",
		Short: "A distributed rate limiter",
		Long: `Stint enforces rate limits across many nodes without a central service. Each node
decides in memory and replicates its usage to the others.

A limit, such as 100/s, counts events per key: a user, an IP address or any other
string. A take consumes events if the limit allows them.

Flags can also be set in the environment, such as STINT_KEY_FILE for --key-file.
Separate repeated values with commas. The command line takes precedence.

--server names a daemon, or the status page that a Go service has mounted, such as
http://HOST/debug/stint. The page's statuspage.Options decide which commands work:

  always                doctor, top, members, limits, health
  CanLookUp or IsAdmin  peek, usage, bans, overrides
  IsAdmin               ban, unban, reset, override

For a page behind a login, use --token-file or http://USER:PASSWORD@HOST/debug/stint.
Set the latter in STINT_SERVER, to keep the password out of the process list.

Exit codes:
  0  success
  1  denied (take, hold), overshoot bound exceeded (load, demo), invalid rules
     (check-config, reload), or problems found (doctor)
  2  error`,
		Example: `  stint demo
  stint serve --limit api=100/s
  stint take --limit api --key user1`,
		Version:       version(),
		SilenceErrors: true,
		SilenceUsage:  true,

		PersistentPreRunE: applyEnvironment,
	}
	cmd.SetFlagErrorFunc(func(c *cobra.Command, err error) error {
		return fmt.Errorf("%w; see %s --help", err, c.CommandPath())
	})
	cmd.AddCommand(serveCommand(), ratelimitCommand(), takeCommand(), peekCommand(), usageCommand(), returnCommand(), resetCommand(),
		holdCommand(), settleCommand(), releaseCommand(), renewCommand(), banCommand(), unbanCommand(), bansCommand(),
		overrideCommand(), overridesCommand(), chargeCommand(), limitsCommand(), reloadCommand(), healthCommand(),
		membersCommand(), topCommand(), loadCommand(), demoCommand(), keygenCommand(), checkConfigCommand(), explainCommand(),
		replayCommand(), doctorCommand(), versionCommand())
	extendFlags(cmd)
	return cmd
}

// flagError says that a flag's value will not do, and what would.
func flagError(flag string, err error) error { return fmt.Errorf("--%s: %w", flag, err) }

// noArgs is for the verbs that take flags alone.
func noArgs(cmd *cobra.Command, args []string) error {
	if len(args) > 0 {
		return fmt.Errorf("unexpected argument %q; see %s --help", args[0], cmd.CommandPath())
	}
	return nil
}
