package rules

import (
	"context"
	"fmt"
	"time"

	"github.com/fsnotify/fsnotify"
)

const (
	// settle is how long a file must have been left alone before it is read: editors and
	// copies write in pieces.
	settle = 100 * time.Millisecond
	// patience is how long that may put off a reload.
	patience = time.Second
)

// Watch reloads the file whenever it changes, until the context ends: when it is written,
// replaced, or a symlink on its way leads elsewhere, as with a ConfigMap of Kubernetes. It
// looks at the beginning as well, for what has changed since the last load. The error is nil once the context has ended, or says why changes cannot be
// noticed: file systems over a network often cannot tell, and then Reload remains.
func (l *Live) Watch(ctx context.Context) error {
	w, err := fsnotify.NewWatcher()
	if err != nil {
		return fmt.Errorf("rules: watching %s: %w", l.path, err)
	}
	defer w.Close()
	f := followed{watcher: w, path: l.path}
	if err := f.follow(); err != nil {
		return fmt.Errorf("rules: watching %s: %w", l.path, err)
	}
	quiet := time.NewTimer(settle)
	defer quiet.Stop()
	var first time.Time // of the events that are not looked at yet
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
				quiet.Reset(patience) // for nothing tells when a folder is there again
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

// look takes the file if it is another, and reports whether it is where it can be watched. gone
// says that it was not the last time.
func (l *Live) look(f *followed, gone bool) bool {
	err := f.follow()
	if err != nil && !gone {
		l.log.Warn("cannot watch rules file: retrying", "file", l.path, "err", err)
	}
	if l.differs() {
		l.Reload()
	}
	return err == nil
}
