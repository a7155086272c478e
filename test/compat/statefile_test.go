package compat_test

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

type stateFixture struct {
	File  []byte
	Holds map[string]stint.HoldID
}

// The synctest clock always starts at the same instant, so the recorded counts never expire.
func TestReleasedStateFile(t *testing.T) { forEachRelease(t, testReleasedStateFile) }

func testReleasedStateFile(t *testing.T, release string) {
	for _, tc := range []struct{ name, mode, bind string }{
		{"standalone", "shared", ""},
		{"clustered", "shared", ":7946"},
		{"local", "local", ":7946"},
		{"owner", "owner", ":7946"},
	} {
		if tc.mode == "owner" && release == firstRelease {
			continue
		}
		t.Run(tc.name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				start := time.Now()
				path := filepath.Join(t.TempDir(), "state")
				open := func() *stint.Node {
					node, err := stint.Open(stint.Config{
						Name: "one", StateFile: path, MaxKeys: 1000, Bind: tc.bind, Transport: memnet.New(1).Host("10.0.0.1"),
					})
					check(t, err)
					t.Cleanup(func() { node.Close(context.Background()) })
					return node
				}
				saved := fixture(t, release, "state-"+tc.name+".json", func() stateFixture {
					node := open()
					holds := populate(t, node, tc.mode)
					if release != firstRelease {
						populateQuotas(t, node, tc.mode, holds)
					}
					if atLeast(release, repairRelease) {
						populateLayers(t, node, tc.mode, holds)
					}
					check(t, node.Close(t.Context()))
					file, err := os.ReadFile(path)
					check(t, err)
					return stateFixture{file, holds}
				})
				time.Sleep(10*time.Second - time.Since(start))
				check(t, os.WriteFile(path, saved.File, 0o600))
				node := open()
				checkPopulated(t, node, tc.mode, saved.Holds)
				if atLeast(release, repairRelease) {
					checkLayers(t, node, tc.mode, saved.Holds)
				}
				if release != firstRelease {
					checkQuotas(t, node, tc.mode, saved.Holds)
				}
			})
		})
	}
}

// Two nodes stopped during a partition, and each has updates that the other lacks. Merging their
// counts by maximum would undo the refunds, so the files list them.
func TestReleasedRefunds(t *testing.T) {
	forReleasesFrom(t, claimRelease, func(t *testing.T, release string) {
		saved := fixture(t, release, "state-refunds.json", func() (files [2][]byte) {
			nodetest.Run(t, func(r *nodetest.Rig) { files = recordRefunds(r) })
			return files
		})
		nodetest.Run(t, func(r *nodetest.Rig) {
			time.Sleep(2 * time.Minute)
			openPair(r, saved)
			time.Sleep(10 * time.Second) // for repair
			for _, l := range limiters(r.T, r.Nodes[0], "shared") {
				for key, want := range map[string]int64{"returned": 80, "reset": 100, "overdrawn": 100, "taken": 65} {
					r.CheckRemaining(want, key, l.Limit(), r.Nodes...)
				}
			}
		})
	})
}

// openPair starts a cluster from two state files, which may be nil, and returns their paths.
func openPair(r *nodetest.Rig, files [2][]byte) (paths [2]string) {
	for i, file := range files {
		paths[i] = filepath.Join(r.TempDir(), "state")
		if file != nil {
			check(r.T, os.WriteFile(paths[i], file, 0o600))
		}
		cfg := r.Config(i)
		cfg.StateFile, cfg.MaxKeys = paths[i], 1000
		r.Open(cfg)
	}
	r.AwaitCluster(r.Nodes...)
	return paths
}

func recordRefunds(r *nodetest.Rig) (files [2][]byte) {
	t, ctx := r.T, r.Context()
	paths := openPair(r, files)
	first, second := limiters(t, r.Nodes[0], "shared"), limiters(t, r.Nodes[1], "shared")
	for _, l := range first {
		for _, key := range []string{"returned", "reset", "overdrawn", "taken"} {
			_, err := l.Take(ctx, key, 30)
			check(t, err)
		}
	}
	r.Sync()
	for _, l := range slices.Concat(first, second) {
		_, err := l.Return(ctx, "overdrawn", 20)
		check(t, err)
	}
	r.Sync()
	r.Net.Split(nodetest.IP(0))
	for i, l := range first {
		_, err := l.Return(ctx, "returned", 10)
		check(t, err)
		_, err = l.Reset(ctx, "reset")
		check(t, err)
		_, err = second[i].Take(ctx, "taken", 5)
		check(t, err)
	}
	r.Sync()
	for i, node := range r.Nodes {
		_ = node.Close(ctx) // the peer is unreachable
		file, err := os.ReadFile(paths[i])
		check(t, err)
		files[i] = file
	}
	return files
}
