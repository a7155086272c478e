// Package wrk loads an HTTP server with the program wrk.
package wrk

import (
	"bufio"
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

const (
	connections = 64
	tick        = 100 * time.Millisecond // how often wrk's threads check whether to stop
)

//go:embed common.lua
var common string

// A Result describes one invocation of wrk.
type Result struct {
	Responses int64
	Rate      float64 // responses per second
}

// Run loads url for length, a multiple of 100 ms, from one thread per two cores. script is a Lua
// function init, which receives args and fills the array requests. Run returns an error if any
// request fails or is denied.
func Run(url string, length time.Duration, script string, args ...string) (Result, error) {
	return load(url, length, false, script, args)
}

// RunDenied is like [Run], but every response must have a status of 400 or more. wrk does not tell those apart.
func RunDenied(url string, length time.Duration, script string, args ...string) (Result, error) {
	return load(url, length, true, script, args)
}

func load(url string, length time.Duration, wantDenied bool, script string, args []string) (Result, error) {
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
	out, err := runFor(length, exec.Command("wrk", append(flags, args...)...))
	if err != nil {
		return Result{}, fmt.Errorf("wrk: %w: %s", err, out)
	}
	var responses, microseconds, failures, denied int64
	_, summary, _ := strings.Cut(out, "summary:")
	_, err = fmt.Sscan(summary, &responses, &microseconds, &failures, &denied)
	switch {
	case err != nil, failures > 0, responses == 0, !wantDenied && denied > 0:
		return Result{}, fmt.Errorf("not every request succeeded: %s", out)
	case wantDenied && denied != responses:
		return Result{}, fmt.Errorf("not every request was denied: %s", out)
	}
	return Result{responses, float64(responses) * 1e6 / float64(microseconds)}, nil
}

// runFor returns wrk's output. wrk accepts only whole seconds, so runFor interrupts it for any other length.
func runFor(length time.Duration, cmd *exec.Cmd) (string, error) {
	pipe, err := cmd.StdoutPipe()
	if err != nil {
		return "", err
	}
	cmd.Stderr = cmd.Stdout
	if err := cmd.Start(); err != nil {
		return "", err
	}
	var out strings.Builder
	for lines := bufio.NewScanner(pipe); lines.Scan(); {
		fmt.Fprintln(&out, lines.Text())
		started := strings.HasPrefix(lines.Text(), "Running ") // wrk now handles SIGINT
		if started && length%time.Second != 0 {
			interrupt := time.AfterFunc(length-tick/2, func() { cmd.Process.Signal(os.Interrupt) })
			defer interrupt.Stop()
		}
	}
	return out.String(), cmd.Wait()
}
