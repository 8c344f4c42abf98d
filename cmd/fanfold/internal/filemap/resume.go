package filemap

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/resume"
	"github.com/fanfold/fanfold/sdk"
)

// check marks an input as done if the journal has its result, its dependencies are unchanged,
// and its output still exists.
func (r *runner) check(ctx context.Context) error {
	if r.KeepFinished && !r.journal.existed { // the user expects some commands not to run
		return exit.With(exit.Usage, "repeat the command line exactly; a variable that may change belongs in single quotes, as in './run.sh {} $TOKEN'",
			errors.New("--keep-finished: this command line has no unfinished run"))
	}
	if err := r.finalizeInputs(ctx, r.journal.records); err != nil {
		return err
	}
	r.keepNumbers()
	if !r.Remote {
		for _, problem := range r.shared.Names.CheckScripts() {
			fmt.Fprintln(r.Err, "warning:", problem)
		}
	}
	shared, err := r.checkShared()
	if err != nil {
		return err
	}
	if len(r.journal.records) == 0 {
		return checkOverwrites(r.in)
	}
	sizeOf, err := r.outputSizes(ctx)
	if err != nil {
		return err
	}
	changed, lost, kept, editsInputs := 0, 0, 0, r.editsInputs()
	for _, in := range r.in.list {
		done := r.journal.records[in.key]
		if done == nil {
			continue
		}
		switch size, exists := sizeOf(in.target); {
		case !r.KeepFinished && r.outdated(in, done, editsInputs):
			changed++
		case in.target != "" && (!exists || size != done.Size), !r.journal.hasStdout(done):
			lost++
		default:
			in.done = done
			kept++
		}
	}
	if shared != nil && !r.KeepFinished {
		fmt.Fprintf(r.Err, "%s changed since the last run, so %d inputs that succeeded will run again\n", resume.List(shared), changed)
	} else if changed > 0 {
		fmt.Fprintf(r.Err, "%d inputs have changed since they succeeded and will run again\n", changed)
	}
	if lost > 0 {
		fmt.Fprintf(r.Err, "%d outputs are missing or incomplete and will be recomputed\n", lost)
	}
	fmt.Fprintf(r.Err, "keeping the results of %d of %d inputs\n", kept, len(r.in.list))
	r.nothingChanged = kept > 0 && changed == 0 && shared == nil && !r.KeepFinished
	return checkOverwrites(r.in)
}

// keepNumbers gives files the {#} that they had in earlier runs, and new files higher ones. If the
// numbers shifted when files come and go, `mv {} {#}.jpg` would overwrite its earlier results.
func (r *runner) keepNumbers() {
	if !r.in.files || !r.command.has(func(p placeholder) bool { return p.name == "#" }) {
		return
	}
	for _, in := range r.in.list {
		in.number = r.journal.numbers[in.key]
		if in.number == 0 {
			r.in.numbered = append(r.in.numbered, in.key)
			in.number = len(r.journal.numbers) + len(r.in.numbered)
		}
	}
}

// resume continues the job of an earlier run if it covers exactly the pending inputs, so that they
// keep their idempotency keys. Otherwise it abandons that job and returns "".
func (m *mapping) resume(ctx context.Context) (id string, err error) {
	if id, err = m.note.job(); id == "" || err != nil {
		return "", err
	}
	status, err := m.client.Status(ctx, id)
	if errors.Is(err, sdk.ErrNotFound) {
		return "", m.executor.clean(ctx, id)
	} else if err != nil {
		return "", err
	}
	state := sdk.StateOf(status)
	unfinished := state != sdk.Success && state != sdk.Canceled
	if m.Fresh || (!m.journal.existed && !unfinished) {
		return "", m.abandon(ctx, id)
	}
	if !m.journal.existed {
		if err := m.journal.append(event{Inherited: id}); err != nil {
			return "", err
		}
	}
	var doc bytes.Buffer
	if err := m.client.ReadInput(ctx, id, &doc); err != nil {
		return "", err
	}
	keys, current, err := m.executor.reopen(ctx, id, doc.Bytes())
	if err != nil {
		return "", err
	}
	open, gone := m.stillPending(keys)
	pending, left := m.in.pending(), 0
	for _, s := range status.GetSteps() {
		left += int(s.GetTotal() - s.GetSucceeded())
	}
	inherited := m.journal.inherited == id
	count := len(pending)
	if inherited {
		m.inherited, count = keys, left
	}
	if state == sdk.Failure && open > 0 {
		fmt.Fprintf(m.Err, "retrying %d failed inputs of job %s\n", min(open, left), id)
		if m.nothingChanged {
			fmt.Fprintln(m.Err, resume.Unseen)
		}
	} else if count > 0 {
		fmt.Fprintf(m.Err, "resuming job %s: %d left\n", id, count)
	}
	switch {
	case inherited && state == sdk.Success:
		return id, nil
	case !unfinished, !inherited && (!current || gone > 0 || open == 0 || open != len(pending) || left < open):
		m.inherited = nil
		return "", m.abandon(ctx, id)
	}
	if err := m.executor.stageInputs(ctx, id, pending); err != nil {
		return "", err
	}
	if state != sdk.Failure && m.Cluster != "" {
		return id, nil
	}
	// A failed job must be retried. So must a job on an embedded node: the node stopped together
	// with the worker, and would otherwise wait for the worker's leases to expire.
	if err := m.cancelJob(ctx, id, "the command line was run again"); err != nil {
		return "", err
	}
	return id, m.client.Retry(ctx, id)
}

// stillPending examines the inputs of an earlier job that never succeeded. It returns how many are
// still inputs and how many are gone, and prints those that are gone.
func (m *mapping) stillPending(keys []string) (open, gone int) {
	for _, key := range keys {
		switch {
		case m.journal.records[key] != nil:
		case m.in.byKey[key] != nil:
			open++
		default:
			gone++
			if gone <= maxListed {
				fmt.Fprintf(m.Err, "skipping %s: it is no longer among the inputs\n", decodeName(key))
			}
		}
	}
	if gone > maxListed {
		fmt.Fprintf(m.Err, "and %d more\n", gone-maxListed)
	}
	return open, gone
}

// adopt accepts the inputs that an inherited job finished before there was a journal, provided
// that their output files exist.
func (m *mapping) adopt(ctx context.Context) error {
	if m.inherited == nil {
		return nil
	}
	sizeOf, err := m.outputSizes(ctx)
	if err != nil {
		return err
	}
	missing := 0
	for _, key := range m.inherited {
		in := m.in.byKey[key]
		if in == nil || m.succeeded(in) {
			continue
		}
		result := &record{}
		if in.target == "" {
			result.Printed = -1
			missing++
		} else if size, exists := sizeOf(in.target); exists {
			result.Size = size
		} else {
			continue
		}
		if err := m.succeed(in, result, nil); err != nil {
			return err
		}
	}
	m.inherited = nil
	m.warnMissing(missing)
	return nil
}

func (m *mapping) abandon(ctx context.Context, id string) error {
	if err := m.cancelJob(ctx, id, "replaced by a new run of the command line"); err != nil {
		return err
	}
	return m.executor.clean(ctx, id)
}

// cancelJob cancels a job unless it has finished.
func (m *mapping) cancelJob(ctx context.Context, id, reason string) error {
	if err := m.client.Cancel(ctx, id, reason); !errors.Is(err, sdk.ErrConflict) {
		return err
	}
	return nil
}
