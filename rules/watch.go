package rules

import (
	"context"
	"fmt"
	"time"

	"github.com/fsnotify/fsnotify"
)

const (
	// settle is how long a file must be unchanged before it is read, because editors and copies
	// write in pieces.
	settle = 100 * time.Millisecond
	// patience is the longest that repeated changes can delay a reload.
	patience = time.Second
)

// Watch reloads the file whenever it is written or replaced, or a symlink in its path changes,
// as in a Kubernetes ConfigMap update. It also picks up changes made since the last load. It
// blocks until ctx ends and then returns nil, or returns an error if it cannot start watching.
//
// Network file systems often do not report changes; call [Live.Reload] for those.
func (l *Live) Watch(ctx context.Context) error {
	w, err := fsnotify.NewWatcher()
	if err != nil {
		return fmt.Errorf("rules: watching %s: %w", l.path, err)
	}
	defer w.Close()
	f := pathWatcher{watcher: w, path: l.path}
	if err := f.refresh(); err != nil {
		return fmt.Errorf("rules: watching %s: %w", l.path, err)
	}
	quiet := time.NewTimer(settle)
	defer quiet.Stop()
	var first time.Time // time of the oldest unhandled event
	gone := false
	for {
		select {
		case <-ctx.Done():
			return nil
		case event, ok := <-w.Events:
			if !ok {
				return nil
			}
			if !f.concerns(event) {
				continue
			}
		case err, ok := <-w.Errors:
			if !ok {
				return nil
			}
			l.log.Warn("rules watcher failed: checking the file for missed changes", "err", err)
		case <-quiet.C:
			first = time.Time{}
			if gone = !l.look(&f, gone); gone {
				quiet.Reset(patience) // poll: no event announces that a directory is back
			}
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
		l.log.Warn("cannot watch rules file: retrying", "file", l.path, "err", err)
	}
	if l.differs() {
		l.Reload()
	}
	return err == nil
}
