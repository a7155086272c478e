package strict

import (
	"crypto/sha1"
	_ "embed" // the scripts
	"encoding/hex"
	"strings"
)

// Script fragments. Each algorithm's script includes only the fragments it needs; the script for
// mixed algorithms includes all but the quick ones.
//
// A quick fragment deliberately repeats its algorithm for the common single-key take, because
// defining the general functions in Lua takes longer than the take itself. Tests compare both
// paths with packages bucket and window.
var (
	//go:embed lua/head.lua
	luaHead string
	//go:embed lua/bucket_quick.lua
	luaBucketQuick string
	//go:embed lua/fixed_quick.lua
	luaFixedQuick string
	//go:embed lua/sliding_quick.lua
	luaSlidingQuick string
	//go:embed lua/log_quick.lua
	luaLogQuick string
	//go:embed lua/common.lua
	luaCommon string
	//go:embed lua/counts.lua
	luaCounts string
	//go:embed lua/bucket.lua
	luaBucket string
	//go:embed lua/fixed.lua
	luaFixed string
	//go:embed lua/sliding.lua
	luaSliding string
	//go:embed lua/log.lua
	luaLog string
	//go:embed lua/aside.lua
	luaAside string
	//go:embed lua/main.lua
	luaMain string
	//go:embed lua/index.lua
	luaIndex string
	//go:embed lua/slots.lua
	luaSlots string
	//go:embed lua/marker.lua
	luaMarker string
	//go:embed lua/claims.lua
	luaClaims string
)

// kind identifies an algorithm to the scripts.
type kind byte

const (
	kindBucket  kind = iota + 1 // the token bucket; the leaky one is the same arithmetic
	kindFixed                   // calendars too
	kindSliding                 // the sliding window
	kindLog                     // the sliding log
)

// A script is Lua source and the SHA-1 by which Redis caches it.
type script struct{ text, sha string }

func newScript(parts ...string) *script {
	text := strings.Join(parts, "\n")
	sum := sha1.Sum([]byte(text))
	return &script{text, hex.EncodeToString(sum[:])}
}

// scripts are what a Store runs.
type scripts struct {
	of     [kindLog + 1]*script // one algorithm
	all    *script              // several
	index  *script              // where holds are
	slots  *script              // concurrency limits
	marker *script              // whether data was lost
	claims *script              // of waiting nodes
}

// newScripts makes them around a head, which tests replace to set the time.
func newScripts(head string) *scripts {
	s := &scripts{
		all:    newScript(head, luaCommon, luaCounts, luaBucket, luaFixed, luaSliding, luaLog, luaAside, luaMain),
		index:  newScript(luaIndex),
		slots:  newScript(head, luaSlots),
		marker: newScript(luaMarker),
		claims: newScript(head, luaClaims),
	}
	s.of[kindBucket] = newScript(head, luaBucketQuick, luaCommon, luaBucket, luaAside, luaMain)
	s.of[kindFixed] = newScript(head, luaFixedQuick, luaCommon, luaCounts, luaFixed, luaAside, luaMain)
	s.of[kindSliding] = newScript(head, luaSlidingQuick, luaCommon, luaCounts, luaSliding, luaAside, luaMain)
	s.of[kindLog] = newScript(head, luaLogQuick, luaCommon, luaCounts, luaLog, luaAside, luaMain)
	return s
}

var production = newScripts(luaHead)
