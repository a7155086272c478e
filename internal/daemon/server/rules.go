package server

import (
	"context"
	"sync"

	"github.com/stint-go/stint/rules"
)

// watchRules loads the rules file, if there is one, and reloads it when it changes. Call stop before
// closing the node, which would reject new limits.
func (s *instance) watchRules() (stop func(), err error) {
	if s.RulesFile == "" {
		return func() {}, nil
	}
	opts := rules.Options{Logger: s.Logger}
	for _, l := range s.Limits { // the file cannot redefine them
		opts.Reserved = append(opts.Reserved, l.Name)
	}
	s.rules, err = rules.Open(s.node, s.RulesFile, &opts)
	if err != nil {
		return nil, flagError("config", err)
	}
	if err := s.daemon.UseRules(s.rules); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(context.Background())
	var watcher sync.WaitGroup
	watcher.Go(func() {
		if err := s.rules.Watch(ctx); err != nil {
			s.Logger.Warn("cannot watch the rules file: reload it with SIGHUP or POST /v1/reload", "err", err)
		}
	})
	return func() {
		cancel()
		watcher.Wait()
	}, nil
}
