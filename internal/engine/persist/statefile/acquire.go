package statefile

import (
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/gofrs/flock"

	"github.com/stint-go/stint/internal/fileerr"
)

// Acquire reserves the state file at path until release is called or the process ends. It
// fails if another node has the file, or if [Write] could not replace it. Where locking is
// impossible, as on some network file systems, it calls warn and continues.
//
// The lock is on a separate file, because Write replaces the state file. That file is never
// removed: two nodes could otherwise lock different files of the same name.
func Acquire(path string, warn func(error)) (release func(), err error) {
	target, err := resolve(path)
	if err != nil {
		return nil, err
	}
	lock := flock.New(target + ".lock")
	if locked, err := lock.TryLock(); err != nil {
		warn(fileerr.Read.Explain(err))
	} else if !locked {
		return nil, errShared
	}
	if err := checkRename(target); err != nil {
		return nil, errors.Join(err, lock.Close())
	}
	return func() { lock.Close() }, nil
}

// checkRename replaces an existing file with a copy of itself. It reports only a failed rename:
// a full disk may be temporary, and should not keep the node from starting.
func checkRename(path string) error {
	err := replace(path, func(to *os.File) error {
		from, err := os.Open(path)
		if err != nil {
			return err
		}
		defer from.Close()
		_, err = io.Copy(to, from)
		return err
	})
	if rename, ok := errors.AsType[*os.LinkError](err); ok {
		remedies := fileerr.Remedies{
			Denied: "make that user its owner", // as a directory like /tmp requires
			Other:  "if it is a mount point, mount its directory instead",
		}
		return fmt.Errorf("cannot replace the file: %w", remedies.Explain(rename.Err))
	}
	return nil
}
