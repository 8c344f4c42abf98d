package batches

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/unique"
)

// UniqueView is the current state of a job's unique key.
type UniqueView struct {
	Unique   *fsmpb.Unique
	Holds    bool         // the job holds the key
	WaitsFor record.JobID // the holder, if the job waits for the key
	Waiting  uint64       // jobs in the key's queue
	Ahead    uint64       // at most this many of them come before the job
}

// BatchView is a batch as users see it.
type BatchView struct {
	ID                                       record.BatchID
	Namespace, Name                          string
	State                                    record.BatchState
	Total, Live, Succeeded, Failed, Canceled uint64
	CreatedMS                                int64
	ExpiresMS                                int64 // 0 = never
	FinishedMS                               int64 // 0 until the batch has ended
	CancelReason                             string
	SuccessJob, CompleteJob, DeathJob        record.JobID // the callback jobs that were submitted
	CallbackError                            string       // why a callback could not be submitted yet
}

// BatchJobView is a job of a batch.
type BatchJobView struct {
	ID    record.JobID
	State record.JobState // RUNNING until the job ends; remains known after it is purged
}

// Unique returns the state of a job's unique key, or nil if the job has none.
func (v View) Unique(j *job.Job, workflow string) *UniqueView {
	u := j.Opts.Unique
	if u == nil {
		return nil
	}
	line, waits := unique.LineOf(v.Disk, j, workflow)
	view := &UniqueView{Unique: u, Holds: line.Holder == j.ID && !waits, Waiting: line.Waiting, Ahead: line.Ahead}
	if waits {
		view.WaitsFor = line.Holder
	}
	return view
}

// Batch returns a batch, or ErrNotFound.
func (v View) Batch(id record.BatchID) (view *BatchView, err error) {
	defer record.Catch(&err)
	raw := v.Disk.Get(keyBatch(id))
	if raw == nil {
		return nil, job.ErrNotFound
	}
	b := decodeBatch(id, raw)
	if b.deleting {
		return nil, job.ErrNotFound
	}
	return v.batch(b), nil
}

func (v View) batch(b *batch) *BatchView {
	return &BatchView{
		ID: b.id, Namespace: b.namespace, Name: b.name, State: b.state, Total: b.total, Live: b.live,
		Succeeded: b.succeeded, Failed: b.failed, Canceled: b.canceled, CreatedMS: v.State.Shown(b.createdMS),
		ExpiresMS:  v.State.Shown(b.expiresMS),
		FinishedMS: v.State.Shown(b.finishedMS), CancelReason: b.reason,
		SuccessJob: b.callbackJobs[onSuccess], CompleteJob: b.callbackJobs[onComplete],
		DeathJob: b.callbackJobs[onDeath], CallbackError: b.error,
	}
}

// Batches returns up to limit batches of a namespace in a state (0 for any), newest ID first,
// starting after the given ID (zero for the first page). Pass the returned ID to get the following
// page; it is zero on the last one.
func (v View) Batches(namespace string, state record.BatchState, after record.BatchID, limit int) (all []*BatchView, next record.BatchID, err error) {
	defer record.Catch(&err)
	it := v.Disk.Iter([]byte{record.TagBatch}, []byte{record.TagBatch + 1})
	defer func() { record.Must(it.Close()) }()
	ok := it.Last()
	if !after.IsZero() {
		ok = it.SeekLT(keyBatch(after))
	}
	for ; ok; ok = it.Prev() {
		b := decodeBatch(record.BatchID(it.Key()[1:]), bytes.Clone(it.Value()))
		if b.deleting || b.namespace != namespace || (state != 0 && state != b.state) {
			continue
		}
		if len(all) == limit {
			return all, all[limit-1].ID, nil
		}
		all = append(all, v.batch(b))
	}
	return all, record.BatchID{}, nil
}

// BatchJobs returns the jobs of a batch, oldest ID first. Filtering and paging work as in Batches.
func (v View) BatchJobs(id record.BatchID, state record.JobState, after record.JobID, limit int) (all []BatchJobView, next record.JobID, err error) {
	defer record.Catch(&err)
	low := keyMembers(id)
	if !after.IsZero() {
		low = append(keyMember(id, after), 0)
	}
	v.Disk.Scan(low, record.PrefixEnd(keyMembers(id)), func(k, raw []byte) bool {
		m := BatchJobView{ID: parseMember(k), State: decodeMember(raw)}
		if state != 0 && state != m.State {
			return true
		}
		if len(all) == limit {
			next = all[limit-1].ID
			return false
		}
		all = append(all, m)
		return true
	})
	return all, next, nil
}

// Callbacks returns the graphs of a batch's callbacks.
func (v View) Callbacks(id record.BatchID) (graphs [][]byte) {
	if raw := v.Disk.Get(keyBatchCallbacks(id)); raw != nil {
		for _, cb := range decodeCallbacks(raw) {
			if cb != nil {
				graphs = append(graphs, cb.Graph)
			}
		}
	}
	return graphs
}
