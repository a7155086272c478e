package modes_test

import (
	"context"
	"errors"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// A difference is an intended way in which a variant differs from mode local.
type difference uint8

const (
	// noBorrowing: a reservation is a plain take, because loans on many nodes would add up.
	noBorrowing difference = 1 << iota
	// storeErrors: a return, reset or unban reports that it has not reached the store. A reset then
	// only returns the unsent events, and leaves holds open.
	storeErrors
	// allowsAll: a take is allowed unless the key is banned or the take exceeds the limit's capacity.
	allowsAll
	// deniesAll: every take is denied.
	deniesAll
	// writesLater: events below near are allowed before the store has them, and a parallel request can
	// overtake their write.
	writesLater
)

type variant struct {
	name        string
	options     string // of the limit
	setUp       func(*environment) []*stint.Node
	sources     []stint.Source // of its decisions
	differences difference
}

var (
	fallback = []stint.Source{stint.SourceFallback}
	inStore  = []stint.Source{stint.SourceStrict, stint.SourceShared} // a known ban is decided in memory
)

var variants = []variant{
	{"local in a cluster", "mode=local", cluster, []stint.Source{stint.SourceLocal}, 0},
	{"shared", "mode=shared", cluster, []stint.Source{stint.SourceShared}, noBorrowing},
	{"owner alone", "mode=owner", standalone, []stint.Source{stint.SourceOwner}, 0},
	{"owner", "mode=owner", cluster, []stint.Source{stint.SourceOwner}, 0},
	{"default", "", cluster, []stint.Source{stint.SourceOwner, stint.SourceShared}, noBorrowing},
	{"strict", "mode=strict", withStore, inStore, 0},
	{"strict near", "mode=strict near=0.5", withStore, inStore, writesLater},
	{"strict leases", "mode=strict near=0.9", aloneWithStore, inStore, 0},

	{"owner failing, peers", "mode=owner on_failure=peers", withoutOwner, append(fallback, stint.SourceOwner), noBorrowing},
	{"owner failing, local", "mode=owner on_failure=local", withoutOwner, fallback, noBorrowing},
	{"owner failing, open", "mode=owner on_failure=open", withoutOwner, fallback, allowsAll},
	{"owner failing, closed", "mode=owner on_failure=closed", withoutOwner, append(fallback, stint.SourceOwner), deniesAll},
	{"strict failing, peers", "mode=strict on_failure=peers", withFailingStore, append(fallback, stint.SourceShared), noBorrowing | storeErrors},
	{"strict failing, local", "mode=strict on_failure=local", withFailingStore, append(fallback, stint.SourceShared), noBorrowing | storeErrors},
	{"strict failing, open", "mode=strict on_failure=open", withFailingStore, append(fallback, stint.SourceShared), allowsAll | storeErrors},
	{"strict failing, closed", "mode=strict on_failure=closed", withFailingStore, append(fallback, stint.SourceShared), deniesAll | storeErrors},
}

func (v variant) has(d difference) bool { return v.differences&d != 0 }

type environment struct {
	*nodetest.Rig
	redis *redistest.VirtualClient
}

func standalone(e *environment) []*stint.Node { return []*stint.Node{e.Standalone()} }

func cluster(e *environment) []*stint.Node { return e.Cluster(3) }

// withoutOwner returns a node that never finishes joining, so that no key has an owner.
func withoutOwner(e *environment) []*stint.Node {
	cfg := e.Config(1)
	cfg.JoinTimeout = time.Hour
	return []*stint.Node{e.Open(cfg)}
}

func withStore(e *environment) []*stint.Node {
	if err := e.redis.Flush(); err != nil {
		e.Fatal(err)
	}
	return openWith(e, e.redis)
}

func aloneWithStore(e *environment) []*stint.Node {
	if err := e.redis.Flush(); err != nil {
		e.Fatal(err)
	}
	store, err := strict.New(e.redis, nil)
	if err != nil {
		e.Fatal(err)
	}
	return []*stint.Node{e.Open(stint.Config{Strict: store, MaxKeys: nodetest.MaxKeys})}
}

// apart returns two nodes that share a store, and do not gossip.
func apart(e *environment) []*stint.Node { return append(aloneWithStore(e), aloneWithStore(e)...) }

// gossiping returns two nodes that share a store.
func gossiping(e *environment) []*stint.Node {
	nodes := withStore(e)
	store, err := strict.New(e.redis, nil)
	if err != nil {
		e.Fatal(err)
	}
	cfg := e.Config(1)
	cfg.Strict = store
	nodes = append(nodes, e.Open(cfg))
	e.AwaitCluster(nodes...)
	return nodes
}

func withFailingStore(e *environment) []*stint.Node { return openWith(e, failingClient{}) }

func openWith(e *environment, client strict.Client) []*stint.Node {
	store, err := strict.New(client, nil)
	if err != nil {
		e.Fatal(err)
	}
	cfg := e.Config(0)
	cfg.Strict = store
	nodes := []*stint.Node{e.Open(cfg)}
	e.AwaitCluster(nodes...)
	return nodes
}

type failingClient struct{}

var errRefused = &stint.StoreError{Cause: stint.CauseRefused, Err: errors.New("connection refused")}

func (failingClient) Ping(context.Context) error { return errRefused }

func (failingClient) Eval(context.Context, string, []string, []string) (string, error) {
	return "", errRefused
}

func (failingClient) EvalSha(context.Context, string, []string, []string) (string, error) {
	return "", errRefused
}
