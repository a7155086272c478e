package main

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/redistest"
)

// strictTally is what takes at real processes were answered.
type strictTally struct {
	mu       sync.Mutex
	admitted int
	by       map[string]int // answers by source
	failed   []string       // answers that are neither yes nor no
	strictAt time.Time      // when the last answer from the store came
}

// take asks a process for one event of a key.
func (s *strictTally) take(p *process, limit string) {
	body := fmt.Sprintf(`{"limit":%q,"key":"ann"}`, limit)
	resp, err := http.Post("http://"+p.http+"/v1/take", "application/json", strings.NewReader(body))
	text, status := "", 0
	if err == nil {
		all, _ := io.ReadAll(resp.Body)
		resp.Body.Close()
		text, status = string(all), resp.StatusCode
	}
	_, source, _ := strings.Cut(text, `"source":"`)
	source, _, _ = strings.Cut(source, `"`)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.by == nil {
		s.by = make(map[string]int)
	}
	s.by[source]++
	switch {
	case err != nil || status != http.StatusOK && status != http.StatusTooManyRequests:
		s.failed = append(s.failed, fmt.Sprint(status, text, err))
	case status == http.StatusOK:
		s.admitted++
	}
	if source == "strict" {
		s.strictAt = time.Now()
	}
}

func (s *strictTally) get() (admitted int, strictAt time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.admitted, s.strictAt
}

// load takes at all processes until it is stopped, each some hundred times a second.
func (s *strictTally) load(all []*process, limit string) (stop func()) {
	done := make(chan struct{})
	var clients sync.WaitGroup
	for _, p := range all {
		clients.Go(func() {
			tick := time.NewTicker(10 * time.Millisecond)
			defer tick.Stop()
			for {
				select {
				case <-tick.C:
					s.take(p, limit)
				case <-done:
					return
				}
			}
		})
	}
	return func() { close(done); clients.Wait() }
}

// budget is how long a take waits for Redis. The default, 50 ms, is too short for a busy machine.
var budget = testkit.Size(2*time.Second, 50*time.Millisecond, 50*time.Millisecond)

// startStrict starts three processes that share a Redis and its limits, and wait so long for
// it: the default, or for a test that is about Redis alone, however busy the machine is.
func startStrict(t *testing.T, patience time.Duration, urls [3]string, limits ...string) []*process {
	t.Helper()
	var all []*process
	for i, url := range urls {
		flags := []string{"--gossip", "127.0.0.1:0", "--redis", url, "--strict-timeout", patience.String()}
		if i > 0 {
			flags = append(flags, "--join", all[0].gossip)
		}
		for _, l := range limits {
			flags = append(flags, "--limit", l)
		}
		all = append(all, serveProcess(t, fmt.Sprintf("s%d", i), flags...))
	}
	testkit.Eventually(t, 20*time.Second, "all hear each other", func() bool {
		for _, p := range all {
			if len(p.alive()) != 3 || !p.hears() {
				return false
			}
		}
		return true
	})
	return all
}

// Three processes and one Redis: exactly 100 takes pass, however fast they come, whatever
// the algorithm. (The period is long, so that no event comes back in the test.)
func TestStrictProcesses(t *testing.T) {
	r := redistest.Start(t)
	algorithms := []string{"token-bucket", "leaky-bucket", "fixed-window", "sliding-window", "sliding-log"}
	var limits []string
	for _, a := range algorithms {
		limits = append(limits, a+"=100/10000h mode=strict algorithm="+a)
	}
	all := startStrict(t, time.Minute, [3]string{r.URL(), r.URL(), r.URL()}, limits...)
	takes := testkit.Size(200, 1000, 1000)
	for _, a := range algorithms {
		var s strictTally
		var clients sync.WaitGroup
		for i := range 10 {
			clients.Go(func() {
				for range takes / 10 {
					s.take(all[i%3], a)
				}
			})
		}
		clients.Wait()
		if s.admitted != 100 || len(s.failed) > 0 || s.by["strict"] != takes {
			t.Errorf("%s: %d admitted, %v, failed: %v", a, s.admitted, s.by, s.failed)
		}
	}
}

// Redis dies under load with the limit half used, and restarts empty. No caller gets an error,
// the limit is exceeded only by usage that was not yet replicated, and every node uses Redis
// again within two seconds.
func TestStrictRedisKilled(t *testing.T) {
	testkit.Long(t)
	r := redistest.Start(t)
	all := startStrict(t, budget, [3]string{r.URL(), r.URL(), r.URL()}, "api=100/10000h mode=strict")
	var s strictTally
	stop := s.load(all, "api")
	testkit.Eventually(t, 20*time.Second, "half of the limit is used", func() bool { n, _ := s.get(); return n >= 50 })
	r.Kill()
	testkit.Eventually(t, 20*time.Second, "the limit is used up without Redis", func() bool { n, _ := s.get(); return n >= 100 })
	died := time.Now()
	testkit.Eventually(t, 10*time.Second, "all have given it up", func() bool {
		for _, p := range all {
			if p.said("strict store unavailable") == 0 {
				return false
			}
		}
		return time.Since(died) > time.Second
	})
	_, last := s.get()
	r.Restart()
	start := time.Now()
	testkit.Eventually(t, 20*time.Second, "Redis is asked again", func() bool { _, at := s.get(); return at.After(last) && at.After(start) })
	took := time.Since(start)
	testkit.Eventually(t, 10*time.Second, "all ask it again", func() bool {
		for _, p := range all {
			if p.said("strict store recovered") == 0 {
				return false
			}
		}
		return true
	})
	stop()
	t.Logf("%d admitted, answers %v, Redis asked %v after it was back", s.admitted, s.by, took)
	if len(s.failed) > 0 {
		t.Errorf("%d errors, such as %s", len(s.failed), s.failed[0])
	}
	// At 300 takes per second in total, the other two nodes take fewer than 20 in the 100 ms that replication
	// needs on a busy machine.
	if s.admitted < 100 || s.admitted > 120 {
		t.Errorf("%d admitted of 100", s.admitted)
	}
	for _, p := range all {
		if n := p.said("strict store unavailable"); n != 1 {
			t.Errorf("%s logged %d times that it gave Redis up", p.name, n)
		}
	}
}

// relay is a way to Redis that can be cut.
type relay struct {
	net.Listener
	mu   sync.Mutex
	cut  bool
	open []net.Conn
}

func newRelay(t *testing.T, to string) *relay {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	r := &relay{Listener: l}
	t.Cleanup(func() { l.Close(); r.set(true) })
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to)
			if err != nil || !r.keep(in, out) {
				in.Close()
				continue
			}
			go func() { io.Copy(out, in); out.Close() }()
			go func() { io.Copy(in, out); in.Close() }()
		}
	}()
	return r
}

// keep remembers connections, unless the way is cut.
func (r *relay) keep(conns ...net.Conn) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cut {
		for _, c := range conns {
			c.Close()
		}
		return false
	}
	r.open = append(r.open, conns...)
	return true
}

// set cuts the way, or heals it.
func (r *relay) set(cut bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.cut = cut; cut {
		for _, c := range r.open {
			c.Close()
		}
		r.open = nil
	}
}

// One process alone is cut off from Redis, and hears from the others what they take there:
// all admit the limit and at most what was under way. Back, it tells Redis what it took.
func TestStrictProcessCutOff(t *testing.T) {
	testkit.Long(t)
	r := redistest.Start(t)
	way := newRelay(t, r.Addr())
	// The relay closes connections, so nothing needs a timeout. A short one would also make the connected
	// processes fall back whenever a busy machine delays Redis.
	all := startStrict(t, time.Minute, [3]string{r.URL(), r.URL(), "redis://" + way.Addr().String()}, "api=100/10000h mode=strict", "other=100/10000h mode=strict")
	way.set(true)
	var s, alone strictTally
	stop := s.load(all[:2], "api")
	stopAlone := alone.load(all[2:], "api")
	testkit.Eventually(t, 20*time.Second, "it is used up", func() bool { n, _ := s.get(); m, _ := alone.get(); return n+m >= 100 })
	testkit.Eventually(t, 10*time.Second, "and refused for a while", func() bool { s.mu.Lock(); defer s.mu.Unlock(); return s.by["strict"] > 200 })
	stop()
	stopAlone()
	if len(s.failed)+len(alone.failed) > 0 || alone.by["fallback"] == 0 || s.by["fallback"] > 0 {
		t.Errorf("answers %v and, alone, %v; failed: %v %v", s.by, alone.by, s.failed, alone.failed)
	}
	fell := alone.admitted
	if got := s.admitted + fell; got < 100 || got > 100+fell {
		t.Errorf("%d admitted, %d of them alone", got, fell)
	}
	var one strictTally
	for range 7 {
		one.take(all[2], "other")
	}
	way.set(false)
	testkit.Eventually(t, 10*time.Second, "it asks Redis again", func() bool { return all[2].said("strict store recovered") > 0 })
	agree(t, all, "other", "ann", 93, 93, 0)
}
