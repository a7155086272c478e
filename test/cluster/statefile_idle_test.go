package cluster_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// nextSave is long enough for one periodic save.
const nextSave = 5*time.Second + time.Millisecond

// writesDuring reports whether any of the files is written within d. Each write dates its file.
func writesDuring(r *nodetest.Rig, d time.Duration, files ...string) bool {
	read := func() (all []byte) {
		for _, file := range files {
			data, _ := os.ReadFile(file) // a missing file counts as empty
			all = append(all, data...)
		}
		return all
	}
	before := read()
	time.Sleep(d)
	return !bytes.Equal(before, read())
}

func succeed(r *nodetest.Rig, err error) {
	r.Helper()
	if err != nil {
		r.Fatal(err)
	}
}

// openSaving opens size nodes with state files. One node is standalone.
func openSaving(r *nodetest.Rig, size int) (nodes []*stint.Node, files []string) {
	for i := range size {
		cfg := stint.Config{MaxKeys: nodetest.MaxKeys}
		if size > 1 {
			cfg = r.Config(i)
		}
		cfg.StateFile = filepath.Join(r.TempDir(), "state")
		nodes, files = append(nodes, r.Open(cfg)), append(files, cfg.StateFile)
	}
	if size > 1 {
		r.AwaitCluster(nodes...)
	}
	return nodes, files
}

// Peeks, heartbeats, repair and usage that expires are not changes.
func TestIdleNodeKeepsItsStateFile(t *testing.T) {
	testkit.Long(t)
	for _, size := range []int{1, 3} {
		t.Run(fmt.Sprint(size), func(t *testing.T) {
			nodetest.Run(t, func(r *nodetest.Rig) {
				nodes, files := openSaving(r, size)
				n, quota := nodes[0], stint.Limit{Name: "quota", Events: 100, Calendar: stint.CalendarMonth}
				bucket := stint.PerHour(100).WithName("bucket")
				log := stint.PerMinute(100).WithAlgorithm(stint.SlidingLog).WithName("log")
				for _, node := range nodes {
					for _, l := range []stint.Limit{quota, bucket, log} {
						succeed(r, node.SetLimit(l))
					}
				}
				for i := range 30 {
					n.AllowN(fmt.Sprint(i), quota, 7)
					n.AllowN(fmt.Sprint(i), bucket, int64(i+1))
					n.Allow("ann", log)
					time.Sleep(time.Second)
				}
				_, err := n.Hold(bg, "ann", quota, 5, time.Hour)
				succeed(r, err)
				succeed(r, n.Ban(bg, "eve", quota, time.Hour))
				succeed(r, n.Limiter(bucket).SetTemporaryOverride(bg, "29", stint.PerHour(7), time.Now().Add(time.Hour)))
				time.Sleep(2 * nextSave)

				writes := 0
				for range 60 {
					n.Limiter(quota).Peek("0")
					n.Limiter(bucket).Peek("new")
					if writesDuring(r, nextSave, files...) {
						writes++
						r.Log(time.Now())
					}
				}
				if writes > 1 { // the file drops the log's definition with its last key
					r.Errorf("%d of 60 idle intervals had a write", writes)
				}
				if age := time.Since(n.Stats().StateSaved); age > nextSave {
					r.Errorf("StateSaved is %v old, although the file is up to date", age)
				}
				restored := restoreCopy(r, files[0])
				r.CheckRemaining(93, "0", quota, restored)
				r.CheckRemaining(n.Limiter(bucket).Peek("28").Remaining, "28", bucket, restored)
			})
		})
	}
}

// restoreCopy opens a standalone node on a copy of a running node's file, as after a crash.
func restoreCopy(r *nodetest.Rig, file string) *stint.Node {
	data, err := os.ReadFile(file)
	succeed(r, err)
	cfg := stint.Config{MaxKeys: nodetest.MaxKeys, StateFile: filepath.Join(r.TempDir(), "copy")}
	succeed(r, os.WriteFile(cfg.StateFile, data, 0o600))
	return r.Open(cfg)
}

func TestEveryChangeIsSavedAfterIdleness(t *testing.T) {
	testkit.Long(t)
	for name, c := range map[string]struct {
		size int
		mode stint.Mode
	}{"standalone": {1, stint.Shared}, "local": {1, stint.Local}, "from a peer": {2, stint.Shared}} {
		t.Run(name, func(t *testing.T) {
			nodetest.EachAlgorithm(t, func(r *nodetest.Rig, model stint.Limit) {
				nodes, files := openSaving(r, c.size)
				n, file := nodes[0], files[c.size-1]
				limit := stint.PerHour(100).WithAlgorithm(model.Algorithm).WithMode(c.mode).WithName("api")
				l := n.Limiter(limit)
				saved := func(what string, err error) {
					r.Helper()
					succeed(r, err)
					if !writesDuring(r, nextSave+time.Duration(c.size-1)*time.Second, file) {
						r.Errorf("%s was not saved", what)
					}
					time.Sleep(2 * nextSave)
				}
				_, err := l.Take(bg, "ann", 50)
				saved("a new key", err)
				_, err = l.Take(bg, "ann", 1)
				saved("a take", err)
				_, err = l.Return(bg, "ann", 1)
				saved("a refund", err)
				hold, err := l.Hold(bg, "ann", 5, time.Hour)
				saved("a hold", err)
				saved("a settlement", n.Settle(bg, hold.ID(), 5))
				_, err = l.Hold(bg, "ann", 5, 4*nextSave)
				saved("a short hold", err)
				if !writesDuring(r, 3*nextSave, file) {
					r.Error("a hold's expiry was not saved")
				}
				saved("a ban", l.Ban(bg, "eve", time.Hour))
				saved("a lifted ban", l.Unban(bg, "eve"))
				rate := stint.PerHour(7).WithAlgorithm(model.Algorithm)
				saved("an override", l.SetOverride(bg, "bob", rate, time.Now().Add(time.Hour)))
				saved("a removed override", l.RemoveOverride(bg, "bob"))
				limit.Events++
				saved("a definition", nodes[c.size-1].SetLimit(limit))
				_, err = l.Reset(bg, "ann")
				saved("a reset", err)
				saved("a deleted file", os.Remove(file))
				saved("a truncated file", os.Truncate(file, 0))
			})
		})
	}
}

func TestFailedSaveIsRetriedWhileIdle(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		nodes, files := openSaving(r, 1)
		n, file, limit := nodes[0], files[0], nodetest.NoRefill(10)
		time.Sleep(nextSave)
		succeed(r, os.MkdirAll(filepath.Join(file+".tmp", "obstacle"), 0o700))
		n.AllowN("ann", limit, 3)
		time.Sleep(3 * nextSave)
		if age := time.Since(n.Stats().StateSaved); age < 3*nextSave {
			r.Errorf("StateSaved is %v old, although three saves failed", age)
		}
		succeed(r, os.RemoveAll(file+".tmp"))
		time.Sleep(nextSave)
		r.CheckRemaining(7, "ann", limit, restoreCopy(r, file))
	})
}
