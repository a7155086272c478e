package result

import (
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"path/filepath"
)

// Main is what the command of a suite does: it measures by the plan that the flags ask for, and
// saves the logs. Those of a smoke, which says no speeds, it prints, lest they replace others.
func Main[Plan any](quick, usual, full Plan, measure func(p Plan, progress io.Writer) []*Log) {
	out := flag.String("out", "", "output directory for the CSV and text files (default results; -quick prints instead)")
	isQuick := flag.Bool("quick", false, "run a short smoke test: small sizes, one round")
	isFull := flag.Bool("full", false, "run more and longer rounds with larger sizes")
	flag.Parse()
	p, dir := usual, "results"
	switch {
	case *isQuick:
		p, dir = quick, ""
	case *isFull:
		p = full
	}
	if *out != "" {
		dir = *out
	}
	var errs []error
	for _, log := range measure(p, os.Stderr) {
		if dir == "" {
			errs = append(errs, log.WriteText(os.Stdout))
		} else {
			errs = append(errs, log.Save(dir))
		}
		errs = append(errs, log.failure())
	}
	if err := errors.Join(errs...); err != nil {
		fmt.Fprintf(os.Stderr, "%s: %v\n", filepath.Base(os.Args[0]), err)
		os.Exit(1)
	}
}
