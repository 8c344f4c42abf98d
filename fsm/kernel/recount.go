package kernel

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
)

// recount counts the jobs of all queues, and the unfinished steps of all tasks, anew. At version 1 a job that ended as it began, such as a
// map over an empty list alone, was counted twice, and counts below zero say that a queue is full. It reads every job once, a second for
// some hundred thousand, when the cluster leaves that version.
func (t *Tx) recount() {
	names := &t.M.Names
	names.Total = Tally{}
	for _, q := range names.Queues[1:] {
		q.Live, q.Ended, q.Space.Total = Tally{}, [len(q.Ended)]Tally{}, Tally{}
		names.TouchQueue(q)
	}
	for _, k := range names.Kinds[1:] {
		k.live = 0
		names.touchKind(k)
	}
	count := func(j *Job) {
		if j.Purged {
			return
		}
		if j.Plan == nil {
			j.Plan = t.M.PlanOf(t, j.Graph, j.Namespace)
		}
		t.TallyIn(j)
		if !j.State.Ended() {
			kinds(j.Plan.Graph, func(name, _ string) { names.kind(j.Namespace, name).live++ })
		}
	}
	// Order-independent: only adds to counters. Cached jobs may have changed since they were
	// written.
	for _, j := range t.M.Jobs {
		count(j)
	}
	t.Ascend([]byte{record.TagJob}, []byte{record.TagJob + 1}, 0, func(k, b []byte) {
		t.M.doing.advance()
		if id := record.ParseJobKey(k); t.M.Jobs[id] == nil {
			count(DecodeJob(id, b))
		}
	})
}

// Repair recomputes job counters that are known to be wrong. Up to version 4 a schedule could end a
// job twice. It reads every job, and must not be called while a job changes its state.
func (t *Tx) Repair() {
	t.miscounted = false
	t.recount()
	t.M.features.Recount(t)
	t.noteIncident(ActionRecounted, "job counters", "", nil)
}

// RepairSoon has Repair called at the end of the entry.
func (t *Tx) RepairSoon() { t.miscounted = true }

// CountersWrapped reports whether a queue's count of unfinished jobs, or of their bytes, has gone
// below zero.
func (t *Tx) CountersWrapped() bool {
	return slices.ContainsFunc(t.M.Names.Queues[1:], func(q *Queue) bool {
		return int64(q.Live.Jobs) < 0 || int64(q.Live.Bytes) < 0
	})
}
