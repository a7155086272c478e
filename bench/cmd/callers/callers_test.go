package main

import (
	"io"
	"testing"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
	"github.com/stint-go/stint/internal/testkit"
)

func TestMain(m *testing.M) {
	serveRelayIfChild()
	m.Run()
}

func TestSmoke(t *testing.T) {
	testkit.RequireProgram(t, "redis-server")
	results := quick.measure(t.Output())[0]
	for _, row := range results.Rows() {
		if row.Metric == result.Failures || row.Metric == "rate" && row.Value <= 0 {
			t.Errorf("got %+v", row)
		}
	}
	most := 200 / distance.Seconds()
	if rates := results.Values("distant/callers=200", stintPeer, "rate", "takes/s"); len(rates) != 1 || rates[0] > most {
		t.Errorf("got %v takes a second, but the round trip allows %v", rates, most)
	}
}

// A piece must not wait for the delay of the one before it.
func TestRelayDelaysEachPieceOnce(t *testing.T) {
	testkit.Bubble(t, func(t *testing.T) {
		from, sender := io.Pipe()
		receiver, to := io.Pipe()
		go copyLate(to, from, distance)
		start := time.Now()
		for range 10 {
			sender.Write([]byte("x"))
			time.Sleep(time.Millisecond)
		}
		sender.Close()
		if _, err := io.ReadFull(receiver, make([]byte, 10)); err != nil || time.Since(start) != distance+9*time.Millisecond {
			t.Errorf("the last piece came after %v, %v", time.Since(start), err)
		}
	})
}
