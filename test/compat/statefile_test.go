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
func TestReleasedStateFile(t *testing.T) {
	for _, tc := range []struct{ name, mode, bind string }{
		{"standalone", "shared", ""},
		{"clustered", "shared", ":7946"},
		{"local", "local", ":7946"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			testkit.Bubble(t, func(t *testing.T) {
				path := filepath.Join(t.TempDir(), "state")
				open := func() *stint.Node {
					node, err := stint.Open(stint.Config{
						Name: "one", StateFile: path, MaxKeys: 1000, Bind: tc.bind, Transport: memnet.New(1).Host("10.0.0.1"),
					})
					check(t, err)
					t.Cleanup(func() { node.Close(context.Background()) })
					return node
				}
				saved := fixture(t, "state-"+tc.name+".json", func() stateFixture {
					node := open()
					holds := populate(t, node, tc.mode)
					check(t, node.Close(t.Context()))
					file, err := os.ReadFile(path)
					check(t, err)
					return stateFixture{file, holds}
				})
				time.Sleep(10 * time.Second)
				check(t, os.WriteFile(path, saved.File, 0o600))
				checkPopulated(t, open(), tc.mode, saved.Holds)
			})
		})
	}
}
