package main

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

const stintPath = "github.com/stint-go/stint"

// A module is a user's module with one program.
type module struct{ dir string }

// create writes the module and resolves the program's imports. Stint comes from the checkout at root.
func (m module) create(source, root string) error {
	if err := os.Mkdir(m.dir, 0o755); err != nil {
		return err
	}
	// The go command raises the language version to Stint's.
	goMod := fmt.Sprintf("module example.com/service\ngo 1.22\nrequire %[1]s v0.0.0\nreplace %[1]s => %[2]q\n", stintPath, root)
	for name, text := range map[string]string{"main.go": source, "go.mod": goMod, "go.sum": ""} {
		if err := os.WriteFile(filepath.Join(m.dir, name), []byte(text), 0o644); err != nil {
			return err
		}
	}
	_, err := goCommand(m.dir, "list", "-mod=mod", "-deps", ".")
	return err
}

// download returns the number and total size of the zips that go.sum names. Stint is replaced, so it is not among them.
func (m module) download() (zips int, bytes int64, err error) {
	sums, err := os.ReadFile(filepath.Join(m.dir, "go.sum"))
	if err != nil {
		return 0, 0, err
	}
	cache, err := goCommand(m.dir, "env", "GOMODCACHE")
	if err != nil {
		return 0, 0, err
	}
	for line := range strings.Lines(string(sums)) {
		fields := strings.Fields(line) // path, version, hash
		if strings.HasSuffix(fields[1], "/go.mod") {
			continue
		}
		zip, err := os.Stat(filepath.Join(cache, "cache", "download", escape(fields[0]), "@v", escape(fields[1])+".zip"))
		if err != nil {
			return 0, 0, err
		}
		zips++
		bytes += zip.Size()
	}
	return zips, bytes, nil
}

// escape spells a path or version as the module cache does: "Azure" is "!azure".
func escape(name string) string {
	var escaped strings.Builder
	for _, r := range name {
		if 'A' <= r && r <= 'Z' {
			escaped.WriteByte('!')
			r += 'a' - 'A'
		}
		escaped.WriteRune(r)
	}
	return escaped.String()
}

func (m module) binary() string { return filepath.Join(m.dir, "service") }

// build writes the binary and returns its size.
func (m module) build(flags ...string) (int64, error) {
	if _, err := goCommand(m.dir, append([]string{"build", "-o", m.binary()}, flags...)...); err != nil {
		return 0, err
	}
	info, err := os.Stat(m.binary())
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

// goCommand runs go in dir and returns its output.
func goCommand(dir string, args ...string) (string, error) {
	var stderr strings.Builder
	cmd := exec.Command("go", args...)
	cmd.Dir, cmd.Stderr = dir, &stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w: %s", strings.Join(args, " "), err, &stderr)
	}
	return strings.TrimSpace(string(out)), nil
}
