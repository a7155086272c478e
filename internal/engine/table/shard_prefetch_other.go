//go:build !amd64 || !gc || purego

package table

const canPrefetch = false

func prefetch(_, _ uintptr) {}
