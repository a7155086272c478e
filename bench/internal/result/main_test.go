package result

import (
	"errors"
	"io"
	"os"
	"os/exec"
	"strings"
	"testing"
)

func TestFailedScenarioFailsItsCommand(t *testing.T) {
	if cause, isChild := os.LookupEnv("RESULT_TEST_CAUSE"); isChild {
		os.Args = []string{"suite", "-out", t.TempDir()}
		Main(0, 0, 0, func(int, io.Writer) []*Log {
			log := &Log{Suite: "test"}
			log.Note("one", "peer", "time", "ns/op", 1)
			if cause != "" {
				log.Fail("two", "peer", errors.New(cause))
			}
			return []*Log{log}
		})
		return
	}
	for _, cause := range []string{"", "no route"} {
		cmd := exec.Command(os.Args[0], "-test.run=^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "RESULT_TEST_CAUSE="+cause)
		if out, err := cmd.CombinedOutput(); (err != nil) != (cause != "") || !strings.Contains(string(out), cause) {
			t.Errorf("cause %q: got %v: %s", cause, err, out)
		}
	}
}
