// Command daemon compares the throughput of POST /v1/take on stint serve, gossiping with one
// peer, with that of a net/http server that sends a fixed response. It needs wrk.
//
// wrk posts over 64 loopback connections, with one thread per two cores, and cycles through 1,000 keys. It
// alternates between the two servers for seven rounds of one second each. wrk and the peer share the server's
// cores.
//
//   - The daemon has no tokens or TLS. Its limits allow every take, so a request with "wait" never blocks.
//   - The other server has no routing or timeouts. It ignores the request, and returns a copy of the daemon's
//     first response body.
//
// A socket error, an error status or fewer allowed takes than responses fails the scenario. Most of the
// daemon's cost is HTTP, which /v1/batch shares among many takes.
package main

import (
	_ "embed"
	"fmt"
	"io"
	"log"
	"os/exec"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
	"github.com/stint-go/stint/bench/internal/wrk"
)

// A plan is the number and length of the rounds. wrk runs for whole seconds.
type plan struct {
	rounds int
	length time.Duration
}

var quick, usual, full = plan{1, time.Second}, plan{7, time.Second}, plan{15, 3 * time.Second}

// A form is one kind of request. KEY in its body stands for each key in turn.
type form struct {
	name  string
	takes int64
	body  string
}

var forms = []form{
	{"one", 1, `{"limit":"api","key":"KEY","n":1}`},
	{"wait", 1, `{"limit":"api","key":"KEY","wait":1}`},
	{"two", 2, `{"takes":[{"limit":"api","key":"KEY"},{"limit":"web","key":"KEY"}]}`},
}

//go:embed take.lua
var script string

func main() {
	serveBaselineIfChild()
	if _, err := exec.LookPath("wrk"); err != nil {
		log.Fatalf("%v: install wrk", err)
	}
	result.Main(quick, usual, full, plan.measure)
}

func (p plan) measure(progress io.Writer) []*result.Log {
	results := &result.Log{Suite: "daemon"}
	for _, f := range forms {
		fmt.Fprintln(progress, f.body)
		if err := p.compare(f, results); err != nil {
			fmt.Fprintln(progress, "failed:", err)
			results.Fail(f.name, "stint", err)
		}
	}
	return []*result.Log{results}
}

// compare measures one form on new servers, which alternate in going first.
func (p plan) compare(f form, results *result.Log) error {
	var s servers
	defer s.kill()
	daemon, err := s.startDaemons()
	if err != nil {
		return err
	}
	response, err := post(daemon, f.body)
	if err != nil {
		return err
	}
	baseline, err := s.startBaseline(response)
	if err != nil {
		return err
	}
	urls := [2]string{daemon, baseline}
	for round := range p.rounds {
		before, err := readStats(daemon)
		if err != nil {
			return err
		}
		var runs [2]wrk.Result
		for _, i := range []int{round % 2, 1 - round%2} {
			if runs[i], err = wrk.Run(urls[i]+"/v1/take", p.length, script, f.body); err != nil {
				return err
			}
		}
		after, err := readStats(daemon)
		if err != nil {
			return err
		}
		if got, want := allowed(after)-allowed(before), runs[0].Responses*f.takes; got < want || !gossiping(after) {
			return fmt.Errorf("the daemon allowed %d of %d takes; gossiping: %v", got, want, gossiping(after))
		}
		results.Note(f.name, "stint", "rate", "req/s", runs[0].Rate)
		results.Note(f.name, "fixed", "rate", "req/s", runs[1].Rate)
		results.Note(f.name, "stint", "ratio", "x", runs[0].Rate/runs[1].Rate)
	}
	return nil
}
