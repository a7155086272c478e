// Command adapters compares each framework adapter with the framework's usual limiter, and the net/http
// middleware with a hand-written handler. It runs the benchmarks of the module test/adapters in interleaved
// rounds, on one core.
//
// The requests are allowed, and served in memory. The usual limiter is ulule/limiter for Gin, and the
// built-in one for Echo and Fiber. Both sides count by the framework's client IP. The adapters send three
// X-RateLimit-* headers, while Echo v5's limiter sends two and Echo v4's none. In the "noheaders" scenarios,
// neither side sends any.
//
// The net/http middleware has its default key and headers. Its hand-written baseline calls Limiter.Take and
// sends the same two headers, but does not validate the address or check for mistakes.
package main

import (
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/stint-go/stint/bench/internal/result"
)

// A plan is the number of rounds, and of requests in a turn.
type plan struct{ rounds, requests int }

var quick, usual, full = plan{1, 100}, plan{7, 40_000}, plan{15, 200_000}

const netHTTP = "NetHTTP/static"

// benchmarks each have the sub-benchmark "stint", and one for their baseline.
var benchmarks = []string{netHTTP, "Gin/static", "Echo4/static", "Echo4/noheaders", "Echo/static", "Echo/noheaders", "Fiber/static"}

func baseline(name string) string {
	if name == netHTTP {
		return "handwritten"
	}
	return "usual"
}

func main() { result.Main(quick, usual, full, plan.measure) }

func (p plan) measure(progress io.Writer) []*result.Log {
	log := &result.Log{Suite: "adapters"}
	if err := p.compare(log); err != nil {
		fmt.Fprintln(progress, "failed:", err)
		for _, name := range benchmarks {
			log.Fail(name, "stint", err)
		}
	}
	return []*result.Log{log}
}

func (p plan) compare(log *result.Log) error {
	dir, err := os.MkdirTemp("", "stint-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	program := filepath.Join(dir, "adapters.test")
	if err := build(program); err != nil {
		return err
	}
	for range p.rounds {
		for _, name := range benchmarks {
			peers := [2]string{"stint", baseline(name)}
			var micros [2]float64
			for _, i := range rand.Perm(len(peers)) {
				if micros[i], err = p.turn(program, name+"/"+peers[i]); err != nil {
					return err
				}
				log.Note(name, peers[i], "time", "µs", micros[i])
			}
			log.Note(name, peers[1], "time-ratio", "x", micros[0]/micros[1])
		}
	}
	return nil
}

func build(program string) error {
	root, err := output(exec.Command("go", "list", "-m", "-f", "{{.Dir}}", "github.com/stint-go/stint"))
	if err == nil {
		_, err = output(exec.Command("go", "-C", filepath.Join(root, "test", "adapters"), "test", "-vet=off", "-c", "-o", program))
	}
	return err
}

var nanosPerOp = regexp.MustCompile(`([\d.]+) ns/op`)

// turn runs one benchmark, and returns its microseconds per request.
func (p plan) turn(program, name string) (float64, error) {
	pattern := "^Benchmark" + strings.ReplaceAll(name, "/", "$/^") + "$"
	cmd := exec.Command(program, "-test.run=^$", "-test.bench="+pattern, fmt.Sprintf("-test.benchtime=%dx", p.requests))
	cmd.Env = append(os.Environ(), "GOMAXPROCS=1")
	text, err := output(cmd)
	if err != nil {
		return 0, err
	}
	found := nanosPerOp.FindAllStringSubmatch(text, -1)
	if len(found) != 1 {
		return 0, fmt.Errorf("%s: got %d results, want one: %s", name, len(found), text)
	}
	nanos, err := strconv.ParseFloat(found[0][1], 64)
	return nanos / 1000, err
}

func output(cmd *exec.Cmd) (string, error) {
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s%s", filepath.Base(cmd.Path), err, out, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
