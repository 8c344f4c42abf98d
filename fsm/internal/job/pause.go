package job

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
)

// A paused job goes on in all but one thing: none of its tasks is in a lane. What runs ends, what comes due becomes PENDING, and a
// signal is taken. The naive way, a state of its own for each task that is held back, needs a way from and to every other state.

// PauseState is what a job has that is paused, or will be before a step.
type PauseState struct {
	SinceMS int64    // 0: it is not paused
	Reason  string   // for people
	At      string   // the step before which it was to stop, and has
	Before  []uint32 // steps before which it will be paused, ascending
	Begin   []uint32 // steps that are jobs, and begin when it goes on
	Late    []uint32 // steps whose time to wait is over, and that hear of it then
}

func (h *PauseState) Encode() []byte {
	e := record.NewEncoder(64 + len(h.Reason) + len(h.At))
	e.Int(h.SinceMS)
	e.Str(h.Reason)
	e.Str(h.At)
	for _, steps := range [][]uint32{h.Before, h.Begin, h.Late} {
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
	for _, steps := range []*[]uint32{&h.Before, &h.Begin, &h.Late} {
		for n := d.Uint(); n > 0 && !d.Bad; n-- {
			*steps = append(*steps, d.U32())
		}
	}
	d.End()
	return h
}

// HaltOf reads how a job is paused, or will be; nil: not at all.
func (j *Job) HaltOf(r Reader) *PauseState {
	if !j.HasPauseRecord {
		return nil
	}
	return decodePauseState(slices.Clone(r.MustGet(record.KeyData(j.ID, record.PartHalt))))
}
