package uncertaineffect

import (
	"bytes"
	"iter"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Continue-as-new deletes the notes of a run, and the reader of a parent job cannot search 100,000
// children for theirs. So a job that ends with notes stores a short report in each of its
// ancestors. A run that continues as new does the same, and also stores one in its own job.

const (
	// maxReports limits the reports that a job holds, so that an endless loop stays small.
	maxReports = 100
	// maxReported limits the tasks in one report.
	maxReported = 10
)

// keyReports returns the prefix of the reports in a job, which continue-as-new does not delete.
func keyReports(holder record.JobID) []byte {
	return append(record.KeyData(holder, record.PartRun), 'u')
}

// keyReport returns the key of a report from the job source. seq is 0 for its last run, whose report
// a retry or a compensation replaces, and unique for each earlier one.
func keyReport(holder, source record.JobID, seq uint64) []byte {
	return record.BigEndian.AppendUint64(append(keyReports(holder), source[:]...), seq)
}

func encodeReport(tasks []Task) []byte {
	e := record.NewEncoder(96 * len(tasks))
	e.Uint(uint64(len(tasks)))
	for _, task := range tasks {
		e.Raw(task.Job[:])
		e.Str(task.Step)
		e.Str(task.Key)
		e.Byte(byte(task.Outcome))
		e.Bool(task.More)
	}
	return e
}

func decodeReport(value []byte) (tasks []Task) {
	d := record.NewDecoder("report of uncompensated tasks", bytes.Clone(value))
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		var task Task
		copy(task.Job[:], d.Raw(len(task.Job)))
		task.Step = d.Str()
		task.Key = d.Str()
		task.Outcome = Outcome(d.Byte())
		task.More = d.Bool()
		tasks = append(tasks, task)
	}
	d.End()
	return tasks
}

// reported lists the tasks in a job's reports.
func reported(r reader, holder record.JobID) (tasks []Task) {
	prefix := keyReports(holder)
	count := 0
	r.Ascend(prefix, record.PrefixEnd(prefix), maxReports, func(_, value []byte) {
		tasks = append(tasks, decodeReport(value)...)
		count++
	})
	if count == maxReports {
		tasks[len(tasks)-1].More = true
	}
	return tasks
}

// Ancestors iterates over the jobs whose saga a job is part of.
type Ancestors = iter.Seq[*job.Job]

// JobSettled brings the reports about an ended job up to date. first says that the job has not
// settled before, and so has no reports to withdraw.
func JobSettled(t *txn.Tx, j *job.Job, ancestors Ancestors, first bool) {
	if len(j.Opts.Parent) == 0 || !t.Since(meta.VersionUnknownOutcomes) {
		return
	}
	tasks := ofEndedRun(t, j)
	if len(tasks) == 0 && first {
		return
	}
	for holder := range ancestors {
		storeReport(t, holder.ID, keyReport(holder.ID, j.ID, 0), tasks)
	}
}

// RunEnded reports the tasks of a graph's run before continue-as-new deletes their notes.
func RunEnded(t *txn.Tx, j *job.Job, ancestors Ancestors) {
	if t.Since(meta.VersionUnknownOutcomes) {
		reportRun(t, j, ancestors, ofEndedRun(t, j))
	}
}

// FunctionContinued replaces the notes of a function by a report, before continue-as-new deletes
// its journal.
func FunctionContinued(t *txn.Tx, j *job.Job, step uint32, ancestors Ancestors) {
	if !t.Since(meta.VersionUnknownOutcomes) || job.ReadJournal(t, j.Ref(step)).Undoable == 0 {
		return
	}
	var tasks []Task
	t.Scan(keyStep(t, j, step), func(key, value []byte) bool {
		t.Spend(txn.KeyCost)
		if task, ok := describe(t, j, j.Plan.Steps[step].Step, decodeNote(j.ID, key, value)); ok {
			tasks = append(tasks, task)
		}
		t.Del(key)
		return true
	})
	reportRun(t, j, ancestors, tasks)
}

// ofEndedRun is ofRun, but spares the scan for the many jobs that have no compensation of their own.
func ofEndedRun(t *txn.Tx, j *job.Job) []Task {
	g := j.Plan.Graph
	registered := func(i dag.StepID) bool { return job.ReadJournal(t, j.Ref(uint32(i))).Undoable > 0 }
	if !g.Undoable() && !slices.ContainsFunc(g.FunctionSteps(), registered) {
		return nil
	}
	tasks := ofRun(t, j, g)
	t.Spend(txn.KeyCost * len(tasks))
	return tasks
}

func reportRun(t *txn.Tx, j *job.Job, ancestors Ancestors, tasks []Task) {
	if len(tasks) == 0 {
		return
	}
	seq := t.NextSeq()
	storeReport(t, j.ID, keyReport(j.ID, j.ID, seq), tasks)
	for holder := range ancestors {
		storeReport(t, holder.ID, keyReport(holder.ID, j.ID, seq), tasks)
	}
}

// storeReport writes a report if its holder has room, or deletes it if it has no tasks.
func storeReport(t *txn.Tx, holder record.JobID, key []byte, tasks []Task) {
	t.Spend(txn.KeyCost)
	exists := t.Get(key) != nil
	switch {
	case len(tasks) == 0 && exists:
		t.Del(key)
	case len(tasks) > 0 && (exists || countReports(t, holder, maxReports) < maxReports):
		t.Set(key, encodeReport(limitList(tasks, maxReported)))
	}
}

func countReports(t *txn.Tx, holder record.JobID, limit int) (count int) {
	prefix := keyReports(holder)
	t.Ascend(prefix, record.PrefixEnd(prefix), limit, func(_, _ []byte) { count++ })
	t.Spend(count)
	return count
}
