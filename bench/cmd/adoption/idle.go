package main

import (
	"time"

	"github.com/stint-go/stint/bench/internal/cluster"
)

const replicaCount = 3

// idleResident starts replicas of a program as the README does, and returns their mean resident bytes after the idle time.
func idleResident(program string, idle time.Duration) (int64, error) {
	replicas, err := cluster.Service{Program: program, Gossips: true}.StartAll(replicaCount)
	defer replicas.Kill()
	if err != nil {
		return 0, err
	}
	time.Sleep(idle)
	var sum int64
	for _, r := range replicas {
		sum += r.Resident()
	}
	return sum / replicaCount, nil
}
