//go:build gc && !purego

package table

const canPrefetch = true

// prefetch starts loading one cache line at home and two at pair. Go has no such intrinsic, and an
// ordinary load would make the clock read wait for it.
func prefetch(home, pair uintptr)
