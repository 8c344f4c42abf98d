package children

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/queues"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Many is the progress of a step that runs a child job for each item. Items are identified by their
// shard, which counts from 1. An item is written off if its child failed and the parent tolerates
// that.
//
// Invariant: while the step waits, Live is len(compensating) plus the number of items before Next
// that have no result and are not written off.
type Many struct {
	Total  uint64
	Next   uint64 // index of the first item that has not been visited since the last retry
	Live   uint64 // items that count toward the step's MaxParallel
	Over   bool   // the step no longer waits, and its running children are being canceled
	swept  uint64 // items that this cancellation has visited
	cursor []uint64

	// Since cluster version 5. Stored only if one of them is set.

	Dead         uint64   // items that are written off
	failedBy     uint64   // the item that failed the step
	deferred     []uint64 // live items whose child ended while the parent was paused
	compensating []uint64 // live items that are written off and still being compensated
}

// FirstCompensating returns the shard of the first written-off item that is still being compensated.
func (m *Many) FirstCompensating() (shard uint64, ok bool) {
	if len(m.compensating) == 0 {
		return 0, false
	}
	return m.compensating[0], true
}

func (m *Many) encode() []byte {
	e := record.NewEncoder(32)
	e.Uint(m.Total)
	e.Uint(m.Next)
	e.Uint(m.Live)
	e.Bool(m.Over)
	e.Uint(m.swept)
	e.Uints(m.cursor)
	if m.Dead > 0 || m.failedBy > 0 || len(m.deferred) > 0 {
		e.Uint(m.Dead)
		e.Uint(m.failedBy)
		e.Uints(m.deferred)
		e.Uints(m.compensating)
	}
	return e
}

type reader interface{ Get(key []byte) []byte }

// ManyOf reads the progress of a step. It returns nil if the step has not started.
func ManyOf(r reader, ref record.TaskRef) *Many {
	b := r.Get(keyMany(ref))
	if b == nil {
		return nil
	}
	d := record.NewDecoder("jobs of a step", bytes.Clone(b))
	m := &Many{Total: d.Uint(), Next: d.Uint(), Live: d.Uint(), Over: d.Bool(), swept: d.Uint(), cursor: d.Uints()}
	if len(d.Rest) > 0 {
		m.Dead = d.Uint()
		m.failedBy = d.Uint()
		m.deferred = d.Uints()
		m.compensating = d.Uints()
	}
	d.End()
	return m
}

func setMany(t *txn.Tx, ref record.TaskRef, m *Many) { t.Set(keyMany(ref), m.encode()) }

// keyMany is the key of a step's progress; ref may be any of its items.
func keyMany(ref record.TaskRef) []byte {
	return record.BigEndian.AppendUint32(record.KeyData(ref.Job, record.PartMany), ref.Step)
}

// item returns the reference of the item with index n. Shard 0 is the step itself.
func item(ref record.TaskRef, n uint64) record.TaskRef {
	ref.Shard = n + 1
	return ref
}

// recountPage is how many jobs one firing of the timer reads. It is small because jobs can be
// large.
const recountPage = 50

// StartRecount starts a scan of all jobs at the upgrade to version 5. Before that version, a
// cancellation followed by a retry could make Many.Live underflow, and nothing would ever wake such
// a step.
func StartRecount(t *txn.Tx) {
	if t.Env.ClusterUsage().Jobs > 0 {
		t.SetTimer(t.Now+1, record.TimerRecount, record.TaskRef{})
	}
}

// FireRecount recounts the live items of the waiting steps in the next page of jobs after an ID.
func FireRecount(t *txn.Tx, after record.JobID) {
	page := queues.JobsAfter(t, after, recountPage)
	for _, j := range page {
		t.SpendJob(j)
		if j.State.Ended() || j.Round == 0 {
			continue
		}
		j = t.Job(j.ID)
		for i := range j.Steps {
			ref := j.Ref(uint32(i))
			if !waits(j, ref.Step) {
				continue
			}
			// Skip a step with deferred items, which only a paused parent has: a restart would
			// retry their children.
			if m := ManyOf(t, ref); m != nil && len(m.deferred) == 0 {
				restart(t, ref, m.Total)
			}
		}
	}
	if len(page) == recountPage {
		t.TimerWork += recountWork
		t.SetTimer(t.Now, record.TimerRecount, record.TaskRef{Job: page[recountPage-1].ID})
	}
}

// recountWork is the amount of timer work that one page counts as. 20 pages fill an entry.
const recountWork = 2500
