package main

import (
	"errors"
	"fmt"
	"runtime"
	"time"
)

// The host of a virtual machine can withhold its cores, which lengthens every wait for another process. This file decides
// which slices count. It sees only the host's share, and never a slice's result.

const (
	maxStolen = 0.03 // of all cores' time
	attempts  = 4    // of one slice
)

var errBusyHost = errors.New("the host is too busy, so the saved results stay as they are")

// A host records how much CPU time the machine has lost during the slices.
type host struct {
	stolen func() time.Duration // since some moment, on all cores

	lost, available time.Duration
	slices, repeats int
}

// quietly runs a slice until the host has left it alone, and reports whether that has happened.
func (h *host) quietly(slice func() error) (isQuiet bool, err error) {
	for range attempts {
		start, before := time.Now(), h.stolen()
		if err := slice(); err != nil {
			return false, err
		}
		lost, available := h.stolen()-before, time.Duration(runtime.NumCPU())*time.Since(start)
		h.lost, h.available, h.slices = h.lost+lost, h.available+available, h.slices+1
		if lost.Seconds() <= maxStolen*available.Seconds() {
			return true, nil
		}
		h.repeats++
	}
	return false, nil
}

// lostPercent returns the host's share of the CPU time in all slices, including those that were discarded.
func (h *host) lostPercent() float64 { return 100 * h.lost.Seconds() / h.available.Seconds() }

// checkRounds returns an error if fewer than two thirds of a series' rounds remain.
func (h *host) checkRounds(quiet, all int) error {
	if 3*quiet >= 2*all {
		return nil
	}
	return fmt.Errorf("%w: only %d of %d rounds were quiet, and it has taken %.1f %% of the CPU time", errBusyHost, quiet, all, h.lostPercent())
}
