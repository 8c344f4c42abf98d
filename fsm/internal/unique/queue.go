package unique

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// With the conflict policy WAIT, a job whose key is held joins the key's queue. A queued job is in
// no lane and has no timer, so dispatch never sees it. Joining, leaving and passing the key on each
// touch a constant number of records, however long the queue is.
//
// A job that gets the key is started by a timer. Starting it directly would recurse through the
// whole queue in one log entry, if its jobs end as soon as they start.

// keyQueue is the header of a key's queue. Places are numbered from 1, and begin again when the
// queue is empty. A job that leaves early leaves a gap.
type keyQueue struct {
	first, last uint64 // Invariant: first is the place of the oldest job; both are 0 if count is
	count       uint64
}

// hasTurn is the place of a job that has left the queue with the key, and has not started yet.
const hasTurn = 0

func keyQueued(h record.KeyHash, place uint64) []byte {
	return record.BigEndian.AppendUint64(append(append(record.NewKey(record.TagKeyQueue), 'q'), h[:]...), place)
}

func keyPlace(id record.JobID) []byte {
	return append(append(record.NewKey(record.TagKeyQueue), 'j'), id[:]...)
}

// queues reports whether a key has the policy WAIT.
func queues(u *fsmpb.Unique) bool { return u.GetOnConflict() == fsmpb.Unique_WAIT }

// placeOf returns a job's place in the queue of its key. held is false unless the job is queued, or
// has its turn.
func placeOf(r reader, j *job.Job) (place uint64, held bool) {
	if !queues(j.Opts.Unique) {
		return 0, false
	}
	b := r.Get(keyPlace(j.ID))
	if b == nil {
		return 0, false
	}
	return record.DecodeCount("place in a key's queue", b), true
}

// acquireOrQueue gives a new or retried job its key, or else the last place in the key's queue.
func acquireOrQueue(t *txn.Tx, j *job.Job) {
	h := hashOf(j)
	k := readKey(t, h)
	switch {
	case k == nil:
		k = &uniqueKey{Holder: j.ID}
		startPeriod(t, h, k, j.Opts.Unique)
	case k.covers(j):
		return
	default:
		k.queue.last++
		k.queue.count++
		k.queue.first = max(k.queue.first, 1)
		t.Set(keyQueued(h, k.queue.last), j.ID[:])
		t.Set(keyPlace(j.ID), record.EncodeCount(k.queue.last))
		t.Spend(2 * txn.KeyCost)
	}
	setKey(t, h, k)
}

// covers reports whether a job may run under the key as it is held now: the job has kept it for
// its retried members, or compensates the holder.
func (k *uniqueKey) covers(j *job.Job) bool {
	return !k.draining && (k.Holder == j.ID || string(j.Opts.UndoOf) == string(k.Holder[:]))
}

// dequeue removes a place from a key's queue. The caller stores the key.
func dequeue(t *txn.Tx, h record.KeyHash, q *keyQueue, place uint64) {
	t.Del(keyQueued(h, place))
	t.Spend(2 * txn.KeyCost)
	q.count--
	switch {
	case q.count == 0:
		*q = keyQueue{}
	case place != q.first:
	case t.Get(keyQueued(h, place+1)) != nil:
		q.first++
	default:
		t.Ascend(keyQueued(h, place+1), keyQueued(h, q.last+1), 1, func(k, _ []byte) { q.first = record.BigEndian.Uint64(k[len(k)-8:]) })
	}
}

// leaveQueue is called when a job has ended. It removes the job from its key's queue.
func leaveQueue(t *txn.Tx, j *job.Job) {
	place, held := placeOf(t, j)
	if !held {
		return
	}
	t.Del(keyPlace(j.ID))
	if place != hasTurn {
		h := hashOf(j)
		k := readKey(t, h)
		dequeue(t, h, &k.queue, place)
		waiterLeft(t, h, k)
	}
}

// passToQueue gives a free key to the first job of its queue, which must not be empty.
func passToQueue(t *txn.Tx, h record.KeyHash, old *uniqueKey) {
	q := old.queue
	next := t.Job(record.JobID(t.MustGet(keyQueued(h, q.first))))
	dequeue(t, h, &q, q.first)
	k := &uniqueKey{Holder: next.ID, queue: q, cancellation: old.cancellation}
	startPeriod(t, h, k, next.Opts.Unique)
	setKey(t, h, k)
	t.Set(keyPlace(next.ID), record.EncodeCount(hasTurn))
	t.SetPromptTimer(record.TimerKeyTurn, record.TaskRef{Job: next.ID})
}

// FireTurn starts a job that has got its key, unless it has ended since.
func FireTurn(t *txn.Tx, id record.JobID) {
	j := t.Job(id)
	if j == nil {
		return
	}
	if place, held := placeOf(t, j); !held || place != hasTurn {
		return
	}
	t.Del(keyPlace(id))
	t.MarkChanged(j)
	workflow.SetRunTimeout(t, j) // the wait for the key does not count toward the job's timeout
	if !j.ByWall && (j.NotBefore == 0 || t.Get(record.KeyTimer(j.NotBefore, record.TimerStartJob, record.TaskRef{Job: id})) == nil) {
		workflow.Start(t, j) // otherwise its start timer does that
	}
}

// KeyQueue describes the jobs that wait for the same unique key as a given job. (The statistics of
// a task queue are a kernel.Line.)
type KeyQueue struct {
	Holder  record.JobID // zero if the key is free
	Waiting uint64       // jobs in the queue
	Ahead   uint64       // if the job is one of them: at most this many come before it
	// Cancellation is the bulk operation or batch for which the key may be kept, or zero.
	Cancellation record.JobID
}

// LineOf returns the queue of the key of a job, and reports whether the job waits for the key.
// Precondition: the job has a unique key.
func LineOf(r job.Reader, j *job.Job, workflow string) (l KeyQueue, waits bool) {
	h := UniqueHash(j.Namespace, workflow, j.Opts.Unique)
	k := readKey(r, h)
	if k == nil {
		return l, false
	}
	if j.Opts.Unique.Mode == fsmpb.Unique_DEBOUNCE && k.started && k.Holder == j.ID {
		if older := readKey(r, runningHash(h)); older != nil {
			return KeyQueue{Holder: older.Holder}, true
		}
	}
	l = KeyQueue{Holder: k.Holder, Waiting: k.queue.count}
	if k.draining {
		l.Cancellation = k.cancellation
	}
	if place, held := placeOf(r, j); held && place != hasTurn {
		l.Ahead = min(place-k.queue.first, k.queue.count-1)
		return l, true
	}
	return l, k.Next == j.ID
}

// EachLine calls f for each key that jobs wait for, with its holder, their number, and the first
// limit of them, until f returns false.
func EachLine(r job.Committed, limit int, f func(holder record.JobID, waiting uint64, first []record.JobID) bool) {
	for key, stored := range r.ScanTag(record.TagUnique) {
		k := DecodeUniqueKey(stored)
		if !k.awaited() {
			continue
		}
		var first []record.JobID
		if !k.Next.IsZero() {
			first = append(first, k.Next)
		}
		waiting := uint64(len(first)) + k.queue.count
		h := record.KeyHash(key[1:])
		r.Ascend(keyQueued(h, k.queue.first), keyQueued(h, k.queue.last+1), limit, func(_, id []byte) {
			first = append(first, record.JobID(id))
		})
		if !f(k.Holder, waiting, first) {
			return
		}
	}
}

// JoinedSince returns how many of the jobs that queue for the key of j were created at or after an
// elapsed time. It bisects the queue, and counts too few if older jobs have left gaps.
func JoinedSince(r job.Committed, j *job.Job, workflow string, sinceMS int64) uint64 {
	h := UniqueHash(j.Namespace, workflow, j.Opts.Unique)
	k := readKey(r, h)
	if k == nil {
		return 0
	}
	low := k.queue.first
	for high := k.queue.last + 1; low < high; {
		middle := low + (high-low)/2
		older := false
		r.Ascend(keyQueued(h, middle), keyQueued(h, high), 1, func(_, id []byte) {
			queued := job.ReadJob(r, record.JobID(id))
			older = queued == nil || queued.CreatedMS < sinceMS
		})
		if older {
			low = middle + 1
		} else {
			high = middle
		}
	}
	return k.queue.count - min(low-k.queue.first, k.queue.count)
}

// WaitingBehind returns how many jobs wait for the key under which a job's family runs.
func WaitingBehind(r job.Reader, j *job.Job, workflow string) (n uint64) {
	var h record.KeyHash
	if copy(h[:], j.Opts.TopKey); j.Opts.Unique != nil {
		h = UniqueHash(j.Namespace, workflow, j.Opts.Unique)
	}
	k := readKey(r, h)
	if k == nil {
		return 0
	}
	if !k.Next.IsZero() {
		n++
	}
	return n + k.queue.count
}
