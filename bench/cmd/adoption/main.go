// Command adoption measures what Stint adds to a service: the modules to download, the size of the binary,
// the memory of an idle replica, and the minimum versions of well-known modules. It needs Linux and a module
// proxy, and takes about a minute with a warm build cache.
//
// The programs are the README's, with and without a limiter, and the guide's service. The README's imports
// httplimit, and the guide's adds authlimit, metrics and statuspage.
//
// Each program is built in an empty module that takes Stint from the checkout. A MB is a million bytes.
//
//   - The download is the sum of the zips that the module's go.sum names once its imports are resolved. It
//     excludes Stint's own module. go mod tidy fetches more, because it includes the dependencies' tests.
//   - The metric "stripped" is the size of the binary with -ldflags='-s -w'.
//   - Memory is the mean resident size of three replicas, after 15 s without requests. It includes the
//     binary's loaded pages. The command socket measures the CPU time of an idle replica.
//   - Minimum versions are those that go list -m selects for the README's program, which requires only Stint.
package main

import (
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stint-go/stint/bench/internal/result"
)

// A plan sets the size of a run.
type plan struct {
	allBinaries bool          // also link the guide's service, and the stripped binaries
	idle        time.Duration // before memory is read
}

var quick, usual = plan{false, 0}, plan{true, 15 * time.Second}

// The programs, which are the peers in the results.
const baseline, readme, guide = "none", "readme", "guide"

var programs = []string{baseline, readme, guide}

// wellKnown are the modules that a service is likely to require already. "go" is the language version.
var wellKnown = []string{
	"go", "google.golang.org/grpc", "github.com/prometheus/client_golang", "google.golang.org/protobuf",
	"golang.org/x/net", "github.com/spf13/cobra", "github.com/envoyproxy/go-control-plane/envoy",
}

const (
	scenario = "program"
	megabyte = 1e6
)

//go:embed testdata/baseline.go
var baselineSource string

func main() { result.Main(quick, usual, usual, plan.measure) }

func (p plan) measure(progress io.Writer) []*result.Log {
	log := &result.Log{Suite: "adoption"}
	if err := p.compare(log); err != nil {
		fmt.Fprintln(progress, "failed:", err)
		log = &result.Log{Suite: log.Suite} // partial results would hide the failure in the tables
		for _, name := range programs {
			log.Fail(scenario, name, err)
		}
	}
	return []*result.Log{log}
}

func (p plan) compare(log *result.Log) error {
	root, err := goCommand(".", "list", "-m", "-f", "{{.Dir}}", stintPath)
	if err != nil {
		return err
	}
	sources, err := readSources(root)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "stint-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	for _, name := range programs {
		m := module{filepath.Join(dir, name)}
		if err := m.create(sources[name], root); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
		if err := p.measureProgram(log, name, m); err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	size := func(name string) float64 { return log.Values(scenario, name, "binary", "MB")[0] }
	log.Note(scenario, readme, "growth", "MB", size(readme)-size(baseline))
	return noteVersions(log, module{filepath.Join(dir, readme)})
}

// readSources returns the main.go of each program.
func readSources(root string) (map[string]string, error) {
	page, pageErr := os.ReadFile(filepath.Join(root, "README.md"))
	service, serviceErr := os.ReadFile(filepath.Join(root, "examples", "guide", "main.go"))
	if err := errors.Join(pageErr, serviceErr); err != nil {
		return nil, err
	}
	const clause = "package main\n"
	_, rest, _ := strings.Cut(string(page), "```go\n"+clause)
	body, _, found := strings.Cut(rest, "```")
	if !found {
		return nil, errors.New("README.md has no code block that starts with package main")
	}
	return map[string]string{baseline: baselineSource, readme: clause + body, guide: string(service)}, nil
}

func (p plan) measureProgram(log *result.Log, name string, m module) error {
	zips, bytes, err := m.download()
	if err != nil {
		return err
	}
	log.Note(scenario, name, "modules", "count", float64(zips))
	log.Note(scenario, name, "download", "MB", float64(bytes)/megabyte)

	if p.allBinaries {
		if bytes, err = m.build("-ldflags=-s -w"); err != nil {
			return err
		}
		log.Note(scenario, name, "stripped", "MB", float64(bytes)/megabyte)
	}
	if p.allBinaries || name != guide {
		if bytes, err = m.build(); err != nil {
			return err
		}
		log.Note(scenario, name, "binary", "MB", float64(bytes)/megabyte)
	}
	if name != guide { // its baseline would be another program
		if bytes, err = idleResident(m.binary(), p.idle); err != nil {
			return err
		}
		log.Note(scenario, name, "resident", "MB", float64(bytes)/megabyte)
	}
	return nil
}

// noteVersions records the selected versions of a module that requires only Stint. Those are Stint's minimums.
func noteVersions(log *result.Log, m module) error {
	for _, path := range wellKnown {
		version, err := goCommand(m.dir, "list", "-mod=mod", "-m", "-f", "{{.Version}}", path)
		if err != nil {
			return err
		}
		log.NoteVersion("minimum", path, version)
	}
	return nil
}
