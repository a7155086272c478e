package capacity

import (
	"runtime/debug"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/stint-go/stint/internal/testkit"
)

const mib = 1 << 20

func TestFit(t *testing.T) {
	for name, c := range map[string]struct {
		memory                  Memory
		set                     Sizes
		keys, overrides, logMiB int
	}{
		"no limit":             {Memory{Unlimited, Unlimited, 100, 0}, Sizes{}, 1_000_000, 1_000_000, 122},
		"the Helm chart":       {Memory{460 * mib, 512 * mib, 100, 0}, Sizes{}, 1_000_000, 1_000_000, 122},
		"200 MiB":              {Memory{200 * mib, 256 * mib, 100, 0}, Sizes{}, 1_000_000, 367_000, 28},
		"450 MiB":              {Memory{450 * mib, 512 * mib, 100, 0}, Sizes{}, 1_000_000, 1_000_000, 122},
		"100 MiB":              {Memory{100 * mib, 128 * mib, -1, 0}, Sizes{}, 548_000, 150_000, 11},
		"50 MiB":               {Memory{50 * mib, Unlimited, 100, 0}, Sizes{}, 250_000, 68_000, 5},
		"a small cgroup":       {Memory{Unlimited, 128 * mib, 100, 0}, Sizes{}, 238_000, 65_000, 5},
		"a small machine":      {Memory{Unlimited, Unlimited, 100, 128 * mib}, Sizes{}, 238_000, 65_000, 5},
		"a large machine":      {Memory{Unlimited, 128 * mib, 100, 8192 * mib}, Sizes{}, 238_000, 65_000, 5},
		"a large cgroup":       {Memory{Unlimited, 1024 * mib, 100, 0}, Sizes{}, 1_000_000, 1_000_000, 122},
		"above the cgroup":     {Memory{1024 * mib, 128 * mib, 100, 0}, Sizes{}, 238_000, 65_000, 5},
		"500M in whole pages":  {Memory{500_000_000, 499_998_720, 100, 0}, Sizes{}, 1_000_000, 1_000_000, 122},
		"more garbage":         {Memory{Unlimited, 240 * mib, 300, 0}, Sizes{}, 238_000, 65_000, 5},
		"nothing fits":         {Memory{0, 1, 100, 0}, Sizes{}, 10_000, 10_000, 1},
		"all set":              {Memory{mib, mib, 100, 0}, Sizes{Keys: 1e7, Overrides: 1, LogBytes: 500 * mib}, 1e7, 1, 500},
		"many keys set":        {Memory{100 * mib, Unlimited, 100, 0}, Sizes{Keys: 1e7}, 1e7, 150_000, 11},
		"the rest fits by now": {Memory{100 * mib, Unlimited, 100, 0}, Sizes{Keys: 1000, Overrides: 1000}, 1000, 1000, 64},
	} {
		got := c.set.Fit(c.memory)
		if got.Keys != c.keys || got.Overrides != c.overrides || got.LogBytes/mib != c.logMiB {
			t.Errorf("%s: got %+v, want %d keys, %d overrides and a log of %d MiB", name, got, c.keys, c.overrides, c.logMiB)
		}
	}
}

func TestMemoryTable(t *testing.T) {
	for _, row := range testkit.Table(t, "../../../docs/reference/sizing.md", "| Container | `GOMEMLIMIT` | Keys | Overrides |")[1:] {
		figure := func(column int) int { return int(testkit.Figure(t, row[column])) }
		memory := Memory{GoLimit: Unlimited, CgroupLimit: int64(figure(0)) * mib, GCPercent: 100}
		if row[1] != "not set" {
			memory.GoLimit = int64(figure(1)) * mib
		}
		got := Sizes{}.Fit(memory)
		if got.Keys != figure(2) || got.Overrides != figure(3) {
			t.Errorf("got %+v, but the page says %q", got, row)
		}
	}
}

func TestDefaultsTable(t *testing.T) {
	defaults := Sizes{}.WithDefaults()
	want := map[string]int{"`MaxKeys`": defaults.Keys, "`MaxOverrides`": defaults.Overrides}
	for _, row := range testkit.Table(t, "../../../docs/reference/sizing.md", "| Resource | Default capacity |") {
		field, value, _ := strings.Cut(row[1], ":")
		if n, ok := want[field]; ok && int(testkit.Figure(t, value)) == n {
			delete(want, field)
		}
	}
	if len(want) > 0 {
		t.Errorf("the page lacks these defaults: %v", want)
	}
}

func TestReadFollowsTheRuntime(t *testing.T) {
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(900 * mib))
	defer debug.SetGCPercent(debug.SetGCPercent(-1))
	if got := Read(); got.GoLimit != 900*mib || got.GCPercent >= 0 {
		t.Errorf("got %+v, want 900 MiB and the collector off", got)
	}
}

func TestCgroupLimit(t *testing.T) {
	const (
		v2     = "30 25 0:26 / /sys/fs/cgroup rw,nosuid shared:4 - cgroup2 cgroup2 rw\n"
		v1     = "40 36 0:36 / /sys/fs/cgroup/memory rw - cgroup cgroup rw,memory\n"
		docker = `40 36 0:36 /docker/a\134x2db /sys/fs/cgroup/memory ro master:9 - cgroup cgroup rw,cpu,memory` + "\n"
		noneV1 = "9223372036854771712\n"
	)
	type files = map[string]string
	for name, c := range map[string]struct {
		groups, mounts string
		files          files
		want           int64
	}{
		"no cgroups":   {"", "", nil, Unlimited},
		"v2 container": {"0::/\n", v2, files{"memory.max": "4096\n"}, 4096},
		"v2 unlimited": {"0::/\n", v2, files{"memory.max": "max\n"}, Unlimited},
		"v2 parent":    {"0::/a/b:c\n", v2, files{"a/memory.max": "4096\n", "a/b:c/memory.max": "8192\n", "d/memory.max": "1\n"}, 4096},
		"v2 child":     {"0::/a/b:c\n", v2, files{"a/memory.max": "max\n", "a/b:c/memory.max": "8192\n"}, 8192},
		"v2 throttled": {"0::/a\n", v2, files{"a/memory.max": "8192\n", "a/memory.high": "max\n", "memory.high": "4096\n"}, 4096},
		"v1 container": {`4:cpu,memory:/docker/a\x2db`, docker, files{"memory/memory.limit_in_bytes": "4096\n"}, 4096},
		"v1 unlimited": {"4:memory:/\n", v1, files{"memory/memory.limit_in_bytes": noneV1}, Unlimited},
		"v1 parent": {"4:memory:/a\n", v1, files{
			"memory/a/memory.limit_in_bytes": noneV1, "memory/a/memory.stat": "rss 1\nhierarchical_memory_limit 4096\ntotal_rss 1\n",
		}, 4096},
		"both versions": {"4:memory:/a\n1:cpu:/b\n0::/\n", v1 + v2, files{"memory/a/memory.limit_in_bytes": "4096\n"}, 4096},
		"malformed":     {"0\n0::../..\n", "x - y\n\n" + v2, files{"memory.max": "-1"}, Unlimited},
	} {
		root := fstest.MapFS{"proc/self/cgroup": {Data: []byte(c.groups)}, "proc/self/mountinfo": {Data: []byte(c.mounts)}}
		for file, text := range c.files {
			root["sys/fs/cgroup/"+file] = &fstest.MapFile{Data: []byte(text)}
		}
		if got := cgroupLimit(root); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestPhysicalMemory(t *testing.T) {
	for text, want := range map[string]int64{"MemTotal:   262144 kB\nMemFree: 1 kB\n": 256 * mib, "MemTotal: -1 kB\n": 0, "": 0} {
		if got := physicalMemory(fstest.MapFS{"proc/meminfo": {Data: []byte(text)}}); got != want {
			t.Errorf("%q: got %d, want %d", text, got, want)
		}
	}
}
