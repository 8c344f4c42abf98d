package signals

import (
	"bytes"
	"strings"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// A request is a signal whose sender waits for a reply. It travels like any other signal, and has a
// record of its own for the outcome. That record is outside the job's data, because an entity's
// next job may be the one that answers, and the caller may ask after the job is purged.
//
// No caller waits for a job that cannot answer. A pending request is always listed in one place,
// whose end gives it an outcome:
//
//   - With the queue of an inbox (keyQueuedRequest). If the job ends and no next job inherits the
//     queue, the request is dropped. Keeping it for a retry, like a plain signal, would apply it
//     after its caller was told of the failure and has sent it again.
//   - In the buffer of a subject. It is dropped when it expires.
//   - With the run that consumed it (prefixUnanswered). It is unanswered when that run ends.

// outcomeKeptMS is how long the outcome of a request is stored: as long as an idempotency key.
const outcomeKeptMS = submit.KeyTTLMS

// sendRequest implements SendSignal for a request, whose own record recognizes a repetition.
// Precondition: check has accepted c.
func sendRequest(t *txn.Tx, c *fsmpb.SendSignal, l *bufferedSignal, from txn.Origin) txn.Answer {
	id, r := requestID(t, c)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	if q := loadRequest(t, id); q != nil && !replacesRejected(t, id, q) {
		return txn.Answer{Job: q.Job, Existing: true, Request: id}
	}
	saveRequest(t, id, &Request{Namespace: c.Namespace}) // first, because a step may consume it at once
	l.request = id
	a := route(t, c, "", l, from)
	if a.Refusal != nil {
		t.Del(keyRequest(id))
		return a
	}
	if q := loadRequest(t, id); q.Job.IsZero() && !a.Job.IsZero() {
		q.Job = a.Job
		saveRequest(t, id, q)
	}
	a.Request = id
	return a
}

// requestID derives a request's ID from its key and its address as given, so that a repetition is
// recognized even when the address leads to another job, or to none.
func requestID(t *txn.Tx, c *fsmpb.SendSignal) (id record.KeyHash, r *refusal.Refusal) {
	var to string
	switch {
	case c.Key == "":
		r = refusal.New(refusal.CodeInvalid, "a request needs a key")
	case c.Start != nil:
		to, _, r = checkStart(t, c)
	case c.Unique != "":
		to = "unique " + c.Workflow + " " + c.Unique
	case c.JobKey != "":
		to = "key " + c.JobKey
	case c.Subject != "":
		to = "subject " + c.Subject
	default:
		to = string(c.Job)
	}
	return record.KeyHashOf(c.Namespace, c.Name, to, "request", c.Key), r
}

// loadRequest returns the record of a request, or nil.
func loadRequest(t *txn.Tx, id record.KeyHash) *Request {
	b := t.Get(keyRequest(id))
	t.Spend(txn.KeyCost + len(b)/txn.ReadBytesPerCost)
	if b == nil {
		return nil
	}
	return decodeRequest(b)
}

// pendingRequest returns the record of a request that has no outcome yet, or nil. id is zero for a plain
// signal.
func pendingRequest(t *txn.Tx, id record.KeyHash) *Request {
	if id == (record.KeyHash{}) {
		return nil
	}
	if q := loadRequest(t, id); q != nil && q.State == RequestPending {
		return q
	}
	return nil
}

func saveRequest(t *txn.Tx, id record.KeyHash, q *Request) {
	b := q.encode()
	t.Set(keyRequest(id), b)
	t.Spend(txn.KeyCost + len(b)/txn.WriteBytesPerCost)
}

// conclude stores the outcome of a request and wakes its callers.
func conclude(t *txn.Tx, id record.KeyHash, q *Request, outcome RequestState) {
	if q.until != 0 {
		t.ClearTimer(q.until, record.TimerRequest, record.TaskRef{Job: record.JobID(id)})
	}
	q.State, q.place, q.until = outcome, 0, t.Now+outcomeKeptMS
	t.SetTimer(q.until, record.TimerRequest, record.TaskRef{Job: record.JobID(id)})
	saveRequest(t, id, q)
	t.Result.Concluded = append(t.Result.Concluded, record.JobID(id))
	if !q.waiter.Job.IsZero() {
		t.SetPromptTimer(record.TimerChildJobs, q.waiter)
	}
}

// FireRequest deletes the outcome of a request.
func FireRequest(t *txn.Tx, id record.KeyHash) {
	if t.Since(meta.VersionAccounts) {
		if q := loadRequest(t, id); q != nil {
			uncountReply(t, q)
		}
	}
	t.Del(keyRequest(id))
}

// DropRequestIn deletes the outcome of a request, if it belongs to the namespace. The argument
// stored is its record. Precondition: the namespace has no jobs and no buffered signals left.
func DropRequestIn(t *txn.Tx, namespace string, id record.KeyHash, stored []byte) {
	if q := decodeRequest(stored); q.Namespace == namespace && q.State != RequestPending {
		t.ClearTimer(q.until, record.TimerRequest, record.TaskRef{Job: record.JobID(id)})
		uncountReply(t, q)
		t.Del(keyRequest(id))
	}
}

// unanswered returns the list of the pending requests that a job's current run has consumed.
func unanswered(t *txn.Tx, job record.JobID) (list fifo) {
	t.Spend(txn.KeyCost)
	if b := t.Get(keyUnanswered(job)); b != nil {
		list = decodeUnanswered(b)
	}
	return list
}

func saveUnanswered(t *txn.Tx, job record.JobID, list fifo) {
	if list.count == 0 {
		t.Del(keyUnanswered(job))
		return
	}
	t.Set(keyUnanswered(job), encodeUnanswered(list))
}

// noteConsumed is called when a step of j gets a signal.
func noteConsumed(t *txn.Tx, j *job.Job, l *bufferedSignal) {
	q := pendingRequest(t, l.request)
	if q == nil {
		return
	}
	q.Job, q.consumed, q.place = j.ID, true, t.NextSeq()
	saveRequest(t, l.request, q)
	list := unanswered(t, j.ID)
	push(t, &list, prefixUnanswered(j.ID), q.place, l.request[:])
	saveUnanswered(t, j.ID, list)
}

// unlist removes a request from the list of its job's unanswered ones, if it is there.
func unlist(t *txn.Tx, q *Request) {
	if q.place == 0 {
		return
	}
	list := unanswered(t, q.Job)
	remove(t, &list, prefixUnanswered(q.Job), q.place)
	saveUnanswered(t, q.Job, list)
	q.place = 0
}

// noteReturned is called when a consumed signal goes back to its buffer. It returns the request's ID
// if its caller still waits, and otherwise zero.
func noteReturned(t *txn.Tx, j *job.Job, id record.KeyHash) record.KeyHash {
	q := pendingRequest(t, id)
	if q == nil || q.place == 0 || q.Job != j.ID { // a later request may have reused the key
		return record.KeyHash{}
	}
	unlist(t, q)
	saveRequest(t, id, q)
	return id
}

// Reply stores the replies that a task of j has reported. It ignores a reply to a request that has
// one, or that neither j nor an ancestor has consumed. The second is the case in a fork, which
// copies the request with the results of the original job.
//
// Precondition: job.CheckReplies has accepted them.
func Reply(t *txn.Tx, j *job.Job, replies []*fsmpb.Reply) {
	for _, r := range replies {
		id := record.KeyHash(r.Request)
		q := loadRequest(t, id)
		// A retry of the job can answer a request that the failure has left unanswered.
		answerable := q != nil && (q.place != 0 || q.State == RequestUnanswered)
		if !answerable || !descends(t, j, q.Job) {
			continue
		}
		unlist(t, q)
		q.Reason = ""
		if e := r.Rejection; e != nil {
			q.ErrorType, q.Reason, q.Value = strings.Clone(e.Type), strings.Clone(e.Message), []byte(e.Details)
			countReply(t, j, q)
			conclude(t, id, q, RequestRejected)
		} else {
			q.Value = bytes.Clone(r.Value)
			countReply(t, j, q)
			conclude(t, id, q, RequestReplied)
		}
	}
}

// descends reports whether j is the job with the given ID, or one of its descendants.
func descends(t *txn.Tx, j *job.Job, ancestor record.JobID) bool {
	for j != nil && j.ID != ancestor {
		j = workflow.ParentOf(t, j)
	}
	return j != nil
}

// endOfRun says how a job's run has ended, for the callers that it leaves without a reply.
func endOfRun(j *job.Job) string {
	if !j.State.Ended() {
		return "job " + j.ID.String() + " continued as new"
	}
	return "job " + j.ID.String() + " ended as " + j.State.String()
}

// abandonConsumed concludes the requests that a job's ended run has consumed and not answered.
func abandonConsumed(t *txn.Tx, j *job.Job) { abandonOldest(t, j, 0) }

// abandonOldest is abandonConsumed for all but the latest keep requests.
func abandonOldest(t *txn.Tx, j *job.Job, keep uint64) {
	if !t.Since(meta.VersionRequests) {
		return
	}
	list := unanswered(t, j.ID)
	if list.count <= keep {
		return
	}
	for list.count > keep {
		_, b := pop(t, &list, prefixUnanswered(j.ID))
		id := record.KeyHash(b)
		q := loadRequest(t, id)
		q.Reason = endOfRun(j) + " without replying"
		conclude(t, id, q, RequestUnanswered)
	}
	saveUnanswered(t, j.ID, list)
}

// dropBuffered removes the requests from the inbox of an ended job. Plain signals stay.
func dropBuffered(t *txn.Tx, j *job.Job) {
	if !t.Since(meta.VersionRequests) {
		return
	}
	in, changed := loadInbox(t, j), false
	for i := range in.queues {
		q := &in.queues[i]
		var seqs []uint64
		var ids []record.KeyHash
		t.Ascend(keyQueuedRequest(q.id, q.first), record.PrefixEnd(prefixQueuedRequests(q.id)), 0, func(k, v []byte) {
			seqs, ids = append(seqs, seqOf(k)), append(ids, record.KeyHash(v))
		})
		for n, seq := range seqs {
			t.Del(keyQueuedRequest(q.id, seq))
			remove(t, &q.fifo, q.prefix(), seq)
			drop(t, ids[n], j.ID, endOfRun(j))
			changed = true
		}
	}
	if changed {
		saveInbox(t, j, in)
	}
}

// drop concludes a request that leaves its buffer without a step to consume it. The buffer belongs
// to the job, which is zero for a subject.
func drop(t *txn.Tx, id record.KeyHash, job record.JobID, why string) {
	q := pendingRequest(t, id)
	switch {
	case q == nil:
	case q.consumed: // a lost race has returned it, after its handler may have run
		q.Reason = why + " before a reply"
		conclude(t, id, q, RequestUnanswered)
	default:
		q.Job, q.Reason = job, why+" before a step consumed the request"
		conclude(t, id, q, RequestDropped)
	}
}
