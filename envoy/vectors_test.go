package envoy_test

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/envoy"
	"github.com/stint-go/stint/internal/testkit"
	"github.com/stint-go/stint/internal/testkit/nodetest"
	"github.com/stint-go/stint/internal/testkit/redistest"
	"github.com/stint-go/stint/strict"
)

// A vector is a request and the response of envoyproxy/ratelimit at commit f2fb157. Vectors with
// the same Seq share counts. Stint may differ in a Quirk sequence and in Loose fields.
type vector struct {
	Seq, Profile, Window, HTTP, Body, Error string
	Quirk, Roll                             bool
	Health                                  *string
	Loose                                   []string
	Status                                  int
	Request, Response                       json.RawMessage
}

var profiles = map[string]envoy.Options{
	"":         {},
	"headers":  {Headers: true},
	"named":    {Headers: true, LimitHeader: "X-Quota", RemainingHeader: "X-Left", ResetHeader: "X-Wait"},
	"shadow":   {ShadowMode: true},
	"quota":    {QuotaMode: true},
	"metadata": {DynamicMetadata: true},
	"stop":     {StopWhenOverLimit: true},
	"merge":    {},
}

var unitSeconds = map[string]int64{
	"SECOND": 1, "MINUTE": 60, "HOUR": 3600, "DAY": 86400, "WEEK": 7 * 86400, "MONTH": 30 * 86400, "YEAR": 365 * 86400,
}

// sequences returns the profile's vectors, without quirks and the daemon's health checks.
func sequences(t *testing.T, profile string) (all [][]vector) {
	files, err := filepath.Glob("testdata/vectors/*.jsonl")
	noError(t, err)
	for _, file := range files {
		text, err := os.ReadFile(file)
		noError(t, err)
		for line := range strings.Lines(string(text)) {
			var v vector
			noError(t, json.Unmarshal([]byte(line), &v))
			if v.Profile != profile || v.Quirk || v.Health != nil || v.Seq == "healthcheck" {
				continue
			}
			if len(all) == 0 || all[len(all)-1][0].Seq != v.Seq {
				all = append(all, nil)
			}
			all[len(all)-1] = append(all[len(all)-1], v)
		}
	}
	if len(all) == 0 {
		t.Fatalf("no vectors for profile %q", profile)
	}
	return all
}

func profileServices(t *testing.T, profile string, mode stint.Mode, nodes ...*stint.Node) (all []*envoy.Service) {
	dir, opts := "testdata/config", profiles[profile]
	if opts.Mode = mode; profile == "merge" {
		dir += "-merge"
	}
	config, err := envoy.Load(dir, envoy.LoadOptions{MergeDomains: profile == "merge"})
	noError(t, err)
	for _, node := range nodes {
		all = append(all, startService(t, node, opts, config))
	}
	return all
}

// period returns the length of the vector's window, or zero if it has none.
func (v vector) period() time.Duration { return time.Duration(unitSeconds[v.Window]) * time.Second }

func TestVectors(t *testing.T) {
	for profile := range profiles {
		all := sequences(t, profile)
		for mode, sizes := range map[stint.Mode][]int{stint.Local: {1}, stint.Shared: {1, 3}, stint.Owner: {1, 3}} {
			for _, size := range sizes {
				t.Run(fmt.Sprintf("%s,%s,%d", profile, mode, size), func(t *testing.T) {
					nodetest.Run(t, func(r *nodetest.Rig) {
						services := profileServices(r.T, profile, mode, r.Cluster(size)...)
						for _, seq := range all {
							for i, v := range seq {
								if i == 0 || v.Roll {
									testkit.AwaitWindow(v.period(), 3*time.Second)
								}
								v.replay(r.T, services[i%size], i)
								time.Sleep(120 * time.Millisecond)
							}
						}
					})
				})
			}
		}
	}
}

func TestVectorsStrict(t *testing.T) {
	testkit.Long(t)
	store, err := strict.Open("redis://"+redistest.Start(t).Addr(), nil)
	noError(t, err)
	defer store.Close()
	nodes := make([]*stint.Node, 3)
	for i := range nodes {
		nodes[i], err = stint.Open(stint.Config{Strict: store, StrictTimeout: time.Minute, MaxKeys: nodetest.MaxKeys})
		noError(t, err)
		defer nodes[i].Close(t.Context())
	}
	for profile := range profiles {
		services := profileServices(t, profile, stint.Strict, nodes...)
		for _, seq := range sequences(t, profile) {
			if seq[0].Window == "SECOND" { // too short for real time
				continue
			}
			testkit.AwaitWindow(seq[0].period(), 5*time.Second)
			for i, v := range seq {
				v.replay(t, services[i%len(services)], i)
			}
		}
	}
}

func (v vector) replay(t *testing.T, s *envoy.Service, step int) {
	expand := strings.NewReplacer("{run}", v.Seq).Replace
	request, response, began := expand(string(v.Request))+v.Body, "", time.Now().Unix()
	got, want := map[string]string{}, map[string]string{}
	if method, path, ok := strings.Cut(v.HTTP, " "); ok {
		w := httptest.NewRecorder()
		s.ServeHTTP(w, httptest.NewRequest(method, path, strings.NewReader(request)))
		got["status"], want["status"] = fmt.Sprint(w.Code), fmt.Sprint(v.Status)
		if w.Header().Get("Content-Type") == "application/json" {
			response = w.Body.String()
		}
	} else {
		req := new(rlsv3.RateLimitRequest)
		noError(t, protojson.Unmarshal([]byte(request), req))
		got["error"], want["error"] = "", v.Error
		if res, err := s.ShouldRateLimit(t.Context(), req); err != nil {
			got["error"] = status.Code(err).String()
		} else {
			response = protojson.Format(res)
		}
	}
	flattenJSON(got, "response", []byte(response))
	flattenJSON(want, "response", []byte(expand(string(v.Response))))
	for path, value := range want {
		unit, ok := strings.CutPrefix(strings.Trim(value, `"`), "window:")
		for now := began; ok && now <= time.Now().Unix(); now++ {
			if strings.Trim(got[path], `"s`) == fmt.Sprint(unitSeconds[unit]-now%unitSeconds[unit]) {
				got[path] = value
			}
		}
	}
	for _, path := range v.Loose {
		delete(got, path)
		delete(want, path)
	}
	if !maps.Equal(got, want) {
		t.Errorf("%s, step %d:\n got %v\nwant %v", v.Seq, step+1, got, want)
	}
}

// flattenJSON stores each scalar of text under its path.
func flattenJSON(into map[string]string, path string, text []byte) {
	var object map[string]json.RawMessage
	var list []json.RawMessage
	if json.Unmarshal(text, &object) != nil && json.Unmarshal(text, &list) != nil || string(text) == "[]" {
		into[path] = string(text)
	}
	for name, value := range object {
		flattenJSON(into, path+"."+name, value)
	}
	for i, value := range list {
		flattenJSON(into, fmt.Sprintf("%s[%d]", path, i), value)
	}
}
