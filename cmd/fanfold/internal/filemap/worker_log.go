package filemap

import (
	"context"
	"log/slog"
)

// connectionWarnings is a log handler that passes only a worker's warnings and errors. It drops
// those about tasks, because the runner reports failed commands itself.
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
