package rules

import (
	"context"
	"fmt"
	"os"
	"time"
)

const (
	// settle is how long a file must be unchanged before it is read, because editors and copies
	// write in pieces.
	settle = 100 * time.Millisecond
	// patience is the longest that repeated changes can delay a reload.
	patience = time.Second
	// pollInterval is how often the file is read to find changes that cause no event.
	pollInterval = 2 * time.Second
)

// Watch reloads the file whenever it is written or replaced, or a symlink in its path changes,
// as in a Kubernetes ConfigMap update. It also picks up changes made since the last load. It
// blocks until ctx ends and then returns nil, or returns an error if the file does not exist.
//
// Watch also reads the file every two seconds, because bind mounts, network file systems and
// renamed parent directories cause no events.
func (l *Live) Watch(ctx context.Context) error {
	info, err := os.Stat(l.path)
	if err != nil {
		return fmt.Errorf("rules: watching %s: %w", l.path, err)
	}
	if !info.Mode().IsRegular() { // reading a pipe again could block forever
		return fmt.Errorf("rules: watching %s: not a regular file", l.path)
	}
	f := pathWatcher{path: l.path}
	defer f.close()
	poll := time.NewTicker(pollInterval)
	defer poll.Stop()
	quiet := time.NewTimer(settle)
	defer quiet.Stop()
	var first time.Time // time of the oldest unhandled event
	gone := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-poll.C:
			if !gone && !l.differs() {
				continue
			}
		case event, ok := <-f.events:
			if !ok {
				return nil
			}
			if !f.concerns(event) {
				continue
			}
		case err, ok := <-f.errors:
			if !ok {
				return nil
			}
			l.log.Warn("rules watcher failed: checking the file for missed changes", "err", err)
		case <-quiet.C:
			first = time.Time{}
			gone = !l.look(&f, gone)
			continue
		}
		now := time.Now()
		if first.IsZero() {
			first = now
		}
		quiet.Reset(min(settle, max(0, first.Add(patience).Sub(now))))
	}
}

// look reloads the file if it changed and reports whether it can be watched. gone is true if the
// previous attempt failed.
func (l *Live) look(f *pathWatcher, gone bool) bool {
	err := f.refresh()
	if err != nil && !gone {
		l.log.Warn("cannot watch rules file: polling it instead", "file", l.path, "err", err)
	}
	if l.differs() {
		l.Reload()
	}
	return err == nil
}
