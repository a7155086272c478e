//go:build !linux

package process

import (
	"syscall"
	"time"
)

var endWithUs *syscall.SysProcAttr

// CPUTime is not known here.
func CPUTime(...int) time.Duration { return 0 }

// Wire is not known here.
func Wire() int64 { return 0 }

// Resident is not known here.
func (*Server) Resident() int64 { return 0 }

// PeakResident is not known here.
func (*Server) PeakResident() int64 { return 0 }

// Stolen is not known here.
func Stolen() time.Duration { return 0 }
