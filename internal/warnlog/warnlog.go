// Package warnlog provides the logger of a component that was given none. A failure that an operator must
// act on is then still logged, and a healthy service logs nothing.
package warnlog

import (
	"cmp"
	"context"
	"log/slog"
)

// To returns a logger that passes only warnings and errors to next. If next is nil, it uses
// [slog.Default] as of each record, because a program may set that after it has opened a node.
func To(next *slog.Logger) *slog.Logger { return slog.New(handler{next}) }

type handler struct{ next *slog.Logger }

func (h handler) target() slog.Handler { return cmp.Or(h.next, slog.Default()).Handler() }

func (h handler) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && h.target().Enabled(ctx, level)
}

func (h handler) Handle(ctx context.Context, r slog.Record) error { return h.target().Handle(ctx, r) }

func (h handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return handler{slog.New(h.target().WithAttrs(attrs))}
}

func (h handler) WithGroup(name string) slog.Handler {
	return handler{slog.New(h.target().WithGroup(name))}
}
