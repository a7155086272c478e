//go:build !amd64 || !gc || purego

package table

const canPrefetch = false

// prefetch does nothing in builds without the assembly; see [Table.Prefetch].
func prefetch(_, _ uintptr) {}
