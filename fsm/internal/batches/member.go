package batches

import (
	"encoding/json"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// batchJobsMax limits the number of jobs in a batch.
const batchJobsMax = 10_000_000

// MayJoin rejects a submission if the batch with ID raw does not accept it. It changes nothing.
func MayJoin(t *txn.Tx, c *fsmpb.SubmitJob, raw []byte) *refusal.Refusal {
	id, ok := record.JobIDOf(raw)
	if !ok {
		return refusal.New(refusal.CodeInvalid, "a batch id has 16 bytes that are not all zero (a ULID)")
	}
	b := readBatch(t, id)
	switch {
	case b == nil || b.namespace != c.Namespace:
		return unknownBatch(raw).Refusal
	case b.state.Ended() || b.ending != 0:
		return refusal.New(refusal.CodeConflict, "batch %s has ended or is being canceled: create a new one", id)
	case b.total >= batchJobsMax:
		return refusal.New(refusal.CodeTooLarge, t.StoredText(
			"batch %s has %d jobs, the maximum: create another batch",
			"batch %s has %d jobs: begin another"), id, b.total)
	}
	return nil
}

// joiningBatch returns the batch to which a job is being submitted. That batch must not finish until the
// job has joined it, although the new job may replace, and so cancel, its last unfinished member.
func joiningBatch(t *txn.Tx) *record.BatchID { return &currentSubmission(t).joining }

// submission is the in-memory state that lasts from the admission of a job until its creation.
type submission struct {
	joining   record.BatchID
	successor record.JobID     // the job that is being admitted
	inherited []record.BatchID // the batches of the jobs that it supersedes
}

func currentSubmission(t *txn.Tx) *submission {
	return t.Env.FeatureMemory(txn.MemoryBatches).(*submission)
}

// Joining keeps a batch from finishing while a job is being submitted to it. Nil clears the mark.
func Joining(t *txn.Tx, batch []byte) {
	b := joiningBatch(t)
	*b = record.BatchID{}
	copy(b[:], batch)
}

// Load initializes the in-memory state.
func Load(m *kernel.Machine) { m.SetFeatureMemory(txn.MemoryBatches, new(submission)) }

// JobCreated adds a new job to its batch. A job that reuses the ID of a purged member takes that
// member's place.
func JobCreated(t *txn.Tx, j *job.Job) {
	Joining(t, nil)
	b := readBatch(t, record.BatchID(j.Opts.Batch))
	addMember(t, b, j.ID)
	setBatch(t, b)
}

// addMember counts a job as unfinished.
func addMember(t *txn.Tx, b *batch, id record.JobID) {
	key := keyMember(b.id, id)
	switch old := t.Get(key); {
	case old == nil:
		b.total++
	case !decodeMember(old).Ended():
		return
	default:
		*b.counter(decodeMember(old))--
	}
	b.live++
	t.Set(key, encodeMember(record.JobRunning))
}

// JobEnded counts the end of a job in each of its batches. The member key ensures that it is
// counted only once.
func JobEnded(t *txn.Tx, j *job.Job) {
	for _, id := range batchesOf(j) {
		if b := readBatch(t, id); b != nil {
			memberEnded(t, b, j.ID, j.State)
		}
	}
}

func memberEnded(t *txn.Tx, b *batch, id record.JobID, state record.JobState) {
	key := keyMember(b.id, id)
	if raw := t.Get(key); raw == nil || decodeMember(raw).Ended() {
		return
	}
	t.Set(key, encodeMember(state))
	b.live--
	*b.counter(state)++
	if state == record.JobFailure && b.firstFailed.IsZero() {
		b.firstFailed = id
		b.markDue(onDeath)
	}
	advance(t, b)
}

// MayReopen rejects the retry of a job if one of its batches is being canceled.
func MayReopen(r reader, j *job.Job) *refusal.Refusal {
	for _, id := range batchesOf(j) {
		if b := readBatch(r, id); b != nil && b.ending != 0 && !b.state.Ended() {
			return refusal.New(refusal.CodeConflict, "batch %s of job %s is being canceled: try again when that is done", b.id, j.ID)
		}
	}
	return nil
}

// JobReopened counts a retried job as unfinished again, so a COMPLETE batch returns to CLOSED. A
// canceled or expired batch keeps its state.
func JobReopened(t *txn.Tx, j *job.Job) {
	for _, id := range batchesOf(j) {
		if b := readBatch(t, id); b != nil {
			memberReopened(t, b, j)
		}
	}
}

func memberReopened(t *txn.Tx, b *batch, j *job.Job) {
	key := keyMember(b.id, j.ID)
	raw := t.Get(key)
	if raw == nil || !decodeMember(raw).Ended() {
		return
	}
	*b.counter(decodeMember(raw))--
	b.live++
	t.Set(key, encodeMember(record.JobRunning))
	if b.state == record.BatchComplete {
		b.state, b.finishedMS = record.BatchClosed, 0
		if b.expiresMS <= t.Now && t.Since(meta.VersionQueueRules) {
			b.expiresMS = 0 // the batch had finished in time, so it must not expire now
		}
	}
	setBatch(t, b)
}

func encodeMember(s record.JobState) []byte {
	e := record.NewEncoder(2)
	e.Byte(byte(s))
	return e
}

func decodeMember(raw []byte) record.JobState {
	d := record.NewDecoder("batch member", raw)
	s := record.JobState(d.Byte())
	d.End()
	return s
}

// markDue marks a callback as due, if the batch has that callback and has not submitted it yet.
func (b *batch) markDue(callback int) {
	if b.hasCallbacks&(1<<callback) != 0 && b.callbackJobs[callback].IsZero() {
		b.dueCallbacks |= 1 << callback
	}
}

// advance finishes a closed batch that has no unfinished job, submits the callbacks that are due,
// and stores the batch.
func advance(t *txn.Tx, b *batch) {
	if b.state == record.BatchClosed && b.live == 0 && b.id != *joiningBatch(t) {
		b.finishedMS = t.Now
		b.markDue(onComplete)
		switch {
		case b.ending != 0:
			b.state = b.ending
		case b.succeeded == b.total:
			b.state = record.BatchSuccess
			b.markDue(onSuccess)
		default:
			b.state = record.BatchComplete
		}
	}
	for c := range numCallbacks {
		if b.dueCallbacks&(1<<c) != 0 {
			submitCallback(t, b, c)
		}
	}
	setBatch(t, b)
}

// submitCallback submits the job of a callback. That job has no batch and no unique key, so
// submitting it cannot end another job. If the submission is rejected, for example because its task
// is in use with other types, the callback stays due and is retried.
func submitCallback(t *txn.Tx, b *batch, callback int) {
	cb := decodeCallbacks(t.MustGet(keyBatchCallbacks(b.id)))[callback]
	id := job.DerivedID(t.Wall, "batch", string(b.id[:]), callbackNames[callback])
	if t.Since(meta.VersionStableIDs) {
		if stable, ok := submit.StableID(t, b.id, "batch "+callbackNames[callback]); ok {
			id = stable
		}
	}
	options, err := proto.MarshalOptions{Deterministic: true}.Marshal(&fsmpb.JobOptions{CallScope: cb.CallScope})
	record.Must(err)
	a := submit.SubmitJob(t, &fsmpb.SubmitJob{
		Job: id[:], Namespace: b.namespace, Graph: cb.Graph, RetainMs: cb.RetainMs, Options: options,
		Input: &fsmpb.Value{Inline: b.callbackInput(callback, cb.Data)},
	}, txn.FromCluster)
	if a.Refusal != nil {
		b.error = refusal.Truncate(a.Refusal.Message, 1024)
		return
	}
	b.dueCallbacks &^= 1 << callback
	b.callbackJobs[callback] = id
	b.error = ""
	t.Counters().BatchCallbacks++
}

// callbackInput returns the JSON input of a callback's job. It is the same on every replica,
// because encoding/json writes struct fields in declaration order.
func (b *batch) callbackInput(callback int, data []byte) []byte {
	var job string
	if callback == onDeath {
		job = b.firstFailed.String()
	}
	doc, err := portable.Marshal(struct {
		Event     string          `json:"event"`
		Batch     string          `json:"batch"`
		Name      string          `json:"name"`
		State     string          `json:"state"`
		Total     uint64          `json:"total"`
		Succeeded uint64          `json:"succeeded"`
		Failed    uint64          `json:"failed"`
		Canceled  uint64          `json:"canceled"`
		Job       string          `json:"job,omitempty"`
		Data      json.RawMessage `json:"data"`
	}{callbackNames[callback], b.id.String(), b.name, b.state.String(), b.total, b.succeeded, b.failed, b.canceled, job, data})
	record.Must(err)
	return doc
}
