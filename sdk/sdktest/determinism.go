package sdktest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/journalexport"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// A function that stays in memory is never replayed, so a plain test would pass code that is not
// deterministic. Each finished run of a strict function is therefore replayed afterward, through all
// of its entries. The cluster has stopped by then, so years of virtual time can pass at no cost.

const (
	// maxRunsKept limits the runs of one function that are replayed.
	maxRunsKept = 20
	// Go changes the order of a map with two keys in one of eight loops. Long journals get fewer replays.
	maxReplays, minReplays = 100, 3
	maxReplayedEntries     = 20_000
	// replayGap changes every field of a date.
	replayGap = 400*24*time.Hour + time.Hour + time.Minute + 1001*time.Millisecond
)

// finishedRun is a run of a strict function that has returned.
type finishedRun struct {
	journal *journalexport.Journal
	outcome replay.Outcome
}

// watchFunctions ends the test at a held job, and keeps finished runs.
func (h *harness) watchFunctions(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
	inner := ctx
	if h.script.baseline { // faults cause real replays
		inner = replay.WithObserver(ctx, func(o replay.Outcome) { h.keepRun(ctx, o) })
	}
	result, err := next(inner, input)
	if held, ok := err.(*replay.HeldError); ok {
		detail := h.script.explainClock(held)
		if p, ok := errors.AsType[*sdk.PanicError](held.Err); ok {
			detail = "\n" + string(p.Stack)
		}
		h.abort(fmt.Errorf("%w: function %s is %v%s", errCannotFinish, sdk.Info(ctx).Task, held, detail))
	}
	return result, err
}

func (h *harness) keepRun(ctx context.Context, o replay.Outcome) {
	info := sdk.Info(ctx)
	h.mu.Lock()
	h.returns[info.Task]++
	n := h.returns[info.Task]
	h.mu.Unlock()
	if n > maxRunsKept {
		return
	}
	job, err := h.client.Status(ctx, info.Job)
	i := slices.IndexFunc(job.GetSteps(), func(s *apiv1.StepStatus) bool { return s.Name == info.Step && s.Function })
	if err != nil || i < 0 { // the attempt was canceled, or has recorded nothing
		return
	}
	journal, err := journalexport.Read(ctx, h.client, job, i)
	if err != nil {
		return
	}
	journal.Forget()
	journal.Task.Queue = info.Queue
	h.mu.Lock()
	defer h.mu.Unlock()
	h.finished = append(h.finished, finishedRun{journal, o})
}

// replayAll replays runs at later and later times. It needs a bubble without a cluster.
func replayAll(ctx context.Context, units []sdk.Registrable, runs []finishedRun) error {
	if len(runs) == 0 {
		return nil
	}
	functions, err := sdkInternals.ForDryRun(units)
	if err != nil {
		return err
	}
	for round := range uint64(maxReplays) {
		time.Sleep(replayGap)
		for _, run := range runs {
			task := run.journal.Task
			if round >= minReplays && round*task.Journal.Count > maxReplayedEntries {
				continue
			}
			if err := run.replay(ctx, functions[task.Kind]); err != nil {
				return fmt.Errorf("function %s is not deterministic: %w; "+
					"look for a range over a map, the clock, or a variable that a step sets", task.Kind, err)
			}
		}
	}
	return nil
}

func (run finishedRun) replay(ctx context.Context, f replay.Function) error {
	got, err := run.journal.Replay(ctx, f)
	want := run.outcome
	switch _, held := got.Err.(*replay.HeldError); {
	case err != nil:
		return err
	case held:
		return fmt.Errorf("a replay is %v", got.Err)
	case got.Suspended:
		return errors.New("a replay continues where the function has returned")
	case (got.Err == nil) != (want.Err == nil) || !bytes.Equal(got.Result, want.Result):
		return fmt.Errorf("it returned (%.200s, %v), and a replay returns (%.200s, %v)", want.Result, want.Err, got.Result, got.Err)
	}
	return nil
}
