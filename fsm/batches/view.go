package batches

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/unique"
)

// UniqueView is a job's key as it stands.
type UniqueView struct {
	Unique   *fsmpb.Unique
	Holds    bool         // the key is the job's now
	WaitsFor record.JobID // KEEP_LATEST: the job that has to end first
}

// BatchView is a batch as users see it.
type BatchView struct {
	ID                                       record.BatchID
	Namespace, Name                          string
	State                                    record.BatchState
	Total, Live, Succeeded, Failed, Canceled uint64
	CreatedMS                                int64
	ExpiresMS                                int64 // 0 = never
	FinishedMS                               int64 // 0 while a job lives or may come
	CancelReason                             string
	SuccessJob, CompleteJob, DeathJob        record.JobID // the callbacks that were made
	CallbackError                            string       // why one could not be made yet
}

// BatchJobView is a job of a batch.
type BatchJobView struct {
	ID    record.JobID
	State record.JobState // RUNNING until it has ended; known also after the job was purged
}

func (v View) Unique(j *kernel.Job, workflow string) *UniqueView {
	u := j.Opts.Unique
	if u == nil {
		return nil
	}
	view := &UniqueView{Unique: u}
	if b := v.Disk.Get(unique.KeyUnique(unique.UniqueHash(j.Namespace, workflow, u))); b != nil {
		k := unique.DecodeUniqueKey(b)
		view.Holds = k.Holder == j.ID
		if k.Next == j.ID {
			view.WaitsFor = k.Holder
		}
	}
	return view
}

// Batch returns a batch, or ErrNotFound.
func (v View) Batch(id record.BatchID) (view *BatchView, err error) {
	defer record.Catch(&err)
	raw := v.Disk.Get(keyBatch(id))
	if raw == nil {
		return nil, kernel.ErrNotFound
	}
	b := decodeBatch(id, raw)
	if b.gone {
		return nil, kernel.ErrNotFound
	}
	return v.batch(b), nil
}

func (v View) batch(b *batch) *BatchView {
	return &BatchView{
		ID: b.id, Namespace: b.namespace, Name: b.name, State: b.state, Total: b.total, Live: b.live,
		Succeeded: b.succeeded, Failed: b.failed, Canceled: b.canceled, CreatedMS: v.State.Shown(b.createdMS), ExpiresMS: v.State.Shown(b.expiresMS),
		FinishedMS: v.State.Shown(b.finishedMS), CancelReason: b.reason,
		SuccessJob: b.made[onSuccess], CompleteJob: b.made[onComplete], DeathJob: b.made[onDeath], CallbackError: b.error,
	}
}

// Batches lists the batches of a namespace, the youngest ids first, from after the given id on (zero: from the
// start), at most limit of them, in one state (0: in all). next is where the following page begins; zero when
// this is the last one.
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
		if b.gone || b.namespace != namespace || state != 0 && state != b.state {
			continue
		}
		if len(all) == limit {
			return all, all[limit-1].ID, nil
		}
		all = append(all, v.batch(b))
	}
	return all, record.BatchID{}, nil
}

// BatchJobs lists the jobs of a batch by their ids, the oldest first, as Batches lists batches.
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
