package job

import "github.com/fanfold/fanfold/fsm/internal/record"

// blockSteps is how many steps share one record. A job of up to 32 steps is a single record, which
// is overwritten as the job progresses. A larger job rewrites only the block of the step that
// changed, so a completion costs the same in a graph of 10 steps as in one of 10,000.
const blockSteps = 32

// ReadJob loads a job's header and all of its blocks. It returns nil if there is no such job.
func ReadJob(r Reader, id record.JobID) *Job {
	b := r.Get(record.KeyJob(id))
	if b == nil {
		return nil
	}
	j := DecodeJob(id, b)
	for n := uint32(1); n < j.Blocks(); n++ {
		DecodeBlock(r.MustGet(record.KeyBlock(id, n)), j.Block(n))
	}
	return j
}

// Encode returns the job's main record: the header, the first block of steps, and the inline
// values.
func (j *Job) Encode() []byte {
	n := min(len(j.Steps), blockSteps)
	e := record.NewEncoder(80 + len(j.Key) + len(j.Reason) + len(j.Raw) + n*(taskBytes+2) + j.InlineValues.size())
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
	e.Int(j.DeadlineMS)
	e.Byte(j.flags())
	e.Uint(j.Bytes)
	e.Bytes(j.Raw)
	e.Uint(uint64(len(j.Steps)))
	encodeSteps(&e, j.Steps[:n])
	j.InlineValues.encode(&e)
	return e
}

// DecodeJob decodes a job's main record. Steps beyond the first block stay zero; ReadJob loads them
// too.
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
	j.Failed = d.Bool()
	if j.Failed {
		j.FailedAt = record.TaskRef{Job: id, Step: d.U32(), Shard: d.Uint()}
	}
	j.Round = d.U32()
	j.Blobs = d.U32()
	j.DeadlineMS = d.Int()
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
	j.InlineValues.decode(d)
	d.End()
	return j
}

// GraphOf decodes only the graph hash from a job's record.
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
	jobStableIDs
	jobStreams
	jobHasPauseRecord = 1 << 4
	jobHasViews       = 1 << 5
	jobInputChanged   = 1 << 6
	jobNoPrefetch     = 1 << 7
)

func (j *Job) flags() (f byte) {
	if j.Logged {
		f |= jobLogged
	}
	if j.ByWall {
		f |= jobByWall
	}
	if j.StableIDs {
		f |= jobStableIDs
	}
	if j.Streams {
		f |= jobStreams
	}
	if j.HasPauseRecord {
		f |= jobHasPauseRecord
	}
	if j.HasViews {
		f |= jobHasViews
	}
	if j.InputChanged {
		f |= jobInputChanged
	}
	if j.NoPrefetch {
		f |= jobNoPrefetch
	}
	return f
}

func (j *Job) setFlags(f byte) {
	j.Logged, j.ByWall, j.HasPauseRecord, j.HasViews = f&jobLogged != 0, f&jobByWall != 0, f&jobHasPauseRecord != 0, f&jobHasViews != 0
	j.InputChanged, j.NoPrefetch, j.StableIDs = f&jobInputChanged != 0, f&jobNoPrefetch != 0, f&jobStableIDs != 0
	j.Streams = f&jobStreams != 0
}

// Block returns the steps of block n. Block 0 is stored in the job's main record.
func (j *Job) Block(n uint32) []Step {
	return j.Steps[n*blockSteps : min(len(j.Steps), int(n+1)*blockSteps)]
}

// Blocks returns the number of step blocks, including block 0.
func (j *Job) Blocks() uint32 { return uint32((len(j.Steps) + blockSteps - 1) / blockSteps) }

func EncodeBlock(steps []Step) []byte {
	e := record.NewEncoder(1 + len(steps)*(taskBytes+2))
	encodeSteps(&e, steps)
	return e
}

func DecodeBlock(b []byte, steps []Step) {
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
