package filemap

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/sdk"
)

// mapping submits and follows jobs until every input has an outcome.
type mapping struct {
	*runner
	client    *sdk.Client
	note      note
	executor  executor
	inherited []string // the input keys of an inherited job; see event.Inherited
}

// executor runs the commands of a job, either locally or on remote workers.
type executor interface {
	submit(ctx context.Context, id string, list []*input, options []sdk.EachOption) error
	// reopen fetches any uncollected results of an earlier run's job, whose input document is doc.
	// It returns the keys of the job's inputs, and whether the job still matches the current files
	// and command.
	reopen(ctx context.Context, id string, doc []byte) (keys []string, current bool, err error)
	// stageInputs makes the pending inputs available to the job's workers.
	stageInputs(ctx context.Context, id string, pending []*input) error
	// start runs the job's commands, or collects their results, in the background until stop is
	// called.
	start(ctx context.Context, id string)
	stop() error
	// collect fetches the remaining results of a finished job.
	collect(ctx context.Context, id string) error
	// clean removes a job's temporary files.
	clean(ctx context.Context, id string) error
}

func (m *mapping) run(interrupted context.Context) error {
	ctx, abort := context.WithCancelCause(interrupted)
	defer abort(nil)
	m.abort, m.cancel = abort, make(chan struct{}, 1)
	err := m.runJobs(ctx)
	if err != nil && interrupted.Err() != nil {
		fmt.Fprintln(m.Err, "stopping; run the same command line to resume")
	} else if ctx.Err() != nil && interrupted.Err() == nil {
		err = context.Cause(ctx)
	}
	if stopped := m.executor.stop(); !errors.Is(err, stopped) {
		err = errors.Join(err, stopped)
	}
	return err
}

func (m *mapping) runJobs(ctx context.Context) error {
	id, err := m.resume(ctx)
	if err == nil {
		err = m.replay()
	}
	if err == nil && id == "" {
		err = m.reuse(ctx)
	}
	for ; err == nil; id = "" {
		if id == "" {
			if id, err = m.submit(ctx); id == "" || err != nil {
				break
			}
		}
		var last *sdk.JobStatus
		if last, err = m.follow(ctx, id); err != nil {
			return err
		}
		if m.halted && m.Halt.On != "fail" && (m.Halt.On == "success" || !m.anyGaveUp()) {
			err = m.executor.clean(ctx, id)
			break
		}
		if sdk.StateOf(last) != sdk.Success {
			if err := m.printAll(m.in.list); err != nil {
				return err
			}
			return m.failures(last)
		}
		if err = m.adopt(ctx); err == nil {
			err = m.executor.clean(ctx, id)
		}
		if pending := len(m.in.pending()); pending > 0 && m.stillNeeded() > 0 {
			fmt.Fprintf(m.Err, "%d results are missing and will be recomputed\n", pending)
		}
	}
	if err != nil {
		return err
	}
	return m.printAll(m.in.list) // output that --keep-order held back behind inputs that never ran
}

// stillNeeded is the number of inputs that have yet to succeed.
func (m *mapping) stillNeeded() int {
	total, pending := len(m.in.list), len(m.in.pending())
	if m.Need == (Amount{}) {
		return pending
	}
	return min(m.Need.of(total), total) - (total - pending)
}

// submit starts a job for the pending inputs. It returns "" if none is needed.
func (m *mapping) submit(ctx context.Context) (id string, err error) {
	needed := m.stillNeeded()
	if needed <= 0 || m.halted {
		return "", nil
	}
	options := []sdk.EachOption{sdk.StepName("run"), sdk.RunAll()}
	if m.CopySlow {
		options = append(options, sdk.CopySlow())
	}
	if m.Need != (Amount{}) {
		options = append(options, sdk.Need(needed))
	}
	id = sdk.NewJobID()
	if err := m.note.write(id); err != nil {
		return "", fmt.Errorf("save the job ID for resuming: %w", err)
	}
	return id, m.executor.submit(ctx, id, m.in.pending(), options)
}

// reuse completes the pending inputs that have a cached result.
func (m *mapping) reuse(ctx context.Context) error {
	if m.cache == nil || m.Fresh {
		return nil
	}
	pending, reused := m.in.pending(), 0
	for _, in := range pending {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		taken, err := m.takeCached(ctx, in)
		if err != nil {
			return fmt.Errorf("reuse the cached result for %s: %w", in, err)
		}
		if taken {
			reused++
		}
	}
	if reused > 0 {
		fmt.Fprintf(m.Err, "%d of %d reused from the cache\n", reused, len(pending))
	}
	return nil
}

// follow runs the executor and shows the job's progress until the job finishes. After a successful
// return, no command is running.
func (m *mapping) follow(ctx context.Context, id string) (last *sdk.JobStatus, err error) {
	m.job.Store(&id)
	m.executor.start(ctx, id)
	watching, stop := context.WithCancel(ctx)
	defer stop()
	go func() {
		select {
		case <-m.cancel:
			if err := m.cancelJob(watching, id, "--halt"); err != nil && watching.Err() == nil {
				m.abort(err)
			}
		case <-watching.Done():
		}
	}()
	for status, err := range m.client.Watch(ctx, id) {
		if err != nil {
			return nil, err
		}
		last = status
		m.display.Show(progress.OfJob("", status)...)
	}
	m.display.Finish()
	if err := m.executor.stop(); err != nil {
		return nil, err
	}
	return last, m.executor.collect(ctx, id)
}

func (m *mapping) anyGaveUp() bool {
	return slices.ContainsFunc(m.in.pending(), func(in *input) bool { return in.gaveUp })
}

// maxListed is the maximum number of inputs that a message lists.
const maxListed = 20

// failures prints the inputs that failed, and returns the error for an unsuccessful job.
func (m *mapping) failures(last *sdk.JobStatus) error {
	if sdk.StateOf(last) == sdk.Canceled && !m.halted {
		return exit.With(exit.JobCanceled, "", fmt.Errorf("job %s was canceled: %s", last.GetId(), last.GetCancelReason()))
	}
	// Unless the job ended early, every pending input has failed, even if no report arrived.
	complete := !m.halted && m.Need == (Amount{}) && m.inherited == nil
	pending, failed := m.in.pending(), 0
	unreported := "see " + wording.Command(last.GetNamespace(), "job", "tasks", last.GetId())
	if cause := last.GetError().GetMessage(); cause != "" {
		unreported += "; the job's error is: " + output.OneLine(cause)
	}
	for _, in := range pending {
		if in.err == nil && !complete {
			continue
		}
		failed++
		if failed > maxListed {
			continue
		}
		if in.err != nil {
			fmt.Fprintf(m.Err, "failed: %s: %s\n", output.OneLine(in.String()), output.OneLine(in.err.Error()))
		} else {
			fmt.Fprintf(m.Err, "failed: %s: %s\n", output.OneLine(in.String()), unreported)
		}
	}
	if failed > maxListed {
		fmt.Fprintf(m.Err, "and %d more\n", failed-maxListed)
	}
	err := fmt.Errorf("%d of %d failed", failed, len(m.in.list))
	if m.halted {
		err = fmt.Errorf("halted: %w, and %d more did not finish", err, len(pending)-failed)
	}
	return exit.With(exit.JobFailed, "run the same command line to retry only these, or add --fresh to run all; "+
		"if you change a script or variable, add --keep-finished to keep what has succeeded", err)
}
