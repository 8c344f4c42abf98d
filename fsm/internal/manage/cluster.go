package manage

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// InitCluster sets the cluster's ID. The first leader proposes it before any other work, so that a
// node can never join another cluster or replay another cluster's log.
//
// Refusals: INVALID, CONFLICT (the cluster has another ID).
func InitCluster(t *txn.Tx, c *fsmpb.InitCluster) txn.Answer {
	if len(c.Id) != 16 {
		return txn.Reject(refusal.CodeInvalid, "a cluster id has 16 bytes")
	}
	id := [16]byte(c.Id)
	if t.Env.State.Cluster != [16]byte{} && t.Env.State.Cluster != id {
		return txn.Reject(refusal.CodeConflict, "the cluster has the id %x already", t.Env.State.Cluster)
	}
	t.Env.State.Cluster = id
	return txn.Answer{}
}

// ResumeCluster ends the pause of a restored cluster; see meta.Restore. Repeating it changes nothing.
func ResumeCluster(t *txn.Tx, _ *fsmpb.ResumeCluster) txn.Answer {
	restore := &t.Env.State.Restore
	if restore.Phase != meta.RestorePaused {
		return txn.Answer{}
	}
	restore.Phase = meta.RestoreResumed
	// The clock has run on while no worker was admitted. That must not count as their silence.
	for _, s := range t.Env.SessionsAfter(0) {
		if s.SilentSinceMS != 0 {
			t.Env.SetConnected(s, false, t.Now)
		}
	}
	return txn.Answer{}
}

// FinishUpgrade raises the cluster's version. A version at or below the current one changes
// nothing. A binary that does not know the version stops, because it would apply later entries
// differently from the other replicas.
func FinishUpgrade(t *txn.Tx, c *fsmpb.FinishUpgrade) txn.Answer {
	meta.CheckVersion(c.Version)
	before := t.Env.State.Version
	t.Env.State.Version = max(before, c.Version)
	if before < meta.VersionExactCounts && t.Since(meta.VersionExactCounts) {
		recount(t)
	}
	if before < meta.VersionLimitPrefetch && t.Since(meta.VersionLimitPrefetch) {
		for _, q := range t.Env.Names.Queues[1:] {
			t.Env.Look(q) // its limits may allow prefetch now
		}
	}
	if before < meta.VersionDefaultOrder && t.Since(meta.VersionDefaultOrder) {
		serveStartedFirst(t)
	}
	if before < t.Env.State.Version {
		t.Env.Hooks.Upgraded(t, before)
	}
	return txn.Answer{}
}

// serveStartedFirst gives every queue the default order. A record does not show whether an operator
// has chosen the old one. The number of queues is limited, so one entry can write them all.
func serveStartedFirst(t *txn.Tx) {
	for _, q := range t.Env.Names.Queues[1:] {
		if !q.StartedFirst {
			t.Spend(txn.KeyCost)
			q.SetOrder(true)
			t.TouchQueue(q)
		}
	}
}

// HashState asks every replica to hash its state at this index. The command itself does nothing:
// kernel.Machine.Apply computes the hash after it has committed the entry.
func HashState(*txn.Tx, *fsmpb.HashState) txn.Answer { return txn.Answer{} }

// Repair recomputes the job counters after they were found to be wrong, which can happen because a
// schedule could end a job twice below VersionEndOnce. It reads every job, and must not be called
// in the middle of a job's state change.
func Repair(t *txn.Tx) {
	t.NeedsRepair = false
	recount(t)
	t.Env.Hooks.Recount(t)
	t.NoteIncident(txn.ActionRecounted, "job counters", "", nil)
}

// CountersWrapped reports whether a queue's count of unfinished jobs, or of their bytes, has gone
// below zero.
func CountersWrapped(t *txn.Tx) bool {
	return slices.ContainsFunc(t.Env.Names.Queues[1:], func(q *dispatch.Queue) bool {
		return int64(q.Live.Jobs) < 0 || int64(q.Live.Bytes) < 0
	})
}

// recount recomputes each queue's usage and each task kind's number of unfinished steps. It reads
// every job, which takes about a second for a few hundred thousand.
//
// It runs on the upgrade to VersionExactCounts. Below that version, a job that ended as soon as it
// started, such as a single map over an empty list, was counted as ended twice. A counter then
// wrapped below zero and made its queue look full.
func recount(t *txn.Tx) {
	t.Env.Names.ResetUsage()
	count := func(j *job.Job) {
		if j.Purged {
			return
		}
		if j.Plan == nil {
			j.Plan = t.Env.PlanOf(t, j.Graph, j.Namespace)
		}
		t.AddUsage(j)
		if !j.State.Ended() {
			t.CountKinds(j, 1)
		}
	}
	// Order-independent: only adds to counters. Cached jobs may have changed since they were
	// written.
	for _, j := range t.Env.Jobs {
		count(j)
	}
	t.Ascend([]byte{record.TagJob}, []byte{record.TagJob + 1}, 0, func(k, b []byte) {
		t.Env.Progress.Advance()
		if id := record.ParseJobKey(k); t.Env.Jobs[id] == nil {
			count(job.DecodeJob(id, b))
		}
	})
}
