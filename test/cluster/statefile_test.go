package cluster_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// openWithState opens a standalone node with a state file and returns it with its log.
func openWithState(r *nodetest.Rig, file string) (*stint.Node, *bytes.Buffer) {
	r.Helper()
	log := new(bytes.Buffer)
	return r.Open(stint.Config{MaxKeys: nodetest.MaxKeys, StateFile: file, Logger: slog.New(slog.NewTextHandler(log, nil))}), log
}

// A standalone node keeps its usage across a restart, minus what refilled while it was down.
func TestStateFileOutlivesTheNode(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		file := filepath.Join(r.TempDir(), "state")
		n, _ := openWithState(r, file)
		local := stint.PerHour(100).WithAlgorithm(l.Algorithm).WithMode(stint.Local).WithName("local")
		n.AllowN("ann", l, 70)
		n.AllowN("ann", local, 20)
		n.AllowN("bob", l, 100)
		if err := n.Ban(bg, "eve", l, time.Hour); err != nil {
			r.Fatal(err)
		}
		h, err := n.Hold(bg, "ann", l, 20, time.Hour)
		if err != nil {
			r.Fatal(err)
		}
		n.Close(bg)

		n, _ = openWithState(r, file)
		r.CheckRemaining(10, "ann", l, n)
		r.CheckRemaining(80, "ann", local, n)
		r.CheckRemaining(0, "bob", l, n)
		if d := n.Allow("eve", l); d.OK || len(n.Bans()) != 1 {
			r.Errorf("the ban is gone: %+v, %v", d, n.Bans())
		}
		if err := n.Settle(bg, h.ID(), 5); err != nil {
			r.Fatal(err)
		}
		r.CheckRemaining(25, "ann", l, n)
		n.Close(bg)

		time.Sleep(2 * time.Hour)
		n, _ = openWithState(r, file)
		r.CheckRemaining(100, "ann", l, n)
		r.CheckRemaining(100, "eve", l, n)
	})
}

// A crash loses only the usage since the last periodic save.
func TestStateFileIsWrittenMeanwhile(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		file := filepath.Join(r.TempDir(), "state")
		n, _ := openWithState(r, file)
		n.AllowN("ann", l, 50)
		time.Sleep(6 * time.Second)
		n.AllowN("ann", l, 50)
		saved, err := os.ReadFile(file)
		if err != nil {
			r.Fatal(err)
		}
		n.Close(bg)
		if err := os.WriteFile(file, saved, 0o600); err != nil {
			r.Fatal(err)
		}
		n, _ = openWithState(r, file)
		if got := n.Peek("ann", l).Remaining; got != 50 {
			r.Errorf("%d remain, want 50", got)
		}
	})
}

// A restored limit survives a second restart even if it is not used in between.
func TestStateFileKeepsInactiveLimits(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		file := filepath.Join(r.TempDir(), "state")
		l := stint.PerHour(100).WithName("api")
		n, _ := openWithState(r, file)
		n.AllowN("ann", l, 70)
		n.Close(bg)
		n, _ = openWithState(r, file)
		n.Close(bg)
		n, _ = openWithState(r, file)
		r.CheckRemaining(30, "ann", l, n)
	})
}

func TestStateFileRefused(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		dir := r.TempDir()
		whole := filepath.Join(dir, "whole")
		l := stint.PerHour(100).WithName("api")
		n, _ := openWithState(r, whole)
		n.AllowN("ann", l, 70)
		n.Close(bg)
		data, err := os.ReadFile(whole)
		if err != nil {
			r.Fatal(err)
		}
		tests := []struct {
			name, want string
			data       []byte
			kept       string // new name of the rejected file
		}{
			{"torn", "incomplete", data[:len(data)-3], "torn.refused"},
		}
		for _, tt := range tests {
			file := filepath.Join(dir, tt.name)
			if err := os.WriteFile(file, tt.data, 0o600); err != nil {
				r.Fatal(err)
			}
			n, log := openWithState(r, file)
			r.CheckRemaining(100, "ann", l, n)
			n.Close(bg)
			if !strings.Contains(log.String(), tt.want) || !strings.Contains(log.String(), "state file rejected") {
				r.Errorf("%s: logged %s", tt.name, log)
			}
			if got, err := os.ReadFile(filepath.Join(dir, tt.kept)); !bytes.Equal(got, tt.data) {
				r.Errorf("%s: the rejected file was not preserved: %v", tt.name, err)
			}
		}
	})
}

// If the state file is a symlink, its rejected target is renamed and replaced. The link
// stays, so later saves reach the same volume.
func TestStateFileRefusedBehindLink(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		dir := r.TempDir()
		file, link := filepath.Join(dir, "there"), filepath.Join(dir, "link")
		if err := os.WriteFile(file, []byte("\x89stint\r\ntorn"), 0o600); err != nil {
			r.Fatal(err)
		}
		if err := os.Symlink(file, link); err != nil {
			r.Fatal(err)
		}
		n, _ := openWithState(r, link)
		n.Close(bg)
		for _, name := range []string{file, file + ".refused"} {
			if info, err := os.Lstat(name); err != nil || !info.Mode().IsRegular() {
				r.Errorf("%s is not a regular file: %v", name, err)
			}
		}
		if to, err := os.Readlink(link); to != file {
			r.Errorf("the link leads to %q (%v), want %q", to, err, file)
		}
	})
}

// Open rejects a StateFile that is unwritable or names an unrelated file.
func TestStateFileInvalidPath(t *testing.T) {
	dir := t.TempDir()
	foreign := filepath.Join(dir, "passwd")
	if err := os.WriteFile(foreign, []byte("root:x:0:0::/root:/bin/sh\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		filepath.Join(dir, "no such folder", "state"): "create the directory",
		dir:     "name a file in that directory",
		foreign: "choose another path",
	} {
		n, err := stint.Open(stint.Config{StateFile: file, MaxKeys: -1})
		if err == nil {
			n.Close(bg)
		}
		if got := fmt.Sprint(err); !strings.Contains(got, "config: StateFile") || !strings.Contains(got, want) || !strings.Contains(got, "MaxKeys") {
			t.Errorf("%s: got %q, want a StateFile error containing %q and a MaxKeys error", file, got, want)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("got %v, %v; want the one file that was there", left, err)
	}
}

// Repeated write failures are logged once, and Close returns the error.
func TestStateFileCannotBeWritten(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		dir := r.TempDir()
		n, log := openWithState(r, filepath.Join(dir, "state"))
		if err := os.RemoveAll(dir); err != nil {
			r.Fatal(err)
		}
		synctest.Sleep(31 * time.Second) // nothing is being logged now
		if got := strings.Count(log.String(), "state file write failed"); got != 1 {
			r.Errorf("logged %d times, want once: %s", got, log)
		}
		if err := n.Close(bg); err == nil || !strings.Contains(err.Error(), "state file") {
			r.Errorf("got %v", err)
		}
	})
}

// A state file with more bans than the table can hold is not corrupt: its counts load and
// its bans are kept.
func TestStateFileWithTooManyBans(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		file := filepath.Join(r.TempDir(), "state")
		l := stint.PerHour(100).WithName("api")
		n, _ := openWithState(r, file)
		n.AllowN("ann", l, 70)
		for i := range 10 {
			if err := n.Ban(bg, fmt.Sprint("eve", i), l, time.Hour); err != nil {
				r.Fatal(err)
			}
		}
		n.Close(bg)
		log := new(bytes.Buffer)
		n = r.Open(stint.Config{MaxKeys: 20, StateFile: file, Logger: slog.New(slog.NewTextHandler(log, nil))})
		r.CheckRemaining(30, "ann", l, n)
		n.Close(bg)
		if _, err := os.Stat(file + ".refused"); err == nil {
			r.Errorf("the file was rejected: %s", log)
		}
		if !strings.Contains(log.String(), "too many bans") {
			r.Errorf("the dropped bans were not logged: %s", log)
		}
		n, _ = openWithState(r, file)
		if got := len(n.Bans()); got != 10 {
			r.Errorf("%d bans are left, want 10", got)
		}
	})
}

// A ban on a local limit without usage stays local across a restart, so Unban lifts it
// permanently.
func TestStateFileKeepsLocalBansLocal(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		file := filepath.Join(r.TempDir(), "state")
		l := stint.PerHour(100).WithMode(stint.Local).WithName("api")
		n, _ := openWithState(r, file)
		if err := n.Ban(bg, "eve", l, time.Hour); err != nil {
			r.Fatal(err)
		}
		n.Close(bg)
		n, _ = openWithState(r, file)
		if d := n.Allow("eve", l); d.OK {
			r.Errorf("the ban is gone: %+v", d)
		}
		if err := n.Unban(bg, "eve", l); err != nil {
			r.Fatal(err)
		}
		if bans := n.Bans(); len(bans) > 0 {
			r.Errorf("Bans after Unban = %v, want none", bans)
		}
		n.Close(bg)
		n, _ = openWithState(r, file)
		if d := n.Allow("eve", l); !d.OK {
			r.Errorf("the ban is back: %+v", d)
		}
	})
}

// Restored bans and holds of an idle local limit are not replicated.
func TestStateFileDoesNotReplicateLocalState(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		cfg := r.Config(0)
		cfg.StateFile = filepath.Join(r.TempDir(), "state")
		n := r.Open(cfg)
		l := stint.PerSecond(100).WithMode(stint.Local).WithName("api")
		if err := n.Ban(bg, "eve", l, time.Hour); err != nil {
			r.Fatal(err)
		}
		if _, err := n.Hold(bg, "ann", l, 10, time.Hour); err != nil {
			r.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		n.Close(bg)
		n = r.Open(cfg)
		peer := r.Open(r.Config(1))
		r.AwaitCluster(n, peer)
		r.Sync()
		if here, there := n.Stats(), peer.Stats(); here.Holds != 1 || here.Bans != 1 || there.Holds != 0 || there.Bans != 0 {
			r.Errorf("%d holds and %d bans here, %d and %d at the peer; want 1 and 1, 0 and 0", here.Holds, here.Bans, there.Holds, there.Bans)
		}
	})
}

// A ban outlives a restart while its limit has no keys.
func TestStateFileKeepsBansOfUnlimited(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		file := filepath.Join(r.TempDir(), "state")
		l := stint.PerHour(100).WithName("api")
		n, _ := openWithState(r, file)
		if err := n.Ban(bg, "eve", l, time.Hour); err != nil {
			r.Fatal(err)
		}
		if err := n.SetLimit(stint.Unlimited().WithName("api")); err != nil {
			r.Fatal(err)
		}
		n.Close(bg)
		n, _ = openWithState(r, file)
		if d := n.Allow("eve", l); d.OK {
			r.Errorf("the ban is gone: %+v", d)
		}
	})
}

// A restart drops unused limits, so old names do not exhaust MaxLimits.
func TestStateFileForgetsOldLimits(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		file := filepath.Join(r.TempDir(), "state")
		for life := range 6 {
			n := r.Open(stint.Config{MaxKeys: nodetest.MaxKeys, MaxLimits: 4, StateFile: file})
			for i := range 2 {
				l := stint.PerMinute(10).WithName(fmt.Sprintf("user-%d-%d", life, i))
				if _, err := n.Take(bg, "ann", l, 1); err != nil {
					r.Errorf("restart %d: %v", life, err)
				}
			}
			n.Close(bg)
			time.Sleep(time.Hour)
		}
	})
}

// tear removes the end of a file, and returns what the file held before.
func tear(r *nodetest.Rig, file string) []byte {
	data, err := os.ReadFile(file)
	if err != nil {
		r.Fatal(err)
	}
	if err := os.WriteFile(file, data[:len(data)-3], 0o600); err != nil {
		r.Fatal(err)
	}
	return data
}

func listsRejectedFile(n *stint.Node, file string) bool {
	return slices.ContainsFunc(n.Problems(), func(p stint.Problem) bool {
		return p.Kind == stint.ProblemLoss && strings.Contains(p.Remedy, filepath.Base(file)+".refused")
	})
}

// All nodes restart with damaged files, and the operator then follows the remedy.
func TestRejectedStateFileIsAProblem(t *testing.T) {
	for _, size := range []int{1, 3} {
		nodetest.Run(t, func(r *nodetest.Rig) {
			dir, l := r.TempDir(), nodetest.NoRefill(100)
			file := func(i int) string { return filepath.Join(dir, fmt.Sprint("state", i)) }
			run := func(rejected bool, remaining int64) {
				var nodes []*stint.Node
				for i := range size {
					cfg := r.Config(i)
					if size == 1 {
						cfg = stint.Config{MaxKeys: nodetest.MaxKeys}
					}
					cfg.StateFile = file(i)
					nodes = append(nodes, r.Open(cfg))
				}
				time.Sleep(3 * time.Second)
				r.CheckRemaining(remaining, "ann", l, nodes...)
				nodes[0].AllowN("ann", l, 30)
				r.Sync()
				for i, n := range nodes {
					if listsRejectedFile(n, file(i)) != rejected {
						r.Errorf("node %d of %d: problems %v", i, size, n.Problems())
					}
					n.Close(bg)
				}
			}
			run(false, 100)
			var backups [][]byte
			for i := range size {
				backups = append(backups, tear(r, file(i)))
			}
			run(true, 100)
			for i := range size {
				if err := os.WriteFile(file(i), backups[i], 0o600); err != nil {
					r.Fatal(err)
				}
			}
			run(false, 70)
		})
	}
}

func TestRejectedStateFileIsNoProblemIfAPeerHasTheCounts(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		first, cfg, l := r.Open(r.Config(0)), r.Config(1), nodetest.NoRefill(100)
		first.AllowN("ann", l, 30)
		cfg.StateFile = filepath.Join(r.TempDir(), "state")
		r.Open(stint.Config{MaxKeys: nodetest.MaxKeys, StateFile: cfg.StateFile}).Close(bg)
		tear(r, cfg.StateFile)
		second := r.Open(cfg)
		if _, err := os.Stat(cfg.StateFile + ".refused"); err != nil {
			r.Fatal(err)
		}
		whileJoining := listsRejectedFile(second, cfg.StateFile)
		r.AwaitCluster(first, second)
		r.CheckRemaining(70, "ann", l, second)
		if whileJoining || listsRejectedFile(second, cfg.StateFile) {
			r.Errorf("problems: %v", second.Problems())
		}
	})
}

func TestStateFileWithTooManyLimitsWarns(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		file := filepath.Join(r.TempDir(), "state")
		n, _ := openWithState(r, file)
		for i := range 6 {
			n.Allow("ann", stint.PerDay(10).WithName(fmt.Sprint("api", i)))
		}
		n.Close(bg)

		for _, maxLimits := range []int{6, 2} {
			var log bytes.Buffer
			logger := slog.New(slog.NewTextHandler(&log, nil))
			r.Open(stint.Config{MaxKeys: nodetest.MaxKeys, MaxLimits: maxLimits, StateFile: file, Logger: logger}).Close(bg)
			warned, counted := strings.Contains(log.String(), "MaxLimits"), strings.Contains(log.String(), "skipped=4")
			if want := maxLimits < 6; warned != want || counted != want {
				r.Errorf("MaxLimits %d: want a warning about 4 limits: %t, got:\n%s", maxLimits, want, &log)
			}
		}
	})
}
