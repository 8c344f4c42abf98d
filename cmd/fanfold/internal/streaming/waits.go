package streaming

import (
	"context"
	"log/slog"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
)

// Tasks wait for minutes for a busy bucket. Without a note, the command would seem to hang.

// waitNoteInterval is the least time between two notes, since every worker logs the same wait.
const waitNoteInterval = 25 * time.Second

func isWait(line string) bool { return strings.HasPrefix(line, mapreduce.StoreWait) }

func (s *session) noteWait(line string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if time.Since(s.waitNoted) >= waitNoteInterval {
		s.waitNoted = time.Now()
		s.display.Note(line)
	}
}

// showWaits shows the waits in a job's log, until the job or ctx ends.
func (s *session) showWaits(ctx context.Context, job string) {
	for entry, err := range s.client.Logs(ctx, job, sdk.LogFilter{Follow: true}) {
		if text := entry.GetLine().GetText(); err == nil && isWait(text) {
			s.noteWait(text)
		}
	}
}

// waitHandler is the log handler of the worker in this process. It shows only the waits.
type waitHandler struct{ session *session }

func (waitHandler) Enabled(_ context.Context, level slog.Level) bool { return level == slog.LevelWarn }
func (h waitHandler) WithAttrs([]slog.Attr) slog.Handler             { return h }
func (h waitHandler) WithGroup(string) slog.Handler                  { return h }

func (h waitHandler) Handle(_ context.Context, r slog.Record) error {
	if !isWait(r.Message) {
		return nil
	}
	line := r.Message
	r.Attrs(func(a slog.Attr) bool {
		line += " " + a.String()
		return true
	})
	h.session.noteWait(line)
	return nil
}
