package view

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/store"
)

// inputReader reads the inputs of the jobs that a filter examines.
//
// A lookup searches each level of the store, which would be most of the cost of a search. A scan
// visits neighboring jobs, so it keeps one iterator, and steps from one input to the next.
type inputReader struct {
	scanning    bool
	oldestFirst bool
	iterator    store.Iterator // nil until a scan needs it
	positioned  bool           // the iterator is at a key

	// Several conditions may ask for the same input.
	last   job.Value
	lastOf record.JobID
}

// read returns a job's input, which is valid until the next read or the end of the scan.
func (r *inputReader) read(disk job.Committed, j *job.Job) job.Value {
	if j.Input != nil || !r.scanning {
		return j.InputOf(disk, j.ID)
	}
	if r.lastOf == j.ID {
		return r.last
	}
	key := record.KeyInput(j.ID)
	r.last = job.DecodeValue(job.MustExist(r.find(disk, key), key))
	r.lastOf = j.ID
	return r.last
}

// maxInputSteps is about the number of steps that cost as much as a seek. Other records of the
// jobs lie between their inputs.
const maxInputSteps = 8

// find returns the value of a key, or nil.
func (r *inputReader) find(disk job.Committed, key []byte) []byte {
	if r.iterator == nil {
		r.iterator = disk.Store.Iter([]byte{record.TagData}, []byte{record.TagData + 1})
	}
	it := r.iterator
	step, before := it.Prev, 1
	if r.oldestFirst {
		step, before = it.Next, -1
	}
	for n := 0; r.positioned && n < maxInputSteps && bytes.Compare(it.Key(), key) == before; n++ {
		r.positioned = step()
	}
	switch {
	case r.positioned && bytes.Equal(it.Key(), key):
	case r.oldestFirst:
		r.positioned = it.SeekGE(key)
	default: // a change of direction would make the next step as expensive as a seek
		r.positioned = it.SeekLT(append(key, 0))
	}
	record.Must(it.Error())
	if !r.positioned || !bytes.Equal(it.Key(), key) {
		return nil
	}
	value, err := it.ValueAndErr()
	record.Must(err)
	return value
}

func (r *inputReader) beginScan(oldestFirst bool) {
	r.scanning = true
	r.oldestFirst = oldestFirst
}

func (r *inputReader) endScan() {
	iterator := r.iterator
	*r = inputReader{}
	if iterator != nil {
		record.Must(iterator.Close())
	}
}
