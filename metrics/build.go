package metrics

import (
	"cmp"
	"reflect"
	"runtime"
	"runtime/debug"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/stint-go/stint"
)

var buildInfo = prometheus.MustNewConstMetric(
	prometheus.NewDesc("stint_build_info", "Always 1. The labels identify the build of Stint.",
		[]string{"version", "revision", "goversion"}, nil),
	prometheus.GaugeValue, 1, buildLabels(debug.ReadBuildInfo())...)

// imageVersion is set by the linker in deploy/docker/Dockerfile, which builds without the Git history.
var imageVersion string

// buildLabels describes this module, not the program that embeds it.
func buildLabels(info *debug.BuildInfo, ok bool) []string {
	if !ok {
		info = new(debug.BuildInfo)
	}
	module := reflect.TypeFor[stint.Limit]().PkgPath()
	var version, revision string
	for _, m := range append([]*debug.Module{&info.Main}, info.Deps...) {
		if m.Path == module {
			version = cmp.Or(m.Replace, m).Version
		}
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && info.Main.Path == module {
			revision = s.Value
		}
	}
	return []string{cmp.Or(imageVersion, version, "(devel)"), cmp.Or(revision, "unknown"), runtime.Version()}
}
