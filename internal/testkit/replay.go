package testkit

import (
	"fmt"
	"iter"
	"math/rand/v2"
	"os"
	"regexp"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
)

// Seed returns the seed of a random test: 1, unless STINT_SEED is a number or "random". If t
// fails, it logs the command that runs t with the same seed.
func Seed(t testing.TB) uint64 {
	t.Helper()
	seed, _ := firstSeed(t)
	t.Cleanup(func() {
		if t.Failed() {
			logReplay(t, seed)
		}
	})
	return seed
}

// Rand returns a generator that starts from [Seed].
func Rand(t testing.TB) *rand.Rand {
	t.Helper()
	return rand.New(rand.NewPCG(Seed(t), 1))
}

// Seeds yields n consecutive seeds that start as in [Seed], or only the number in STINT_SEED. It
// logs how to replay the first seed with which t fails or panics.
func Seeds(t testing.TB, n int) iter.Seq[uint64] {
	return func(yield func(uint64) bool) {
		try := func(seed uint64) (more bool) {
			failedBefore, returned := t.Failed(), false
			defer func() {
				if !failedBefore && !t.Skipped() && (t.Failed() || !returned) {
					logReplay(t, seed)
				}
			}()
			more = yield(seed)
			returned = true
			return more
		}
		first, given := firstSeed(t)
		for i := range uint64(n) {
			if !try(first+i) || given {
				return
			}
		}
	}
}

// randomSeed is drawn once, so that one number replays all the generators of a test.
var randomSeed = 2 + rand.Uint64N(1<<30)

// firstSeed reads STINT_SEED, and reports whether it is a number.
func firstSeed(t testing.TB) (seed uint64, given bool) {
	t.Helper()
	text := os.Getenv("STINT_SEED")
	switch text {
	case "":
		return 1, false
	case "random":
		return randomSeed, false
	}
	seed, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		t.Fatalf(`STINT_SEED is %q: set it to a number or "random"`, text)
	}
	return seed, true
}

func logReplay(t testing.TB, seed uint64) { t.Logf("to replay: STINT_SEED=%d %s", seed, Command(t)) }

// Command returns a shell command that runs only t, with the same [Size], -race and -short.
func Command(t testing.TB) string {
	pkg := "."
	if info, ok := debug.ReadBuildInfo(); ok {
		pkg = strings.TrimSuffix(info.Path, ".test")
	}
	pattern := strings.ReplaceAll(regexp.QuoteMeta(t.Name()), "/", "$/^")
	command := fmt.Sprintf("go test %s -run '^%s$'", pkg, strings.ReplaceAll(pattern, "'", `'\''`))
	if soak := os.Getenv("STINT_SOAK"); soak != "" {
		command = "STINT_SOAK=" + soak + " " + command + " -timeout 0"
	} else if os.Getenv("STINT_SWEEP") != "" {
		command = "STINT_SWEEP=1 " + command
	}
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
