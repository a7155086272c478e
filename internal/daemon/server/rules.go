package server

import (
	"context"
	"log/slog"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/daemon"
	"github.com/stint-go/stint/rules"
)

// A rulesWatcher reloads the rules file when it changes.
type rulesWatcher struct {
	live   *rules.Live // nil without a rules file
	cancel context.CancelFunc
	done   chan struct{} // closed when watching has ended
}

// watchRules loads and watches the rules file, unless file is empty. The file cannot redefine
// the given limits.
func watchRules(node *stint.Node, d *daemon.Daemon, file string, limits []stint.Limit, log *slog.Logger) (*rulesWatcher, error) {
	w := &rulesWatcher{cancel: func() {}, done: make(chan struct{})}
	if file == "" {
		close(w.done)
		return w, nil
	}
	opts := rules.Options{Logger: log}
	for _, l := range limits {
		opts.Reserved = append(opts.Reserved, l.Name)
	}
	live, err := rules.Open(node, file, &opts)
	if err != nil {
		return nil, flagError("config", err)
	}
	if err := d.UseRules(live); err != nil {
		return nil, err
	}
	var ctx context.Context
	ctx, w.cancel = context.WithCancel(context.Background())
	w.live = live
	go func() {
		defer close(w.done)
		if err := live.Watch(ctx); err != nil {
			log.Warn("cannot watch the rules file: reload it with SIGHUP or POST /v1/reload", "err", err)
		}
	}()
	return w, nil
}

// reload reads the file again. [rules.Live.Reload] logs the result.
func (w *rulesWatcher) reload() {
	if w.live != nil {
		_, _ = w.live.Reload()
	}
}

// stop ends watching. Call it before closing the node, which would reject new limits.
func (w *rulesWatcher) stop() {
	w.cancel()
	<-w.done
}
