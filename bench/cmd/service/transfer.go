package main

import (
	"fmt"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/bench/internal/cluster"
	"github.com/stint-go/stint/bench/internal/process"
)

// spareCapacity keeps a million keys from evicting each other.
const spareCapacity = "STINT_MAX_KEYS=1250000"

func addKeys(node *stint.Node, keys int) error {
	quota := node.Limiter(freeLimit)
	for i := range keys {
		if !quota.Allow(fmt.Sprint("user-", i)).OK {
			return fmt.Errorf("the first take of key %d was denied", i)
		}
	}
	return nil
}

// measureTransfer has new replicas copy daily quotas from an idle donor, one after another.
func measureTransfer(p plan, record recorder) error {
	donor, err := replicaService(spareCapacity).Start("")
	if err != nil {
		return err
	}
	defer donor.Kill()
	if _, err := call(donor, "/keys", p.keys); err != nil {
		return err
	}
	awaitAge(donor, p.minAge)
	for range p.longRounds {
		if err := join(donor, p.keys, record); err != nil {
			return err
		}
	}
	return nil
}

func join(donor *cluster.Replica, keys int, record recorder) error {
	before, start := process.CPUTime(donor.PID()), time.Now()
	joiner, err := replicaService(spareCapacity).Start(donor.Gossip)
	if err != nil {
		return err
	}
	defer joiner.Kill()
	donorCPU, joinerCPU := process.CPUTime(donor.PID())-before, process.CPUTime(joiner.PID())
	s, err := call(joiner, "/status", nil)
	if err != nil {
		return err
	}
	if s.Keys != keys {
		return fmt.Errorf("the new replica has %d of %d keys", s.Keys, keys)
	}
	record("stint", "donor-cpu", "s", donorCPU.Seconds())
	record("stint", "joiner-cpu", "s", joinerCPU.Seconds())
	record("stint", "time", "s", joiner.ReadyAt.Sub(start).Seconds())
	_, err = call(joiner, "/close", nil) // or the next replica would wait for this one
	return err
}
