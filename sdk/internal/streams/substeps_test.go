package streams_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk"
)

// once is a sub-step that says its name and returns err.
func (w *world) once(ctx context.Context, name string, err error) {
	_, _ = sdk.Once(ctx, name, func(ctx context.Context) (int, error) {
		w.say(ctx, name)
		return 0, err
	})
}

func TestAppend_StoresNothingThatItRejects(t *testing.T) {
	inWorld(t, func(w *world) {
		reject := func(ctx context.Context, value string, want error) {
			if err := text.Append(ctx, value); !errors.Is(err, want) {
				w.Errorf("append %q: %v, want %v", value, err, want)
			}
		}
		start(w, sdk.NewTask("task", func(ctx context.Context, _ int) (int, error) {
			ended, cancel := context.WithCancel(ctx)
			cancel()
			reject(ended, "canceled", context.Canceled)
			reject(ctx, "é"[:1], sdk.ErrInvalid)
			_, _ = sdk.Once(ctx, "once", func(inner context.Context) (int, error) {
				reject(ctx, "with the caller's context", sdk.ErrInvalid)
				w.say(inner, "é")
				return 0, nil
			})
			return 0, text.Append(ctx, "!")
		}), 0).want("é!", sdk.Success)
	})
}

func TestAppend_WarnsOfValuesThatCanMislead(t *testing.T) {
	inWorld(t, func(w *world) {
		task := sdk.NewTask("task", func(ctx context.Context, warning string) (int, error) {
			switch warning {
			case "reorder":
				w.say(ctx, "<")
			case "failed call":
				w.once(ctx, "a", errFlaky)
			case "U+FFFD":
				for _, half := range []string{"é"[:1], "é"[1:]} {
					w.must(sdk.NewStream[[]string]("lists").Append(ctx, []string{half}))
				}
			}
			w.once(ctx, "a", nil)
			w.once(ctx, "b", nil)
			return 0, text.Append(ctx, ">")
		})
		for warning, want := range map[string]int{"": 0, "reorder": 1, "failed call": 1, "U+FFFD": 1} {
			r := start(w, task, warning)
			r.read()
			got := 0
			for line, err := range w.Client().Logs(w.ctx, r.job, sdk.LogFilter{}) {
				w.must(err)
				if strings.Contains(line.String(), warning) {
					got++
				}
			}
			if got != want {
				w.Errorf("%d log lines have %q, want %d", got, warning, want)
			}
		}
	})
}
