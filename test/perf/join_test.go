//go:build linux

package perf_test

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/testkit/nodetest"
)

// joinerEnv makes the test binary join the node at the given address for BenchmarkOverrides.
const joinerEnv = "STINT_JOINER_OF"

const gracePeriod = 11 * time.Second // slightly more than gossip.Config.Grace

func TestMain(m *testing.M) {
	if addr := os.Getenv(joinerEnv); addr != "" {
		runJoiner(addr)
		return
	}
	if settings := os.Getenv(replicaEnv); settings != "" {
		runReplica(strings.Split(settings, ";"))
		return
	}
	os.Exit(m.Run())
}

func joinConfig(name string) stint.Config {
	return stint.Config{Name: name, Bind: "127.0.0.1:0", Logger: quiet, MaxKeys: 2 * nodetest.LiveKeys, JoinTimeout: time.Minute}
}

// timeJoin runs a joining process and returns its time from Open to Ready.
func timeJoin(b *testing.B, addr string) (took time.Duration) {
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), joinerEnv+"="+addr)
	cmd.Stderr = os.Stderr
	in, err := cmd.StdinPipe()
	if err != nil {
		b.Error(err)
		return 0
	}
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		b.Error(err)
		return 0
	}
	keys, missing := 0, 0
	if _, err := fmt.Fscan(bufio.NewReader(out), &took, &keys, &missing); err != nil || keys < nodetest.LiveKeys*99/100 || missing > 0 {
		b.Errorf("the joining node has %d keys and %d missing parts, %v; want a million keys", keys, missing, err)
	}
	in.Close()
	cmd.Wait()
	return took
}

// runJoiner is the child process. It leaves the cluster when its input closes.
func runJoiner(addr string) {
	cfg := joinConfig("joiner")
	cfg.Join = []string{addr}
	start := time.Now()
	n, err := stint.Open(cfg)
	if err == nil {
		err = n.Ready(context.Background())
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	s, took := n.Stats(), time.Since(start)
	fmt.Println(int64(took), s.Keys, s.Missing)
	io.Copy(io.Discard, os.Stdin)
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	if err := n.Close(ctx); err != nil {
		fmt.Fprintln(os.Stderr, err)
	}
}
