package main

import (
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"time"
)

const connections = 64

//go:embed take.lua
var script string

// A run is the result of one invocation of wrk.
type run struct {
	responses int64
	rate      float64 // responses per second
}

// wrk posts body to a server's /v1/take, from one thread per two cores. It returns an error if
// any request fails.
func wrk(url, body string, length time.Duration) (run, error) {
	file, err := os.CreateTemp("", "take-*.lua")
	if err != nil {
		return run{}, err
	}
	defer os.Remove(file.Name())
	_, err = file.WriteString(script)
	if err := errors.Join(err, file.Close()); err != nil {
		return run{}, err
	}
	threads := min(max(runtime.GOMAXPROCS(0)/2, 1), connections)
	for connections%threads != 0 { // wrk would drop the remainder
		threads--
	}
	out, err := exec.Command("wrk", fmt.Sprint("-t", threads), fmt.Sprint("-c", connections), fmt.Sprint("-d", length.Seconds()),
		"--timeout", "1m", "-s", file.Name(), url+"/v1/take", "--", body).CombinedOutput()
	if err != nil {
		return run{}, fmt.Errorf("wrk: %w: %s", err, out)
	}
	var responses, microseconds, failures int64
	_, summary, _ := strings.Cut(string(out), "summary:")
	if _, err := fmt.Sscan(summary, &responses, &microseconds, &failures); err != nil || failures > 0 || responses == 0 {
		return run{}, fmt.Errorf("not every request succeeded: %s", out)
	}
	return run{responses, float64(responses) * 1e6 / float64(microseconds)}, nil
}
