package kernel

import (
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// blockSteps is how many steps share one record. A job of up to 32 steps is one record, overwritten
// in place as it goes on; a larger graph rewrites only the block of the step that moved, so that a
// completion costs the same in a graph of 10 and of 10,000 steps.
const blockSteps = 32

// Job is a run of a workflow.
type Job struct {
	ID         record.JobID
	Namespace  string
	Graph      record.GraphHash
	State      record.JobState
	ByWall     bool // NotBefore is a wall time, and has not come (start_time.go)
	Failed     bool // FailedAt says which task ended the job
	Logged     bool // its tasks have written to its log
	halts      bool // it has a Halt
	shows      bool // it has Shown something
	alters     bool // it has another input than it was submitted with, or a task has one of its own
	once       bool // its steps with a crash limit of 1 are not prefetched; from VersionAnnounce
	CreatedMS  int64
	NotBefore  int64 // unix ms; 0 = at once. An elapsed time, unless ByWall
	FinishedMS int64
	RetainMS   int64
	PurgeMS    int64  // when it will be purged, once it has ended
	Key        string // the user's idempotency key
	Reason     string // of the cancel
	FailedAt   record.TaskRef
	Left       uint32 // steps that are not done
	Round      uint32 // how often RetryJob ran: part of the jitter's seed; what could begin then does not wait for its delay again

	Blobs uint32 // uploads that it owns
	Bytes uint64 // of its input and results

	limitMS int64 // when it is out of time, unix ms; 0 = never

	Raw  []byte            // opts as they were submitted; nil = none
	Opts *fsmpb.JobOptions // never nil

	Steps []Step
	carried

	// What follows is not stored.

	bound  uint32 // number of the version that it is bound to; 0: any worker runs its tasks
	Dirty  bool   // the header or the first block has to be written
	Listed bool   // in Tx.Jobs
	Begun  bool   // its unique key knows that it has started
	Purged bool
	Plan   *Plan           // derived from graph and namespace
	groups []*Group        // by step; nil until read
	far    map[uint32]bool // further blocks that have to be written
	seen   uint64          // the last entry whose result says that the job has changed
	known  *known
	links  jobLinks
}

// Step is a step of a job. For a map or fold step the task's state is the step's, and its group
// record holds the rest.
type Step struct {
	Task
	Waiting uint32 // dependencies that are not done
	stepHistory
}

func (j *Job) Ref(step uint32) record.TaskRef { return record.TaskRef{Job: j.ID, Step: step} }

// touch marks the record of a step for writing.
func (j *Job) touch(step uint32) {
	if step < blockSteps {
		j.Dirty = true
		return
	}
	if j.far == nil {
		j.far = make(map[uint32]bool)
	}
	j.far[step/blockSteps] = true
}

func (j *Job) encode() []byte {
	n := min(len(j.Steps), blockSteps)
	e := record.NewEncoder(80 + len(j.Key) + len(j.Reason) + len(j.Raw) + n*(taskBytes+2) + j.carried.size())
	e.Str(j.Namespace)
	e.Raw(j.Graph[:])
	e.Byte(byte(j.State))
	e.Int(j.CreatedMS)
	e.Int(j.NotBefore)
	e.Int(j.FinishedMS)
	e.Int(j.RetainMS)
	e.Int(j.PurgeMS)
	e.Str(j.Key)
	e.Str(j.Reason)
	e.Uint(uint64(j.Left))
	e.Bool(j.Failed)
	if j.Failed {
		e.Uint(uint64(j.FailedAt.Step))
		e.Uint(j.FailedAt.Shard)
	}
	e.Uint(uint64(j.Round))
	e.Uint(uint64(j.Blobs))
	e.Int(j.limitMS)
	e.Byte(j.flags())
	e.Uint(j.Bytes)
	e.Bytes(j.Raw)
	e.Uint(uint64(len(j.Steps)))
	encodeSteps(&e, j.Steps[:n])
	j.carried.encode(&e)
	return e
}

func DecodeJob(id record.JobID, b []byte) *Job {
	d := record.NewDecoder("job", b)
	j := &Job{ID: id}
	j.Namespace = d.Str()
	copy(j.Graph[:], d.Raw(len(j.Graph)))
	j.State = record.JobState(d.Byte())
	j.CreatedMS = d.Int()
	j.NotBefore = d.Int()
	j.FinishedMS = d.Int()
	j.RetainMS = d.Int()
	j.PurgeMS = d.Int()
	j.Key = d.Str()
	j.Reason = d.Str()
	j.Left = d.U32()
	if j.Failed = d.Bool(); j.Failed {
		j.FailedAt = record.TaskRef{Job: id, Step: d.U32(), Shard: d.Uint()}
	}
	j.Round = d.U32()
	j.Blobs = d.U32()
	j.limitMS = d.Int()
	j.setFlags(d.Byte())
	j.Bytes = d.Uint()
	j.Raw = d.Some()
	var err error
	j.Opts, err = ParseOptions(j.Raw)
	d.Bad = d.Bad || err != nil
	n := d.Uint()
	if n > 1<<20 {
		d.Bad = true
		n = 0
	}
	j.Steps = make([]Step, n)
	decodeSteps(d, j.Steps[:min(len(j.Steps), blockSteps)])
	j.carried.decode(d)
	d.End()
	return j
}

// noOptions are those of most jobs. Read only.
var noOptions = new(fsmpb.JobOptions)

func ParseOptions(raw []byte) (*fsmpb.JobOptions, error) {
	if len(raw) == 0 {
		return noOptions, nil
	}
	o := new(fsmpb.JobOptions)
	return o, proto.Unmarshal(raw, o)
}

// GraphOf reads no more of a job's record than its graph.
func GraphOf(b []byte) (h record.GraphHash) {
	d := record.NewDecoder("job", b)
	d.Bytes()
	copy(h[:], d.Raw(len(h)))
	d.End()
	return h
}

// Flags of a job's record.
const (
	jobLogged = 1 << iota
	jobByWall
	jobHalts  = 1 << 4
	jobShows  = 1 << 5
	jobAlters = 1 << 6
	jobOnce   = 1 << 7
)

func (j *Job) flags() (f byte) {
	if j.Logged {
		f |= jobLogged
	}
	if j.ByWall {
		f |= jobByWall
	}
	if j.halts {
		f |= jobHalts
	}
	if j.shows {
		f |= jobShows
	}
	if j.alters {
		f |= jobAlters
	}
	if j.once {
		f |= jobOnce
	}
	return f
}

func (j *Job) setFlags(f byte) {
	j.Logged, j.ByWall, j.halts, j.shows = f&jobLogged != 0, f&jobByWall != 0, f&jobHalts != 0, f&jobShows != 0
	j.alters, j.once = f&jobAlters != 0, f&jobOnce != 0
}

func (j *Job) block(n uint32) []Step {
	return j.Steps[n*blockSteps : min(len(j.Steps), int(n+1)*blockSteps)]
}

func (j *Job) blocks() uint32 { return uint32((len(j.Steps) + blockSteps - 1) / blockSteps) }

func encodeBlock(steps []Step) []byte {
	e := record.NewEncoder(1 + len(steps)*(taskBytes+2))
	encodeSteps(&e, steps)
	return e
}

func decodeBlock(b []byte, steps []Step) {
	d := record.NewDecoder("job block", b)
	decodeSteps(d, steps)
	d.End()
}

func encodeSteps(e *record.Encoder, steps []Step) {
	for i := range steps {
		steps[i].encode(e)
		steps[i].encodeWaiting(e)
	}
}

func decodeSteps(d *record.Decoder, steps []Step) {
	for i := range steps {
		steps[i].decode(d)
		steps[i].decodeWaiting(d)
	}
}

// ReadJob loads a job's header and all of its blocks.
func ReadJob(r reader, id record.JobID) *Job {
	b := r.Get(record.KeyJob(id))
	if b == nil {
		return nil
	}
	j := DecodeJob(id, b)
	for n := uint32(1); n < j.blocks(); n++ {
		decodeBlock(r.MustGet(record.KeyBlock(id, n)), j.block(n))
	}
	return j
}
