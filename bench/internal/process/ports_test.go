package process

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/stint-go/stint/internal/testkit"
)

const childVariable = "BENCH_RESERVE_PORTS"

// The go command tests several packages at once. Each chooses ports some time before its servers
// listen on them, and some also take ports from testkit.
func TestProcessesGetDifferentAddrs(t *testing.T) {
	const processes, each = 50, 40
	if os.Getenv(childVariable) != "" {
		addrs, err := FreeAddrs("127.0.0.1", each)
		if err != nil {
			t.Fatal(err)
		}
		runtime.GC() // closes any socket that nothing refers to
		fmt.Println(strings.Join(addrs, " "))
		io.Copy(io.Discard, os.Stdin) // until the parent's test ends
		return
	}

	taken := map[string]bool{}
	for range each {
		taken[testkit.FreeAddr(t)] = true
	}
	for range processes {
		addrs := addrsOfChild(t)
		if len(addrs) != each {
			t.Fatalf("got %q, want %d addresses", addrs, each)
		}
		for _, addr := range addrs {
			if taken[addr] {
				t.Fatalf("%s was given out twice", addr)
			}
			taken[addr] = true
		}
	}
}

// addrsOfChild returns the addresses of a new process, which runs until the test ends.
func addrsOfChild(t *testing.T) []string {
	t.Helper()
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), childVariable+"=1")
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		stdin.Close()
		cmd.Wait()
	})
	line, err := bufio.NewReader(stdout).ReadString('\n')
	if err != nil {
		t.Fatal(err)
	}
	return strings.Fields(line)
}
