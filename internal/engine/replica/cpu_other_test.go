//go:build !unix

package replica

import "time"

var begun = time.Now()

// cpuTime is the wall clock, for want of better.
func cpuTime() time.Duration { return time.Since(begun) }
