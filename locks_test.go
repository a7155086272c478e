package stint_test

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/cluster/memnet"
	"github.com/stint-go/stint/httplimit"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

type guideUser struct{}

// A guideService has the three rules of docs/guide.md, at rates that deny nothing, on a node with a peer.
type guideService struct {
	node     *stint.Node
	handler  http.Handler
	requests []*http.Request // every tenth caller has an override
}

func newGuideService(tb testing.TB) *guideService {
	check := func(err error) {
		if err != nil {
			tb.Fatal(err)
		}
	}
	s, rig := new(guideService), &nodetest.Rig{Net: memnet.New(1)}
	for i := range 2 {
		node, err := stint.Open(rig.Config(i))
		check(err)
		tb.Cleanup(func() { node.Close(context.Background()) })
		s.node = node
	}
	testkit.Eventually(tb, 30*time.Second, "the nodes to join", func() bool { return s.node.Stats().Nodes == 2 && nodetest.InSync(s.node) })

	const plenty = 100_000_000
	clientIP, err := httplimit.Address(httplimit.AddressOptions{Trusted: []netip.Prefix{netip.MustParsePrefix("10.0.0.0/8")}})
	check(err)
	user := httplimit.Value(guideUser{}).Or(clientIP)
	free := stint.Limit{Name: "quota", Events: plenty, Calendar: stint.CalendarDay}
	planOf := func(r *http.Request) (stint.Limit, bool) {
		if id, _ := r.Context().Value(guideUser{}).(string); strings.HasSuffix(id, "0") {
			return stint.PerDay(2 * plenty), true
		}
		return free, true
	}
	limit, err := httplimit.New(s.node, httplimit.Options{Rules: []httplimit.Rule{
		{Limit: stint.PerMinute(plenty).WithName("client"), Key: clientIP},
		{Limit: stint.PerMinute(plenty).WithName("user"), Key: user},
		{Limit: free, Key: user, Rate: planOf},
	}})
	check(err)
	s.handler = limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for i := range 1000 {
		r := httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr = "10.0.0.9:40000"
		r.Header.Set("X-Forwarded-For", fmt.Sprintf("198.18.%d.%d", i/256, i%256))
		if anonymous := i%10 == 1; !anonymous {
			r = r.WithContext(context.WithValue(r.Context(), guideUser{}, fmt.Sprint("user", i)))
		}
		s.requests = append(s.requests, r)
		s.serve(tb, i)
	}
	if got := s.node.Stats().Overrides; got != 100 {
		tb.Fatalf("got %d overrides, want 100", got)
	}
	return s
}

func (s *guideService) serve(tb testing.TB, i int) {
	w := httptest.NewRecorder()
	s.handler.ServeHTTP(w, s.requests[i%len(s.requests)])
	if w.Code != http.StatusOK {
		tb.Errorf("request %d: got status %d, want 200", i, w.Code)
	}
}

// A mutex profile does not show readers that share a lock, so this test holds the locks instead.
func TestAllowedRequestsNeedNoNodeWideLock(t *testing.T) {
	s := newGuideService(t)
	byValue := stint.PerHour(1_000_000).WithName("by-value")
	s.node.Allow("k", byValue)
	s.node.Allow("k", byValue)

	done, unlock := make(chan struct{}), s.node.LockAll()
	go func() {
		defer close(done)
		for i := range s.requests {
			if i%10 != 0 { // an override is renewed at midnight
				s.serve(t, i)
			}
			s.node.Allow("k", byValue)
		}
	}()
	select {
	case <-done:
	case <-time.After(20 * time.Second):
		stacks := make([]byte, 1<<20)
		t.Errorf("a request waits for a lock:\n%s", stacks[:runtime.Stack(stacks, true)])
	}
	unlock()
	<-done
}

// BenchmarkHTTPThreeRulesParallel shows contention when it runs with -mutexprofile.
func BenchmarkHTTPThreeRulesParallel(b *testing.B) {
	s := newGuideService(b)
	var workers atomic.Int64
	b.SetParallelism(4)
	b.ReportAllocs()
	b.ResetTimer()
	b.RunParallel(func(pb *testing.PB) {
		for i := 137 * int(workers.Add(1)); pb.Next(); i++ {
			s.serve(b, i)
		}
	})
}
