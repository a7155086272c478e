package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"time"

	"github.com/stint-go/stint/bench/internal/process"
)

const (
	interval = 500 * time.Microsecond // between takes
	users    = 10_000
)

var keys = func() (all [users]string) {
	for i := range all {
		all[i] = fmt.Sprint("user-", i)
	}
	return all
}()

// A take makes one decision on a node. A denial is not an error.
type take func(node int, key string) error

// offer makes takes at a steady rate, for the given time. It catches up after a slow one.
func offer(t take, nodes int, length time.Duration) error {
	random := rand.New(rand.NewPCG(rand.Uint64(), 0))
	user := rand.NewZipf(random, 1.1, 20, users-1)
	start := time.Now()
	for due := time.Duration(0); due < length; due += interval {
		time.Sleep(due - time.Since(start))
		if err := t(random.IntN(nodes), keys[user.Uint64()]); err != nil {
			return err
		}
	}
	return nil
}

// cpuShare returns the percentage of a core that this process and the servers use for the load.
func cpuShare(t take, nodes int, length time.Duration, servers ...int) (float64, error) {
	if err := offer(t, nodes, length/4); err != nil {
		return 0, err
	}
	pids := append(servers, os.Getpid())
	before := process.CPUTime(pids...)
	err := offer(t, nodes, length)
	return percent(process.CPUTime(pids...)-before, length), err
}

// generatorShare returns the percentage of a core that the load generator itself uses.
func generatorShare(length time.Duration) float64 {
	share, _ := cpuShare(func(int, string) error { return nil }, 1, length)
	return share
}

// idleShare returns the percentage of a core that this process uses without load.
func idleShare(length time.Duration) float64 {
	before := process.CPUTime(os.Getpid())
	time.Sleep(length)
	return percent(process.CPUTime(os.Getpid())-before, length)
}

func percent(cpu, of time.Duration) float64 { return 100 * cpu.Seconds() / of.Seconds() }
