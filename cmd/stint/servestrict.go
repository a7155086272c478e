package main

import (
	"time"

	"github.com/spf13/cobra"

	"github.com/stint-go/stint"
	"github.com/stint-go/stint/strict"
)

// strictFlags are the flags of serve that say where limits with mode=strict are counted.
type strictFlags struct {
	redis   string
	timeout time.Duration
	store   *strict.Store
}

func (f *strictFlags) register(cmd *cobra.Command) {
	fs := cmd.Flags()
	fs.StringVar(&f.redis, "redis", "", "Redis `URL` for limits with mode=strict, such as redis://localhost")
	fs.DurationVar(&f.timeout, "strict-timeout", 0, "how long a take waits for Redis before the limit's on_failure policy applies (default 50ms)")
}

// config opens the store, which waits for nobody.
func (f *strictFlags) config(cfg *stint.Config, bad func(flag, format string, args ...any)) {
	switch {
	case f.timeout == 0:
	case f.redis == "":
		bad("strict-timeout", "requires --redis URL")
	case f.timeout < time.Millisecond || f.timeout > time.Minute:
		bad("strict-timeout", "%v: use 1ms to 1m", f.timeout)
	}
	if cfg.StrictTimeout = f.timeout; f.redis == "" {
		return
	}
	store, err := strict.Open(f.redis, nil)
	if err != nil {
		bad("redis", "%w", err)
		return
	}
	f.store, cfg.Strict = store, store
}

// close ends the connections to the store, once nothing can be asked any more.
func (f *strictFlags) close() {
	if f.store != nil {
		f.store.Close()
	}
}
