package namespaces

import (
	"bytes"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/batches"
	"github.com/fanfold/fanfold/fsm/internal/catalog"
	"github.com/fanfold/fanfold/fsm/internal/deadletter"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/queues"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/unique"
	"github.com/fanfold/fanfold/fsm/internal/webhooks"
	"github.com/fanfold/fanfold/fsm/internal/worker"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

const (
	// deletesPerEntry limits how many schedules, webhooks or batches one entry deletes.
	// scansPerEntry limits how many jobs or keys, of any namespace, it scans.
	deletesPerEntry = 100
	scansPerEntry   = 1000
	// pageJobs is how many jobs are read at a time. It is small because jobs can be large.
	pageJobs = 50
)

// stage is the phase of a namespace's deletion. The numbers are stored: never change or reuse one.
type stage uint8

const (
	stageProducers stage = 1 // whatever creates jobs: schedules, webhooks and redrives
	stageJobs      stage = 2
	stageBatches   stage = 3
	// These stages run once nothing else is left, and delete the records that outlive their jobs.
	stageUserKeys   stage = 4
	stageUniqueKeys stage = 5
	stageSignals    stage = 6
	stageSignalKeys stage = 7
	stageRequests   stage = 8 // from VersionRequests on
)

// deletion is the progress of deleting a namespace. The stages for producers, jobs and batches
// repeat until a whole round finds nothing, because work that was in flight may have added more.
type deletion struct {
	stage   stage // 0 if the namespace is not being deleted
	dueMS   int64
	cursor  [16]byte // the last job, batch or key that was scanned
	removed uint64   // number of jobs deleted so far
	found   bool     // the current round has found something to delete
}

func (n *namespace) beingDeleted() *refusal.Refusal {
	return refusal.New(refusal.CodeConflict,
		"namespace %s is being deleted: use another one, or wait until `fanfold namespace list` does not show it any more",
		n.name)
}

// DeleteNamespace deletes everything in a namespace: jobs and their
// results, schedules, webhooks, batches, limits and queue settings. The namespace rejects new work
// at once, and the deletion continues over the following entries. Workers stay connected but get no
// tasks. Repeating the command during the deletion returns Existing.
//
// Refusals: INVALID.
func DeleteNamespace(t *txn.Tx, c *fsmpb.DeleteNamespace) txn.Answer {
	switch {
	case !t.Since(meta.VersionNamespaces):
		return txn.Reject(refusal.CodeInvalid,
			"deleting a namespace needs cluster version %d: run `fanfold cluster upgrade finish`",
			meta.VersionNamespaces)
	case !refusal.ValidName(c.Name):
		return txn.Reject(refusal.CodeInvalid, "a namespace name must be 1 to 255 bytes, without control characters")
	}
	n := allNamespaces(t)[c.Name]
	if n == nil {
		n = addNamespace(t, c.Name)
	}
	if n.stage != 0 {
		if t.Since(meta.VersionNamespaceIDs) { // an internal error may have disabled its timer
			resume(t, n)
		}
		return txn.Answer{Existing: true}
	}
	n.deletion = deletion{stage: stageProducers}
	if s := t.Env.FindSpace(n.name); s != nil && t.Since(meta.VersionQueueRules) {
		for _, id := range s.Queues { // no more tasks start; finishDeletion resumes the queues
			queues.PauseQueue(t, &fsmpb.PauseQueue{Namespace: n.name, Queue: t.Env.QueueByID(id).Name})
		}
	}
	continueLater(t, n)
	return txn.Answer{}
}

// continueLater stores a namespace and sets the timer that continues its deletion in the next
// entry.
func continueLater(t *txn.Tx, n *namespace) {
	n.dueMS = t.Now + 1
	t.SetTimer(n.dueMS, record.TimerDeleteNamespace, n.timer())
	t.Set(keyNamespace(n.name), n.encode())
}

func (n *namespace) timer() record.TaskRef { return record.TaskRef{Shard: n.id} }

// FireNamespace continues the deletion of each namespace with the given ID.
func FireNamespace(t *txn.Tx, id uint64) {
	all := namespacesWhere(t, func(n *namespace) bool { return n.id == id })
	if len(all) == 1 && !t.Since(meta.VersionNamespaceIDs) {
		deleteSome(t, all[0])
		return
	}
	// Several namespaces may share the ID. Earlier releases picked one of them at random, so there
	// is no old behavior to preserve with a version gate.
	begun := false
	for _, n := range all {
		switch {
		case n.stage == 0 || n.dueMS > t.Now:
		case begun && t.Spent():
			continueLater(t, n)
		default:
			deleteSome(t, n)
			begun = true
		}
	}
}

// ResumeDeletions restarts the deletions that have lost their timer to another namespace with the
// same ID.
func ResumeDeletions(t *txn.Tx) {
	for _, n := range namespacesWhere(t, func(n *namespace) bool { return n.stage != 0 }) {
		resume(t, n)
	}
}

func resume(t *txn.Tx, n *namespace) {
	if t.Get(record.KeyTimer(n.dueMS, record.TimerDeleteNamespace, n.timer())) == nil {
		continueLater(t, n)
	}
}

// namespacesWhere returns the namespaces that match, sorted by name.
func namespacesWhere(t *txn.Tx, match func(*namespace) bool) (all []*namespace) {
	for _, n := range allNamespaces(t) { // Order-independent: sorted below.
		if match(n) {
			all = append(all, n)
		}
	}
	slices.SortFunc(all, func(a, b *namespace) int { return strings.Compare(a.name, b.name) })
	return all
}

// Describe returns the name of a deletion timer's namespace, for the report of an internal error.
func Describe(t *txn.Tx, id uint64) string {
	if all := namespacesWhere(t, func(n *namespace) bool { return n.id == id && n.stage != 0 }); len(all) > 0 {
		return "namespace " + all[0].name
	}
	return "a deleted namespace"
}

// deleteSome does one entry's share of a deletion, and schedules the rest.
func deleteSome(t *txn.Tx, n *namespace) {
	switch n.stage {
	case stageProducers:
		deadletter.RemoveRedrives(t, n.name)
		deleted := schedules.RemoveSome(t, n.name, deletesPerEntry)
		if deleted < deletesPerEntry {
			deleted += webhooks.RemoveSome(t, n.name, deletesPerEntry-deleted)
		}
		deleted += catalog.RemoveSome(t, n.name, deletesPerEntry-deleted)
		n.found = n.found || deleted > 0
		if deleted < deletesPerEntry {
			n.stage, n.cursor = stageJobs, [16]byte{}
		}
	case stageJobs:
		if removeJobs(t, n) {
			n.stage, n.cursor = stageBatches, [16]byte{}
		}
	case stageBatches:
		next, found := batches.RemoveSome(t, n.name, n.cursor, deletesPerEntry)
		n.cursor, n.found = next, n.found || found > 0
		switch {
		case !next.IsZero():
		case n.found:
			n.deletion = deletion{stage: stageProducers, removed: n.removed}
		case t.Since(meta.VersionQueueRules):
			n.stage = stageUserKeys
		default:
			finishDeletion(t, n)
			return
		}
	}
	if n.stage == stageUserKeys && removeKeys(t, n, record.TagUserKey, submit.DropKeyIn) {
		n.stage = stageUniqueKeys
	}
	if n.stage == stageUniqueKeys && removeKeys(t, n, record.TagUnique, unique.DropKeyIn) {
		n.stage = stageSignals
	}
	if n.stage == stageSignals && removeKeys(t, n, record.TagSubject, signals.DropSubjectIn) {
		n.stage = stageSignalKeys
	}
	if n.stage == stageSignalKeys && removeKeys(t, n, record.TagSignalKey, signals.DropKeyIn) {
		if !t.Since(meta.VersionRequests) {
			finishDeletion(t, n)
			return
		}
		n.stage = stageRequests
	}
	if n.stage == stageRequests && removeKeys(t, n, record.TagRequest, signals.DropRequestIn) {
		finishDeletion(t, n)
		return
	}
	continueLater(t, n)
}

// removeJobs cancels and purges the next jobs of a namespace, and reports whether it has reached
// the end.
func removeJobs(t *txn.Tx, n *namespace) (done bool) {
	for scanned := 0; scanned < scansPerEntry; scanned += pageJobs {
		if jobCount(t, n.name) == 0 {
			return true
		}
		page := queues.JobsAfter(t, n.cursor, pageJobs)
		for _, j := range page {
			if t.Spent() {
				return false
			}
			n.cursor = j.ID
			t.Spend(txn.KeyCost)
			if j.Namespace != n.name {
				continue
			}
			j = t.Job(j.ID)
			if j == nil {
				continue // purged together with an earlier job of the page
			}
			if !j.State.Ended() {
				j.Reason = "its namespace is deleted"
				workflow.CancelUnfinished(t, j, "JOB_CANCELED")
				workflow.End(t, j, record.JobCanceled)
			}
			dropKeysOf(t, j)
			t.ClearTimer(j.PurgeMS, record.TimerPurgeJob, record.TaskRef{Job: j.ID})
			manage.Purge(t, j)
			n.removed++
			n.found = true
		}
		if len(page) < pageJobs {
			return true
		}
	}
	return false
}

// jobCount returns the number of jobs in a namespace, including those that have ended.
func jobCount(t *txn.Tx, name string) (all uint64) {
	s := t.Env.FindSpace(name)
	if s == nil {
		return 0
	}
	all = s.Total.Jobs
	for _, id := range s.Queues {
		for _, n := range t.Env.QueueByID(id).Ended {
			all += n.Jobs
		}
	}
	return all
}

// finishDeletion removes a namespace's limits and queue settings, and then its record.
func finishDeletion(t *txn.Tx, n *namespace) {
	queues.DropLimits(t, n.name)
	if t.Since(meta.VersionQueueRules) {
		t.Env.DropPauses(n.name)
	}
	worker.ForgetDefaults(t, n.name)
	if s := t.Env.FindSpace(n.name); s != nil {
		for _, id := range s.Queues {
			queues.Reset(t, t.Env.QueueByID(id))
		}
	}
	deleteRecord(t, n)
}

// removeKeys calls drop for the next page of records under a tag, and reports whether that page was
// the last. These records are keyed by hash, so it has to visit those of all namespaces. An index
// by namespace would add a write to every submission with a key.
func removeKeys(
	t *txn.Tx, n *namespace, tag byte, drop func(t *txn.Tx, namespace string, h record.KeyHash, stored []byte),
) (done bool) {
	var hashes []record.KeyHash
	var records [][]byte
	low := append(append([]byte{tag}, n.cursor[:]...), 0)
	t.Ascend(low, []byte{tag + 1}, scansPerEntry, func(k, v []byte) {
		hashes, records = append(hashes, record.KeyHash(k[1:])), append(records, bytes.Clone(v))
	})
	for i, h := range hashes {
		if i > 0 && t.Spent() {
			return false
		}
		t.Spend(txn.KeyCost)
		drop(t, n.name, h, records[i])
		n.cursor = h
	}
	done = len(hashes) < scansPerEntry
	if done {
		n.cursor = [16]byte{}
	}
	return done
}

// dropKeysOf deletes a job's idempotency key and unique key. removeKeys would miss them if an
// earlier release stored them, because those records do not contain their namespace.
func dropKeysOf(t *txn.Tx, j *job.Job) {
	if !t.Since(meta.VersionQueueRules) {
		return
	}
	if j.Key != "" {
		submit.DropKeyOf(t, j)
	}
	if j.Opts.Unique != nil {
		unique.DropKeyOf(t, j)
	}
}
