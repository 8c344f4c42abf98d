package problems

import (
	"context"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestPaced_RestsBrieflyAndKeepsNoCallerWaiting(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		runs := 0
		p := Paced[int]{Compute: func() (int, error) {
			time.Sleep(time.Second)
			runs++
			return runs, nil
		}}
		for i, step := range []struct {
			after time.Duration
			want  int // 0: an error
		}{
			{after: 0, want: 0},
			{after: 2 * time.Second, want: 1},
			{after: 25 * time.Second, want: 1},
			{after: 5 * time.Second, want: 1}, // which starts the second run
			{after: 2 * time.Second, want: 2},
			{after: time.Hour, want: 0},
			{after: 2 * time.Second, want: 3},
		} {
			time.Sleep(step.after)
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if got, err := p.Get(ctx); got != step.want || (err != nil) != (step.want == 0) {
				t.Errorf("step %d: %d (%v), want %d", i, got, err, step.want)
			}
			cancel()
		}
	})
}

func TestPaced_TurnsAPanicIntoAnError(t *testing.T) {
	p := Paced[int]{Compute: func() (int, error) { panic("a bug") }}
	if _, err := p.Get(t.Context()); err == nil || !strings.Contains(err.Error(), "a bug") {
		t.Error(err)
	}
}
