// Package filewatch detects changes to a file or directory.
package filewatch

import (
	"context"
	"log/slog"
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

// Run calls reload whenever changed reports true, until ctx ends. It checks at the start, after
// file system events for path, and every two seconds.
func Run(ctx context.Context, path string, log *slog.Logger, changed func() bool, reload func()) {
	f := pathWatcher{path: path}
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
			return
		case <-poll.C:
			if !gone && !changed() {
				continue
			}
		case event, ok := <-f.events:
			if !ok {
				return
			}
			if !f.concerns(event) {
				continue
			}
		case err, ok := <-f.errors:
			if !ok {
				return
			}
			log.Warn("file watcher failed: checking the file for missed changes", "err", err)
		case <-quiet.C:
			first = time.Time{}
			err := f.refresh()
			if err != nil && !gone {
				log.Warn("cannot watch file: polling it instead", "file", path, "err", err)
			}
			gone = err != nil
			if changed() {
				reload()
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
