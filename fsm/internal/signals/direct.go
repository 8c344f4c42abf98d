package signals

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A direct signal names one job, by its ID or idempotency key. The next job for the unique key of a
// strict function does not inherit it: a late "cancel" for one order must not cancel the next.

// maxDirectNames limits inbox.directNames. A full list stands for all names.
const maxDirectNames = 32

// marksDirect reports whether a job's direct signals must be told from the others. Whether its
// function is strict is not known before that has run.
func marksDirect(t *txn.Tx, j *job.Job) bool {
	return j.Opts.Unique != nil && len(j.Plan.Graph.FunctionSteps()) > 0 && t.Since(meta.VersionDirectSignals)
}

// hadDirect reports whether the job may ever have got a direct signal with a name.
func (in *inbox) hadDirect(name string) bool {
	return len(in.directNames) >= maxDirectNames || slices.Contains(in.directNames, name)
}

// isStrict reports whether a job has a strict function.
func isStrict(t *txn.Tx, j *job.Job) bool {
	strict := func(i dag.StepID) bool { return job.ReadJournal(t, j.Ref(uint32(i))).Strict }
	return slices.ContainsFunc(j.Plan.Graph.FunctionSteps(), strict)
}

// setAsideDirect moves the signals that no successor may inherit from the inbox of an ended job to
// the one that it returns. The caller moves them back.
func setAsideDirect(t *txn.Tx, j *job.Job, in *inbox) *inbox {
	direct := new(inbox)
	if len(in.directNames) == 0 || j.State != record.JobSuccess || !isStrict(t, j) {
		return direct
	}
	all := in.queues
	in.queues = nil
	for _, q := range all {
		if !in.hadDirect(q.name) {
			in.queues = append(in.queues, q)
			continue
		}
		for q.count > 0 {
			seq, l := unbuffer(t, &q)
			if l.direct {
				buffer(t, direct, q.name, seq, l.encode())
				continue
			}
			buffer(t, in, q.name, seq, l.encode())
			in.find(q.name).plainFrom = q.plainFrom
		}
	}
	saveInbox(t, j, in)
	return direct
}
