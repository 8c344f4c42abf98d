package manage

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// InitCluster names the cluster. Proposed by the first leader before anything else, so that a node can
// never join, or replay the log of, another cluster.
//
// Refusals: INVALID, CONFLICT (it has another name).
func InitCluster(t *txn.Tx, c *fsmpb.InitCluster) txn.Answer {
	if len(c.Id) != 16 {
		return txn.Reject(refusal.CodeInvalid, "a cluster id has 16 bytes")
	}
	id := [16]byte(c.Id)
	if t.M.State.Cluster != [16]byte{} && t.M.State.Cluster != id {
		return txn.Reject(refusal.CodeConflict, "the cluster has the id %x already", t.M.State.Cluster)
	}
	t.M.State.Cluster = id
	return txn.Answer{}
}

// FinishUpgrade raises the version of the cluster. One that it has, or had, changes nothing. A program that does not know the
// version stops: from here on it would do something else than the others.
func FinishUpgrade(t *txn.Tx, c *fsmpb.FinishUpgrade) txn.Answer {
	meta.CheckVersion(c.Version)
	before := t.M.State.Version
	t.M.State.Version = max(before, c.Version)
	if before < meta.VersionExactCounts && t.Since(meta.VersionExactCounts) {
		recount(t)
	}
	if before < t.M.State.Version {
		t.M.Hooks.Upgraded(t, before)
	}
	return txn.Answer{}
}

// HashState makes every replica hash its state at this index; Apply does it when the entry is committed.
func HashState(*txn.Tx, *fsmpb.HashState) txn.Answer { return txn.Answer{} }

// Repair recomputes job counters that are known to be wrong. Up to version 4 a schedule could end a
// job twice. It reads every job, and must not be called while a job changes its state.
func Repair(t *txn.Tx) {
	t.NeedsRepair = false
	recount(t)
	t.M.Hooks.Recount(t)
	t.NoteIncident(txn.ActionRecounted, "job counters", "", nil)
}

// CountersWrapped reports whether a queue's count of unfinished jobs, or of their bytes, has gone
// below zero.
func CountersWrapped(t *txn.Tx) bool {
	return slices.ContainsFunc(t.M.Names.Queues[1:], func(q *dispatch.Queue) bool {
		return int64(q.Live.Jobs) < 0 || int64(q.Live.Bytes) < 0
	})
}

// recount counts the jobs of all queues, and the unfinished steps of all tasks, anew. At version 1 a job that ended as it began, such as a
// map over an empty list alone, was counted twice, and counts below zero say that a queue is full. It reads every job once, a second for
// some hundred thousand, when the cluster leaves that version.
func recount(t *txn.Tx) {
	t.M.Names.ResetUsage()
	count := func(j *job.Job) {
		if j.Purged {
			return
		}
		if j.Plan == nil {
			j.Plan = t.M.PlanOf(t, j.Graph, j.Namespace)
		}
		t.TallyIn(j)
		if !j.State.Ended() {
			t.CountKinds(j, 1)
		}
	}
	// Order-independent: only adds to counters. Cached jobs may have changed since they were
	// written.
	for _, j := range t.M.Jobs {
		count(j)
	}
	t.Ascend([]byte{record.TagJob}, []byte{record.TagJob + 1}, 0, func(k, b []byte) {
		t.M.Progress.Advance()
		if id := record.ParseJobKey(k); t.M.Jobs[id] == nil {
			count(job.DecodeJob(id, b))
		}
	})
}
