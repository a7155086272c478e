package rlserver

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/envoy"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/statuspage"
	"github.com/stint-go/stint/strict"
)

const oneADay = `domain: edge
descriptors:
  - {key: plain, rate_limit: {unit: day, requests_per_unit: 1}}
  - {key: detailed, detailed_metric: true, rate_limit: {unit: day, requests_per_unit: 1}}
  - {key: pattern, value: "é*", value_to_metric: true, rate_limit: {limit: 1/day ban=1h}}
`

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// A connectedServer has a gRPC client, which speaks HTTP/2 to it in memory so that time can be virtual.
type connectedServer struct {
	*Server
	conn *grpc.ClientConn
}

func connect(t *testing.T, node *stint.Node, o envoy.Options) connectedServer {
	dir := t.TempDir()
	noError(t, os.WriteFile(filepath.Join(dir, "edge.yaml"), []byte(oneADay), 0o600))
	config, err := envoy.Load(dir, envoy.LoadOptions{})
	noError(t, err)
	service, err := envoy.NewService(node, o)
	noError(t, err)
	noError(t, service.SetConfig(config))
	s := &Server{
		settings: &Settings{metricsPath: "/metrics"}, creds: insecure.NewCredentials(),
		service: service, metrics: newCollector(service), health: health.NewServer(),
	}
	listener, server := bufconn.Listen(1<<16), s.grpcServer()
	go server.Serve(listener)
	t.Cleanup(server.Stop)
	conn, err := grpc.NewClient("passthrough:///test", grpc.WithTransportCredentials(s.creds),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return listener.DialContext(ctx) }))
	noError(t, err)
	t.Cleanup(func() { conn.Close() })
	return connectedServer{s, conn}
}

// call sends one descriptor for each key and value. It encodes them itself, because Go's protobuf,
// unlike Envoy's, refuses to send text that is not UTF-8.
func (s connectedServer) call(ctx context.Context, keysAndValues ...string) (*rlsv3.RateLimitResponse, error) {
	field := func(n protowire.Number, value string) string {
		return string(protowire.AppendString(protowire.AppendTag(nil, n, protowire.BytesType), value))
	}
	data := field(1, "edge")
	for pair := range slices.Chunk(keysAndValues, 2) {
		data += field(2, field(1, field(1, pair[0])+field(2, pair[1])))
	}
	req, res := new(emptypb.Empty), new(rlsv3.RateLimitResponse)
	req.ProtoReflect().SetUnknown([]byte(data))
	return res, s.conn.Invoke(ctx, rlsv3.RateLimitService_ShouldRateLimit_FullMethodName, req, res)
}

// randomBytes has a length near those at which labels are cut and keys are hashed, or a small one.
func randomBytes(random *rand.Rand) string {
	pieces := []string{"\x00", "\n", "|", `\`, `"`, ".", "<b>", "é", "\U0001F600", "\xe9", "\xed\xa0\x80", "\xc0\x80"}
	var text []byte
	for length := []int{0, 80, 120, 240}[random.IntN(4)] + random.IntN(20); len(text) < length; {
		text = append(text, pieces[random.IntN(len(pieces))]...)
		if random.IntN(2) == 0 {
			text = append(text, byte(random.Uint32()))
		}
	}
	return string(text)
}

func TestAnyBytesGetADecision(t *testing.T) {
	for _, mode := range []stint.Mode{stint.Shared, stint.Owner, stint.Strict} {
		t.Run(mode.String(), func(t *testing.T) {
			var redis *redistest.VirtualClient
			if mode == stint.Strict {
				if testing.Short() {
					t.Skip("needs Redis")
				}
				redis = redistest.Start(t).VirtualClient()
			}
			nodetest.Run(t, func(r *nodetest.Rig) { testAnyBytes(r, mode, redis) })
		})
	}
}

func testAnyBytes(r *nodetest.Rig, mode stint.Mode, redis *redistest.VirtualClient) {
	random := testkit.Rand(r.T)
	values := []string{"Jos\xe9", "Jos\xe8", "Jos", "", strings.Repeat("\xff", 60<<10)} // the last is Envoy's largest header
	for i := range testkit.Size(20, 100, 300) {
		values = append(values, fmt.Sprint(randomBytes(random), "#", i))
	}
	dir := r.TempDir()
	open := func(i int) (*stint.Node, connectedServer) {
		config := r.Config(i)
		config.StateFile, config.MaxKeys = filepath.Join(dir, fmt.Sprint(i)), 10_000
		if redis != nil {
			store, err := strict.New(redis, nil)
			noError(r.T, err)
			config.Strict = store
		}
		node := r.Open(config)
		return node, connect(r.T, node, envoy.Options{Mode: mode, DynamicMetadata: true, Headers: true})
	}
	expect := func(s connectedServer, want rlsv3.RateLimitResponse_Code) {
		r.Helper()
		for _, v := range values {
			res, err := s.call(r.Context(), "plain", v, "detailed", v, "pattern", "é"+v, v, "no rule has this key")
			if err != nil {
				r.Fatalf("%.300q: %v", v, err)
			}
			for i, st := range res.Statuses[:3] {
				if st.Code != want || res.OverallCode != want {
					r.Fatalf("%.300q: got %v, and %v for descriptor %d, want %v", v, res.OverallCode, st.Code, i, want)
				}
			}
		}
		r.Sync()
	}
	peer, first := open(0)
	node, second := open(1)
	r.AwaitCluster(peer, node)
	expect(first, rlsv3.RateLimitResponse_OK)
	expect(second, rlsv3.RateLimitResponse_OVER_LIMIT)

	page, err := statuspage.Handler(node, statuspage.Options{IsAdmin: func(*http.Request) bool { return true }})
	noError(r.T, err)
	for _, tt := range []struct {
		handler    http.Handler
		path, want string
	}{
		{second.metrics.handler(node, "/metrics"), "/metrics", `key1="detailed_José"`},
		{second.debugHandler(), "/stats", "detailed_José.over_limit: 1"},
		{page, "/v1/top?n=100", "envoy:day:1"},
		{page, "/v1/bans", "pattern"},
		{page, "/v1/stats", "envoy:day:1"},
	} {
		w := httptest.NewRecorder()
		tt.handler.ServeHTTP(w, httptest.NewRequest("GET", tt.path, nil))
		body := w.Body.Bytes()
		valid := utf8.Valid(body) && (json.Valid(body) || !strings.HasPrefix(tt.path, "/v1/"))
		if w.Code != http.StatusOK || !valid || !bytes.Contains(body, []byte(tt.want)) {
			r.Errorf("%s: got %d %.500q, want valid text with %s", tt.path, w.Code, body, tt.want)
		}
	}
	w, body := httptest.NewRecorder(), `{"domain":"edge","descriptors":[{"entries":[{"key":"plain","value":"`+values[0]+`"}]}]}`
	second.jsonHandler().ServeHTTP(w, httptest.NewRequest("POST", "/json", strings.NewReader(body)))
	if w.Code != http.StatusTooManyRequests {
		r.Errorf("/json: got %d %s, want 429", w.Code, w.Body)
	}

	noError(r.T, node.Close(r.Context()))
	noError(r.T, peer.Close(r.Context()))
	_, restarted := open(0)
	expect(restarted, rlsv3.RateLimitResponse_OVER_LIMIT)
}

func TestFailedCallsAreLoggedOnceAMinute(t *testing.T) {
	nodetest.Run(t, func(r *nodetest.Rig) {
		var log bytes.Buffer
		s := connect(r.T, r.Standalone(), envoy.Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
		time.Sleep(45 * time.Second) // so that each pair of calls spans the start of a minute
		for cause, request := range map[string][]string{
			"no descriptors":       nil,
			"too many descriptors": make([]string, 2*1025),
			"larger than max":      {"plain", strings.Repeat("x", envoy.MaxRequestBytes)},
		} {
			for range 2 {
				if _, err := s.call(r.Context(), request...); err == nil {
					r.Errorf("%s: the call succeeded", cause)
				}
				time.Sleep(30 * time.Second)
			}
			synctest.Wait()
			if got := log.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, cause) {
				r.Errorf("logged %q, want one line with %q", got, cause)
			}
			log.Reset()
		}
		if got := s.service.Stats().Errors; got != 6 {
			r.Errorf("counted %d errors, want 6", got)
		}
	})
}
