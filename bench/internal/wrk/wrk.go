// Package wrk loads an HTTP server with the program wrk.
package wrk

import (
	_ "embed"
	"errors"
	"fmt"
	"math"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"
)

const connections = 64

//go:embed common.lua
var common string

// A Result describes one invocation of wrk.
type Result struct {
	Responses int64
	Rate      float64 // responses per second
}

// Run loads url for length, in whole seconds, from one thread per two cores. script is a Lua
// function init, which receives args and fills the array requests. Run returns an error if any
// request fails or is denied.
func Run(url string, length time.Duration, script string, args ...string) (Result, error) {
	file, err := os.CreateTemp("", "wrk-*.lua")
	if err != nil {
		return Result{}, err
	}
	defer os.Remove(file.Name())
	_, err = file.WriteString(common + script)
	if err := errors.Join(err, file.Close()); err != nil {
		return Result{}, err
	}
	threads := min(max(runtime.GOMAXPROCS(0)/2, 1), connections)
	for connections%threads != 0 { // wrk would drop the remainder
		threads--
	}
	flags := []string{fmt.Sprint("-t", threads), fmt.Sprint("-c", connections), fmt.Sprint("-d", math.Ceil(length.Seconds())),
		"--timeout", "1m", "-s", file.Name(), url, "--"}
	out, err := exec.Command("wrk", append(flags, args...)...).CombinedOutput()
	if err != nil {
		return Result{}, fmt.Errorf("wrk: %w: %s", err, out)
	}
	var responses, microseconds, failures, denied int64
	_, summary, _ := strings.Cut(string(out), "summary:")
	_, err = fmt.Sscan(summary, &responses, &microseconds, &failures, &denied)
	if err != nil || failures > 0 || responses == 0 || denied > 0 {
		return Result{}, fmt.Errorf("not every request succeeded: %s", out)
	}
	return Result{responses, float64(responses) * 1e6 / float64(microseconds)}, nil
}
