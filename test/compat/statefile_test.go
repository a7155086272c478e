package compat_test

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/internal/testkit"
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
