package testkit

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestOnlyTheTestsVariablesRemain(t *testing.T) {
	if os.Getenv("TEST_PRINT_ENVIRONMENT") != "" {
		fmt.Println(os.Environ())
		return
	}

	remains := map[string]bool{
		"JOIN": false, "STATE": false, "SERVER": false, "SYNC_INTERVAL": false,
		"TEST_SUITE": true, "TEST_REDIS": true, "TEST_BROWSER": true, "TEST_SCREENSHOTS": true,
		"SEED": true, "SWEEP": true, "SOAK": true, "OVERLOAD": true, "COMPAT_BINARIES": true, "COMPAT_RELEASES": true,
	}
	cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
	cmd.Env = append(os.Environ(), "TEST_PRINT_ENVIRONMENT=1")
	for name := range remains {
		cmd.Env = append(cmd.Env, "STINT_"+name+"=value")
	}
	out, err := cmd.Output()
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range remains {
		if got := strings.Contains(string(out), "STINT_"+name+"=value"); got != want {
			t.Errorf("STINT_%s remains: got %v, want %v", name, got, want)
		}
	}
}
