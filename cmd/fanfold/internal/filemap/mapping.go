package filemap

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk"
)

// mapping submits and follows jobs until every input has an outcome.
type mapping struct {
	*runner
	client    *sdk.Client
	note      note
	place     place
	inherited []string // the inputs of an inherited job; see event
}

// place is where the commands of a job run.
type place interface {
	submit(ctx context.Context, id string, list []*input, options []sdk.EachOption) error
	// reopen fetches the results that an earlier job has produced since. It returns the keys of the
	// job's inputs, given its input document, and whether the job has their current content.
	reopen(ctx context.Context, id string, doc []byte) (keys []string, current bool, err error)
	// restock provides the pending inputs of a job that continues.
	restock(ctx context.Context, id string, pending []*input) error
	// start begins to run or collect a job's commands in the background, until stop.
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
	if stopped := m.place.stop(); !errors.Is(err, stopped) {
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
			err = m.place.clean(ctx, id)
			break
		}
		if sdk.State(last.GetState()) != sdk.Success {
			if err := m.printAll(m.in.list); err != nil {
				return err
			}
			return m.failures(last)
		}
		if err = m.adopt(ctx); err == nil {
			err = m.place.clean(ctx, id)
		}
		if pending := len(m.in.pending()); pending > 0 && m.stillNeeded() > 0 {
			fmt.Fprintf(m.Err, "%d results are missing and will be recomputed\n", pending)
		}
	}
	if err != nil {
		return err
	}
	return m.printAll(m.in.list) // what --keep-order holds behind inputs that never ran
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
	return id, m.place.submit(ctx, id, m.in.pending(), options)
}

// reuse takes the results that are in the cache.
func (m *mapping) reuse(ctx context.Context) error {
	if m.memory == nil || m.Fresh {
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

// follow works on a job and shows its progress until it finishes. Afterwards no command runs.
func (m *mapping) follow(ctx context.Context, id string) (last *sdk.JobStatus, err error) {
	m.job.Store(&id)
	m.place.start(ctx, id)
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
	if err := m.place.stop(); err != nil {
		return nil, err
	}
	return last, m.place.collect(ctx, id)
}

func (m *mapping) anyGaveUp() bool {
	return slices.ContainsFunc(m.in.pending(), func(in *input) bool { return in.gaveUp })
}

// shownMax is how many inputs a message lists.
const shownMax = 20

func (m *mapping) failures(last *sdk.JobStatus) error {
	if sdk.State(last.GetState()) == sdk.Canceled && !m.halted {
		return exit.With(exit.JobCanceled, "", fmt.Errorf("job %s was canceled: %s", last.GetId(), last.GetCancelReason()))
	}
	// Unless the job was cut short, every pending input has failed, even if no report arrived.
	complete := !m.halted && m.Need == (Amount{}) && m.inherited == nil
	pending, failed := m.in.pending(), 0
	for _, in := range pending {
		if in.err == nil && !complete {
			continue
		}
		if failed++; failed > shownMax {
			continue
		}
		if in.err != nil {
			fmt.Fprintf(m.Err, "failed: %s: %v\n", in, in.err)
		} else {
			fmt.Fprintf(m.Err, "failed: %s: see fanfold job tasks %s\n", in, last.GetId())
		}
	}
	if failed > shownMax {
		fmt.Fprintf(m.Err, "and %d more\n", failed-shownMax)
	}
	err := fmt.Errorf("%d of %d failed", failed, len(m.in.list))
	if m.halted {
		err = fmt.Errorf("halted: %w, and %d more did not finish", err, len(pending)-failed)
	}
	return exit.With(exit.JobFailed, "run the same command line to retry only these, or add --fresh to run all", err)
}
