package filemap

import (
	"context"
	"log/slog"
)

// connectionWarnings passes on a worker's warnings, except those about tasks: the map reports failed
// commands, and shows their output, itself.
type connectionWarnings struct{ slog.Handler }

func (h connectionWarnings) Enabled(ctx context.Context, level slog.Level) bool {
	return level >= slog.LevelWarn && h.Handler.Enabled(ctx, level)
}

func (h connectionWarnings) Handle(ctx context.Context, r slog.Record) error {
	aboutTask := false
	r.Attrs(func(a slog.Attr) bool {
		aboutTask = a.Key == "task"
		return !aboutTask
	})
	if aboutTask {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h connectionWarnings) WithAttrs(attrs []slog.Attr) slog.Handler {
	return connectionWarnings{h.Handler.WithAttrs(attrs)}
}
