package fsm

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/stream"
)

// StreamQuery selects events of a job's output streams.
type StreamQuery = stream.Query

// ReadStream returns a page of a job's output streams, ErrNotFound, or a *Refusal of the cursor.
func (v *View) ReadStream(id JobID, q StreamQuery) (stream.Page, error) {
	return stream.Read(v.Disk, id, q)
}

// ValidateStreamBatches rejects what AppendStream would reject in any state.
func ValidateStreamBatches(batches []*fsmpb.StreamBatch) *Refusal { return stream.Validate(batches) }

// AppendCount is how many of an attempt's appends were acknowledged to its worker.
type AppendCount struct {
	Task  TaskRef
	Fence Fence
	Count uint64
}

// LostAppends is View.LostAppends for the state as last applied. It commits nothing, because each
// poll of a worker whose tasks append to streams comes here.
func (m *Machine) LostAppends(session uint64, counts []AppendCount) (lost bool, err error) {
	err = m.ReadApplied(func(r job.Reader) {
		stored := make(map[Fence]uint64) // so that the session's leases limit the lookups
		for _, c := range counts {
			if l := m.LeaseAt(session, c.Fence, c.Task); l == nil || l.Revoked {
				continue
			}
			if _, ok := stored[c.Fence]; !ok {
				stored[c.Fence] = stream.StoredAppends(r, c.Task, c.Fence)
			}
			lost = lost || stored[c.Fence] < c.Count
		}
	})
	return lost, err
}
