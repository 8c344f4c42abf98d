package job

import (
	"bytes"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// KeyAnswers returns the key of the operator's answers at a job's latest retry. The job's children read
// them when it resumes them.
func KeyAnswers(id record.JobID) []byte { return append(record.KeyData(id, record.PartOther), 'w') }

func EncodeAnswers(a *fsmpb.Answers) []byte {
	e := record.NewEncoder(64)
	e.Strs(a.NoEffect)
	e.Strs(a.SameKey)
	e.Strs(a.Repeat)
	return e
}

// ReadAnswers returns nil if the job has none.
func ReadAnswers(r Reader, id record.JobID) *fsmpb.Answers {
	b := r.Get(KeyAnswers(id))
	if b == nil {
		return nil
	}
	d := record.NewDecoder("answers", bytes.Clone(b))
	a := &fsmpb.Answers{NoEffect: d.Strs(), SameKey: d.Strs(), Repeat: d.Strs()}
	d.End()
	return a
}

// Carried is what a function takes across the cut of its journal, on an operator's word. Steps and calls
// are named by Journal.KeySuffix. It lasts until the function's run ends.
type Carried struct {
	// Keys has the steps whose idempotency keys are of another generation than the function's.
	Keys map[string]uint32
	// Calls has the calls that resume their old jobs, until the function makes them again.
	Calls map[string]record.JobID
	// Fresh counts the generations that were made for single steps.
	Fresh uint32
}

// MaxCarried limits Carried, because each lease of the function has its keys.
const MaxCarried = 1000

// NewGeneration returns one that no function reaches by retries.
func (c *Carried) NewGeneration() uint32 {
	const first = 1_000_000_000
	c.Fresh++
	return first + c.Fresh
}

func KeyCarried(step record.TaskRef) []byte {
	return append(KeyInputOverride(step.Job, step.Step), 'k')
}

func (c *Carried) Encode() []byte {
	e := record.NewEncoder(64)
	e.Uint(uint64(c.Fresh))
	e.Uint(uint64(len(c.Keys)))
	for _, name := range slices.Sorted(maps.Keys(c.Keys)) {
		e.Str(name)
		e.Uint(uint64(c.Keys[name]))
	}
	for _, name := range slices.Sorted(maps.Keys(c.Calls)) {
		child := c.Calls[name]
		e.Str(name)
		e.Raw(child[:])
	}
	return e
}

// ReadCarried returns what function i of a job carries, or nil. h is its journal's header.
func (j *Job) ReadCarried(r Reader, i uint32, h *Journal) *Carried {
	if j.Round == 0 && !h.KeysReused { // it was never cut, like nearly all
		return nil
	}
	b := r.Get(KeyCarried(j.Ref(i)))
	if b == nil {
		return nil
	}
	d := record.NewDecoder("carried keys", bytes.Clone(b))
	c := &Carried{Fresh: d.U32(), Keys: map[string]uint32{}, Calls: map[string]record.JobID{}}
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		name := d.Str()
		c.Keys[name] = d.U32()
	}
	for len(d.Rest) > 0 && !d.Bad {
		name := d.Str()
		var child record.JobID
		copy(child[:], d.Raw(len(child)))
		c.Calls[name] = child
	}
	d.End()
	return c
}

// StepKeys returns Keys. c may be nil.
func (c *Carried) StepKeys() map[string]uint32 {
	if c == nil {
		return nil
	}
	return c.Keys
}
