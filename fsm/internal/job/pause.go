package job

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Pausing a job only keeps its tasks out of their lanes. Running attempts finish, tasks that come
// due become PENDING, and signals are received. A separate paused state for tasks would need
// transitions to and from every other state.

// PauseState is the record of a job that is paused, or is set to pause before some steps.
type PauseState struct {
	SinceMS          int64    // when the job was paused; 0: it is not paused
	Reason           string   // free text for users
	At               string   // the step before which the job paused, if it was set to
	Before           []uint32 // steps before which the job will pause, ascending
	DeferredChildren []uint32 // child job steps that start when the job resumes
	TimedOutWaits    []uint32 // waits that timed out during the pause, and are handled on resume
}

func (h *PauseState) Encode() []byte {
	e := record.NewEncoder(64 + len(h.Reason) + len(h.At))
	e.Int(h.SinceMS)
	e.Str(h.Reason)
	e.Str(h.At)
	for _, steps := range [][]uint32{h.Before, h.DeferredChildren, h.TimedOutWaits} {
		e.Uint(uint64(len(steps)))
		for _, i := range steps {
			e.Uint(uint64(i))
		}
	}
	return e
}

func decodePauseState(b []byte) *PauseState {
	d := record.NewDecoder("halt", b)
	h := &PauseState{SinceMS: d.Int(), Reason: d.Str(), At: d.Str()}
	for _, steps := range []*[]uint32{&h.Before, &h.DeferredChildren, &h.TimedOutWaits} {
		for n := d.Uint(); n > 0 && !d.Bad; n-- {
			*steps = append(*steps, d.U32())
		}
	}
	d.End()
	return h
}

// HaltOf returns the job's PauseState, or nil if it has none.
func (j *Job) HaltOf(r Reader) *PauseState {
	if !j.HasPauseRecord {
		return nil
	}
	return decodePauseState(slices.Clone(r.MustGet(record.KeyData(j.ID, record.PartHalt))))
}
