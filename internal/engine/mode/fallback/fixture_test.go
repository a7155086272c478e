package fallback

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-go/stint/bucket"
	"github.com/stint-go/stint/gossip"
	"github.com/stint-go/stint/internal/engine/mode/local"
	"github.com/stint-go/stint/internal/engine/op"
	"github.com/stint-go/stint/internal/engine/replica"
	"github.com/stint-go/stint/internal/engine/table"
	"github.com/stint-go/stint/window"
)

const (
	second     = int64(time.Second)
	hour       = int64(time.Hour)
	retryAfter = 3 * second // when the owner or the store may be back
)

var (
	tenPerHour = table.Def{Kind: table.Bucket, Bucket: bucket.New(10, hour, 10)}
	tenSlots   = table.Def{Kind: table.Window, Window: window.NewFixed(10, second), Slots: true}
)

// A fixture is a node whose clock stands still. All of its requests are for the key "ann".
type fixture struct {
	*testing.T
	exec  *local.Executor
	holds Holds
	now   int64
}

func newFixture(t *testing.T) *fixture {
	f := &fixture{T: t, now: hour}
	tab := table.New(table.Config{MaxKeys: 1000, Now: f.Now})
	engine := replica.New(f.now, replica.Config{
		Table: tab, Note: func(gossip.Note) {}, Replicator: gossip.Config{Incarnation: 1, Rand: rand.Uint64},
	})
	f.exec = &local.Executor{Host: f, Table: tab, Engine: engine, Self: 1}
	return f
}

func (f *fixture) Now() int64        { return f.now }
func (f *fixture) LockEngine() int64 { return f.now }
func (f *fixture) UnlockEngine()     {}

func (f *fixture) define(name string, def table.Def) *table.Limit {
	f.Helper()
	l, err := f.exec.Table.Define(name, def)
	if err != nil {
		f.Fatal(err)
	}
	return l
}

// limit defines a limit of 10 per hour. It has an own count under every policy, as if that had once been Local.
func (f *fixture) limit(name string, p Policy) *Limit {
	l := NewLimit(f.exec, &f.holds, f.define(name, tenPerHour))
	l.SetPolicy(p, f.define(name+" alone", tenPerHour))
	return l
}

// override gives the key def in a count, for an hour.
func (f *fixture) override(count *table.Limit, def table.Def) {
	f.exec.Table.SetOverride(count, count.Hash("ann"), f.now, def, f.now+hour)
}

func (f *fixture) used(count *table.Limit) int64 {
	used, _ := f.exec.Table.Used(count, count.Hash("ann"), f.now)
	return used
}

// decide decides req during a failure.
func (f *fixture) decide(l *Limit, req *op.Request) (res op.Result) {
	f.Helper()
	if err := l.Decide(retryAfter, req, &res); err != nil {
		f.Fatal(err)
	}
	return res
}

// observe reports that the store has decided req.
func (f *fixture) observe(l *Limit, req *op.Request, allowed bool) {
	l.Observe(req, &op.Result{OK: allowed, At: f.now, Source: op.SourceStrict})
}

func request(l *Limit, kind op.Kind, n int64) *op.Request {
	return &op.Request{Kind: kind, Limit: l.cluster, Key: "ann", Hash: l.cluster.Hash("ann"), N: n, TTL: hour}
}
