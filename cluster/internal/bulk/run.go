package bulk

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

const (
	// errorDelay is the pause after a batch could not be selected or proposed.
	errorDelay = time.Second
	// idle stands for a wait without a timeout.
	idle = time.Duration(1<<63 - 1)
)

// runner remembers nothing between batches, so a new leader needs no handover.
type runner struct {
	engine  *engine.Engine
	machine *fsm.Machine
	clock   *engine.Clock
	logger  *slog.Logger
}

// Run advances the bulk operations in machine during one term of leadership, until ctx is done. They
// take turns, and only one batch is in flight, which leaves the log to other work in between.
func Run(ctx context.Context, e *engine.Engine, machine *fsm.Machine, clock *engine.Clock, logger *slog.Logger) {
	r := runner{engine: e, machine: machine, clock: clock, logger: logger}
	resumed := e.Resumed()
	for ctx.Err() == nil {
		var due <-chan time.Time
		if wait := r.advanceAll(ctx); wait != idle {
			due = time.After(wait)
		}
		select {
		case <-ctx.Done():
		case <-e.Bulks():
		case <-resumed:
			resumed = nil
		case <-due:
		}
	}
}

// advanceAll proposes a batch for each operation that is due, and returns when to look again.
func (r runner) advanceAll(ctx context.Context) (wait time.Duration) {
	v := r.machine.View()
	all, err := v.Bulks()
	now, _, _ := r.clock.Times()
	now = max(now, v.NowMS())
	restoredFromMS := v.RestoredFromMS()
	_ = v.Close()
	if err != nil { // the store is closing or corrupt, which stops the node elsewhere
		return errorDelay
	}
	wait = idle
	for _, op := range all {
		switch {
		case !op.Running:
		case op.StartedMS <= restoredFromMS: // it came with the backup, and waits like all other work
		case op.DueMS > now:
			wait = min(wait, time.Duration(op.DueMS-now)*time.Millisecond)
		default:
			wait = min(wait, r.advance(ctx, op))
		}
	}
	return wait
}

// advance proposes the next batch of an operation, and returns the least delay before another.
func (r runner) advance(ctx context.Context, op fsm.BulkView) time.Duration {
	batch, err := r.nextBatch(op)
	if err == nil {
		_, _, err = r.engine.JobCommand(ctx, &fsmpb.Command{Kind: &fsmpb.Command_AdvanceBulk{AdvanceBulk: batch}})
	}
	rejection, rejected := errors.AsType[*fsm.Refusal](err)
	switch {
	case err == nil || ctx.Err() != nil:
		return 0
	case rejected && rejection.Code == fsm.CodeStale:
		return time.Millisecond
	case rejected && (rejection.Code == fsm.CodeInternal || rejection.Code == fsm.CodeInvalid):
		r.logger.Error("stopping a bulk operation that cannot continue", "id", op.ID.String(), "error", err)
		_, _, _ = r.engine.StopRedrive(ctx, op.Start.GetNamespace(), op.ID) // the next attempt repeats this
	default:
		r.logger.Warn("a bulk operation is delayed", "id", op.ID.String(), "error", err)
	}
	return errorDelay
}

func (r runner) nextBatch(op fsm.BulkView) (*fsmpb.AdvanceBulk, error) {
	if op.Descending {
		return &fsmpb.AdvanceBulk{Id: op.ID[:], Advances: op.Advances, Scanned: op.Cursor[:]}, nil
	}
	request, err := requestOf(op)
	if err != nil {
		return nil, err
	}
	s, err := Parse(r.machine, op.Start.GetNamespace(), request.GetOperation())
	if err != nil {
		return nil, err
	}
	s.cutoffMS = op.CutoffMS
	s.descendants = op.Start.GetBulk().GetDescendants() // in 0.9, a pause had them only on request
	v := r.machine.View()
	defer v.Close()
	batch := &fsmpb.AdvanceBulk{Id: op.ID[:], Advances: op.Advances}
	// Looking for one job more than fits lets a slow operation finish with its last job.
	next, err := s.scan(v, op.Cursor, func(_ fsm.Candidate, selected *fsmpb.BulkJob) bool {
		if selected == nil {
			return true
		}
		if len(batch.Jobs) == op.Batch {
			return false
		}
		batch.Jobs = append(batch.Jobs, selected)
		return true
	})
	if !next.IsZero() {
		batch.Scanned = next[:]
	}
	return batch, err
}
