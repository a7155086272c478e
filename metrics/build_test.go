package metrics

import (
	"runtime/debug"
	"testing"
)

func TestBuildLabels(t *testing.T) {
	own := debug.Module{Path: "github.com/stint-go/stint", Version: "v1.2.3"}
	vcs := []debug.BuildSetting{{Key: "vcs.revision", Value: "abc"}}
	for want, info := range map[[2]string]*debug.BuildInfo{
		{"v1.2.3", "abc"}:      {Main: own, Settings: vcs},
		{"v1.2.3", "unknown"}:  {Main: debug.Module{Path: "app", Version: "v9"}, Deps: []*debug.Module{&own}, Settings: vcs},
		{"(devel)", "unknown"}: nil,
	} {
		if got := buildLabels(info, info != nil); [2]string(got) != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
