package cluster_test

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// stateful is a node alone with a state file, and what it logs.
func stateful(r *nodetest.Rig, file string) (*stint.Node, *bytes.Buffer) {
	r.Helper()
	log := new(bytes.Buffer)
	return r.Open(stint.Config{MaxKeys: nodetest.MaxKeys, StateFile: file, Logger: slog.New(slog.NewTextHandler(log, nil))}), log
}

// A restart of the only node keeps what is used, less what came back meanwhile.
func TestStateFileOutlivesTheNode(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		file := filepath.Join(r.TempDir(), "state")
		n, _ := stateful(r, file)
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

		n, _ = stateful(r, file)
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
		n, _ = stateful(r, file)
		r.CheckRemaining(100, "ann", l, n)
		r.CheckRemaining(100, "eve", l, n)
	})
}

// kill -9 loses what was spent since the file was last written.
func TestStateFileIsWrittenMeanwhile(t *testing.T) {
	nodetest.EachAlgorithm(t, func(r *nodetest.Rig, l stint.Limit) {
		file := filepath.Join(r.TempDir(), "state")
		n, _ := stateful(r, file)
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
		n, _ = stateful(r, file)
		if got := n.Peek("ann", l).Remaining; got != 50 {
			r.Errorf("%d remain, want 50", got)
		}
	})
}

// A limit that nobody has asked for again yet is kept over a second restart.
func TestStateFileKeepsWhatIsNotInForce(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		file := filepath.Join(r.TempDir(), "state")
		l := stint.PerHour(100).WithName("api")
		n, _ := stateful(r, file)
		n.AllowN("ann", l, 70)
		n.Close(bg)
		n, _ = stateful(r, file)
		n.Close(bg)
		n, _ = stateful(r, file)
		r.CheckRemaining(30, "ann", l, n)
	})
}

func TestStateFileRefused(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		dir := r.TempDir()
		whole := filepath.Join(dir, "whole")
		l := stint.PerHour(100).WithName("api")
		n, _ := stateful(r, whole)
		n.AllowN("ann", l, 70)
		n.Close(bg)
		data, err := os.ReadFile(whole)
		if err != nil {
			r.Fatal(err)
		}
		tests := []struct {
			name, want string
			data       []byte
			kept       string // where what was refused is then
		}{
			{"torn", "incomplete", data[:len(data)-3], "torn.refused"},
		}
		for _, tt := range tests {
			file := filepath.Join(dir, tt.name)
			if err := os.WriteFile(file, tt.data, 0o600); err != nil {
				r.Fatal(err)
			}
			n, log := stateful(r, file)
			r.CheckRemaining(100, "ann", l, n)
			n.Close(bg)
			if !strings.Contains(log.String(), tt.want) || strings.Count(log.String(), "refused") == 0 {
				r.Errorf("%s: logged %s", tt.name, log)
			}
			if got, err := os.ReadFile(filepath.Join(dir, tt.kept)); !bytes.Equal(got, tt.data) {
				r.Errorf("%s: what was refused is lost: %v", tt.name, err)
			}
		}
		other := r.Open(stint.Config{StateFile: whole, HashSeed: []byte("0123456789abcdef")})
		r.CheckRemaining(100, "ann", l, other)
		other.Close(bg)
		n, _ = stateful(r, whole) // with the right seed again
		n.Close(bg)
		if got, err := os.ReadFile(whole + ".refused"); !bytes.Equal(got, data) {
			r.Errorf("the counts from before the wrong seed are lost: %v", err)
		}
	})
}

// What a link leads to is put aside there, and the new file takes its place. *The link was put
// aside, and the next counts were where they do not last.*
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
		n, _ := stateful(r, link)
		n.Close(bg)
		for _, name := range []string{file, file + ".refused"} {
			if info, err := os.Lstat(name); err != nil || !info.Mode().IsRegular() {
				r.Errorf("%s is no file: %v", name, err)
			}
		}
		if to, err := os.Readlink(link); to != file {
			r.Errorf("the link leads to %q (%v), want %q", to, err, file)
		}
	})
}

// A file that can never be written is a fault of the configuration. *It was said when the
// first counts were to be saved, and somebody else's file at that place was only logged.*
func TestStateFileThatCanNeverBe(t *testing.T) {
	dir := t.TempDir()
	foreign := filepath.Join(dir, "passwd")
	if err := os.WriteFile(foreign, []byte("root:x:0:0::/root:/bin/sh\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for file, want := range map[string]string{
		filepath.Join(dir, "no such folder", "state"): "may write",
		dir:     "give the name of another file",
		foreign: "give the name of another file",
	} {
		n, err := stint.Open(stint.Config{StateFile: file, MaxKeys: -1})
		if err == nil {
			n.Close(bg)
		}
		if got := fmt.Sprint(err); !strings.Contains(got, "config: StateFile") || !strings.Contains(got, want) || !strings.Contains(got, "MaxKeys") {
			t.Errorf("%s: got %q, want a word on StateFile with %q, and one on MaxKeys", file, got, want)
		}
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) != 1 {
		t.Errorf("got %v, %v; want the one file that was there", left, err)
	}
}

// A file that cannot be written any more is said once, and Close says it.
func TestStateFileCannotBeWritten(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		dir := r.TempDir()
		n, log := stateful(r, filepath.Join(dir, "state"))
		if err := os.RemoveAll(dir); err != nil {
			r.Fatal(err)
		}
		time.Sleep(31 * time.Second)
		synctest.Wait() // nothing is being logged now
		if got := strings.Count(log.String(), "state file not written"); got != 1 {
			r.Errorf("said %d times: %s", got, log)
		}
		if err := n.Close(bg); err == nil || !strings.Contains(err.Error(), "state file") {
			r.Errorf("got %v", err)
		}
	})
}

// Bans for which a table has no room any more cost neither the counts nor the file. A file with
// one ban too many was put aside, as if it were damaged.
func TestStateFileWithTooManyBans(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		file := filepath.Join(r.TempDir(), "state")
		l := stint.PerHour(100).WithName("api")
		n, _ := stateful(r, file)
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
			r.Errorf("the file was put aside: %s", log)
		}
		if !strings.Contains(log.String(), "too many bans") {
			r.Errorf("nothing was said of the bans: %s", log)
		}
		n, _ = stateful(r, file)
		if got := len(n.Bans()); got != 10 {
			r.Errorf("%d bans are left, want 10", got)
		}
	})
}

// A ban of a limit that each node has for itself is lifted for good by Unban, also after a
// restart. *The file had no word of limits of which nothing was counted: their bans were taken
// for the cluster's, told to all, and came back with the next restart.*
func TestStateFileKeepsLocalBansLocal(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		file := filepath.Join(r.TempDir(), "state")
		l := stint.PerHour(100).WithMode(stint.Local).WithName("api")
		n, _ := stateful(r, file)
		if err := n.Ban(bg, "eve", l, time.Hour); err != nil {
			r.Fatal(err)
		}
		n.Close(bg)
		n, _ = stateful(r, file)
		if d := n.Allow("eve", l); d.OK {
			r.Errorf("the ban is gone: %+v", d)
		}
		if err := n.Unban(bg, "eve", l); err != nil {
			r.Fatal(err)
		}
		if bans := n.Bans(); len(bans) > 0 {
			r.Errorf("the ban was lifted, and there is %v", bans)
		}
		n.Close(bg)
		n, _ = stateful(r, file)
		if d := n.Allow("eve", l); !d.OK {
			r.Errorf("the ban is back: %+v", d)
		}
	})
}

// Nor are peers told of such a ban, or of a hold whose key is at rest.
func TestStateFileTellsPeersNothingLocal(t *testing.T) {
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
		n, _ := stateful(r, file)
		if err := n.Ban(bg, "eve", l, time.Hour); err != nil {
			r.Fatal(err)
		}
		if err := n.SetLimit(stint.Unlimited().WithName("api")); err != nil {
			r.Fatal(err)
		}
		n.Close(bg)
		n, _ = stateful(r, file)
		if d := n.Allow("eve", l); d.OK {
			r.Errorf("the ban is gone: %+v", d)
		}
	})
}

// Names that are no longer in use are forgotten with a restart, as the error says. *The file kept
// each that there had ever been, until there was no room for another.*
func TestStateFileForgetsOldLimits(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		file := filepath.Join(r.TempDir(), "state")
		for life := range 6 {
			n := r.Open(stint.Config{MaxKeys: nodetest.MaxKeys, MaxLimits: 4, StateFile: file})
			for i := range 2 {
				l := stint.PerMinute(10).WithName(fmt.Sprintf("user-%d-%d", life, i))
				if _, err := n.Take(bg, "ann", l, 1); err != nil {
					r.Errorf("life %d: %v", life, err)
				}
			}
			n.Close(bg)
			time.Sleep(time.Hour)
		}
	})
}
