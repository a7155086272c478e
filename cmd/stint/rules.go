package main

import (
	"context"
	"log/slog"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/internal/daemon"
	"github.com/stint-go/stint/rules"
)

// following is a file of rules that a daemon goes by, and what watches it.
type following struct {
	live *rules.Live // nil: there is none
	end  context.CancelFunc
	done chan struct{} // closed when nothing watches any more
}

// followRules puts a file of rules in force, if one is named. Limits of flags are not the
// file's to say.
func followRules(node *stint.Node, d *daemon.Daemon, file string, limits []stint.Limit, log *slog.Logger) (*following, error) {
	f := &following{end: func() {}, done: make(chan struct{})}
	if file == "" {
		close(f.done)
		return f, nil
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
	ctx, f.end = context.WithCancel(context.Background())
	f.live = live
	go func() {
		defer close(f.done)
		if err := live.Watch(ctx); err != nil {
			log.Warn("cannot watch the rules file: reload it with SIGHUP or POST /v1/reload", "err", err)
		}
	}()
	return f, nil
}

// reload reads the file again, which logs what becomes of it.
func (f *following) reload() {
	if f.live != nil {
		_, _ = f.live.Reload()
	}
}

// stop ends the watching, before the node closes, which would refuse what is new in the file.
func (f *following) stop() {
	f.end()
	<-f.done
}
