package goredis

import (
	"fmt"
	"log/slog"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// startBoth creates a store with each client in the background, and checks that its error has want, or that there is none.
func startBoth(t *testing.T, starts *sync.WaitGroup, url, want string) {
	opts := &strict.Options{}
	if want != "" {
		opts.Timeout = time.Minute // a slow rejection would pass for an outage
	}
	check := func(client string, err error) {
		if (err == nil) != (want == "") || !strings.Contains(fmt.Sprint(err), want) || strings.Contains(fmt.Sprint(err), "s3cret") {
			t.Errorf("%s with %s: got %v, want %q", url, client, err, want)
		}
	}
	starts.Go(func() {
		s, err := strict.Open(url, opts)
		if err == nil {
			s.Close()
		}
		check("strict.Open", err)
	})

	plain, isCluster := strings.CutSuffix(url, "?cluster=true")
	o, err := redis.ParseURL(plain)
	if err != nil {
		t.Fatal(err)
	}
	c := redis.NewUniversalClient(&redis.UniversalOptions{
		Addrs: []string{o.Addr}, Username: o.Username, Password: o.Password, DB: o.DB, IsClusterMode: isCluster,
	})
	adapted := adapt(t, c)
	starts.Go(func() {
		defer c.Close()
		_, err := strict.New(adapted, opts)
		check("go-redis", err)
	})
}

func TestStartupRejectsWrongSettings(t *testing.T) {
	t.Parallel()
	r, cluster := redistest.Start(t), redistest.StartCluster(t, false)
	var starts sync.WaitGroup
	defer starts.Wait()
	for user, rules := range map[string]string{"all": "", "noeval": "-eval", "nosha": "-evalsha", "notime": "-time", "nokeys": "resetkeys"} {
		r.Do(strings.Fields("ACL SETUSER " + user + " on >right ~* +@all " + rules)...)
	}
	for user, want := range map[string]string{
		"all:right": "", "all:s3cret": "user and password",
		"noeval:right": "EVAL", "nosha:right": "EVALSHA", "notime:right": "TIME", "nokeys:right": "keys",
	} {
		startBoth(t, &starts, "redis://"+user+"@"+r.Addr(), want)
	}
	startBoth(t, &starts, r.URL()+"/99", "database number")
	for _, p := range cluster.Primaries {
		startBoth(t, &starts, p.URL(), "cluster=true")
		startBoth(t, &starts, p.URL()+"?cluster=true", "")
	}
	startBoth(t, &starts, "redis://all:s3cret@"+cluster.Primaries[0].Addr()+"?cluster=true", "user and password")
}

func TestStartupSurvivesOutages(t *testing.T) {
	t.Parallel()
	stopped, paused, loading := redistest.Start(t), redistest.Start(t), redistest.Start(t)
	stopped.Kill()
	replicaOf := []string{"--replicaof", "127.0.0.1", strconv.Itoa(stopped.Port())}
	readOnly, stale := redistest.Start(t, replicaOf...), redistest.Start(t, replicaOf...)
	stale.Do("CONFIG", "SET", "replica-serve-stale-data", "no")
	clusterDown := redistest.Start(t, "--cluster-enabled", "yes")
	paused.Pause()
	defer paused.Resume()
	loading.SlowLoading(5 * time.Second)
	loading.Do("SAVE")
	loading.Kill()
	loading.Launch()
	testkit.Eventually(t, 20*time.Second, "Redis is loading", func() bool {
		reply, err := redistest.Do(loading.Addr(), "GET", "x")
		return strings.Contains(fmt.Sprint(reply, err), "LOADING")
	})

	var starts sync.WaitGroup
	defer starts.Wait()
	for _, r := range []*redistest.Server{loading, stopped, paused, readOnly, stale, clusterDown} {
		startBoth(t, &starts, r.URL(), "")
	}
	startBoth(t, &starts, clusterDown.URL()+"?cluster=true", "")
}

func TestPauseDeniesNoValidRequest(t *testing.T) {
	r := redistest.Start(t)
	for i, s := range storesOn(t, r) {
		n, err := stint.Open(stint.Config{Strict: s, MaxKeys: 1000, Logger: slog.New(slog.DiscardHandler)})
		if err != nil {
			t.Fatal(err)
		}
		l := n.Limiter(stint.PerDay(1000).WithName("api").WithMode(stint.Strict).WithOnFailure(stint.FailClosed))
		r.Do("CLIENT", "PAUSE", "200")
		var takes sync.WaitGroup
		for range 10 {
			takes.Go(func() {
				if d := l.Allow("ann"); !d.OK || d.Source != stint.SourceStrict {
					t.Errorf("client %d: got %+v, want Redis to allow it", i, d)
				}
			})
		}
		takes.Wait()
		n.Close(t.Context())
	}
}
