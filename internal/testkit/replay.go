package testkit

import (
	"fmt"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
)

// Seed returns the value of STINT_SEED, or a random seed if it is not set. If t fails, it logs
// the command that runs t with the same seed.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed := rand.Uint64()
	if text := os.Getenv("STINT_SEED"); text != "" {
		var err error
		seed, err = strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatalf("STINT_SEED: %v", err)
		}
	}
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("to replay: STINT_SEED=%d %s", seed, Command(t))
		}
	})
	return seed
}

// Command returns a shell command that runs only t, with the same -race and -short flags.
func Command(t testing.TB) string {
	pkg := "."
	if info, ok := debug.ReadBuildInfo(); ok {
		pkg = strings.TrimSuffix(info.Path, ".test")
	}
	pattern := strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^")
	command := fmt.Sprintf("go test %s -run '^%s$'", pkg, strings.ReplaceAll(pattern, "'", `'\''`))
	if raceEnabled {
		command += " -race"
	}
	if testing.Short() {
		command += " -short"
	}
	return command
}

// logRepeat logs how to repeat t if it has failed. No seed controls the order of goroutines, so
// such a failure may take many runs to recur.
func logRepeat(t testing.TB) {
	if t.Failed() {
		t.Logf("to repeat: %s -count=100 -failfast", Command(t))
	}
}
