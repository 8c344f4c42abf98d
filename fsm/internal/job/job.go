package job

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/record"
)

// Altered reports whether the input of the job or of one of its tasks was changed.
func (j *Job) Altered() bool { return j.InputChanged }

// KeyStepPart is the prefix of a step's keys in one part of its job's data.
func KeyStepPart(id record.JobID, part byte, step uint32) []byte {
	return record.BigEndian.AppendUint32(record.KeyData(id, part), step)
}

// KeyInputOverride holds the input that an operator has set for one task.
func KeyInputOverride(id record.JobID, step uint32) []byte {
	return record.BigEndian.AppendUint32(record.KeyData(id, record.PartOther), step)
}

// Delayed reports whether a step of a job that has begun waits for its time.
func (j *Job) Delayed(i uint32) bool {
	s, sp := &j.Steps[i], &j.Plan.Steps[i]
	return s.State == record.TaskScheduled && s.Due > 0 && (sp.Opts.DelayMS > 0 || sp.Step.Until != nil)
}

// DelayKey is the timer of a step that is delayed.
func (j *Job) DelayKey(i uint32) []byte {
	if j.Plan.Steps[i].Step.Until != nil {
		return record.KeyWallTimer(j.Steps[i].Due, record.DutyStep, j.Ref(i))
	}
	return record.KeyTimer(j.Steps[i].Due, record.DutyStep, j.Ref(i))
}

// DerivedID is the id of a job that the machine makes by itself: the time in front, as in every ULID, so
// that it is listed among its contemporaries, and behind it a hash of its cause, so that it is the same
// on every replica and never made twice.
func DerivedID(wallMS int64, cause ...string) (id record.JobID) {
	h := record.KeyHashOf(cause...)
	copy(id[:], record.BigEndian.AppendUint64(nil, uint64(wallMS))[2:])
	copy(id[6:], h[:10])
	return id
}

// PlaceInParent returns the step or item of its parent that a child job was created for.
func (j *Job) PlaceInParent() (at record.TaskRef, ok bool) {
	at.Job, ok = record.JobIDOf(j.Opts.Parent)
	at.Step, at.Shard = j.Opts.ParentStep, j.Opts.ParentItem
	return at, ok
}

// blockSteps is how many steps share one record. A job of up to 32 steps is one record, overwritten
// in place as it goes on; a larger graph rewrites only the block of the step that moved, so that a
// completion costs the same in a graph of 10 and of 10,000 steps.
const blockSteps = 32

// Job is a run of a workflow.
type Job struct {
	ID             record.JobID
	Namespace      string
	Graph          record.GraphHash
	State          record.JobState
	ByWall         bool // NotBefore is a wall time, and has not come (start_time.go)
	Failed         bool // FailedAt says which task ended the job
	Logged         bool // its tasks have written to its log
	HasPauseRecord bool // it has a Halt
	HasViews       bool // it has Shown something
	InputChanged   bool // it has another input than it was submitted with, or a task has one of its own
	NoPrefetch     bool // its steps with a crash limit of 1 are not prefetched; from VersionAnnounce
	CreatedMS      int64
	NotBefore      int64 // unix ms; 0 = at once. An elapsed time, unless ByWall
	FinishedMS     int64
	RetainMS       int64
	PurgeMS        int64  // when it will be purged, once it has ended
	Key            string // the user's idempotency key
	Reason         string // of the cancel
	FailedAt       record.TaskRef
	Left           uint32 // steps that are not done
	Round          uint32 // how often RetryJob ran: part of the jitter's seed; what could begin then does not wait for its delay again

	Blobs uint32 // uploads that it owns
	Bytes uint64 // of its input and results

	DeadlineMS int64 // when it is out of time, unix ms; 0 = never

	Raw  []byte            // opts as they were submitted; nil = none
	Opts *fsmpb.JobOptions // never nil

	Steps []Step
	InlineValues

	// What follows is not stored.

	PinID        uint32 // number of the version that it is bound to; 0: any worker runs its tasks
	Dirty        bool   // the header or the first block has to be written
	Listed       bool   // in Tx.Jobs
	Begun        bool   // its unique key knows that it has started
	Purged       bool
	Plan         *Plan           // derived from graph and namespace
	Groups       []*Group        // by step; nil until read
	DirtyBlocks  map[uint32]bool // further blocks that have to be written
	ChangedIndex uint64          // the last entry whose result says that the job has changed
	Memo         *EntryMemo
	LRU          lruLinks
}

// Step is a step of a job. For a map or fold step the task's state is the step's, and its group
// record holds the rest.
type Step struct {
	Task
	Waiting uint32 // dependencies that are not done
	StepHistory
}

func (j *Job) Ref(step uint32) record.TaskRef { return record.TaskRef{Job: j.ID, Step: step} }

// Touch marks the record of a step for writing.
func (j *Job) Touch(step uint32) {
	if step < blockSteps {
		j.Dirty = true
		return
	}
	if j.DirtyBlocks == nil {
		j.DirtyBlocks = make(map[uint32]bool)
	}
	j.DirtyBlocks[step/blockSteps] = true
}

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

// NoOptions are those of most jobs. Read only.
var NoOptions = new(fsmpb.JobOptions)

func ParseOptions(raw []byte) (*fsmpb.JobOptions, error) {
	if len(raw) == 0 {
		return NoOptions, nil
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
	j.InputChanged, j.NoPrefetch = f&jobInputChanged != 0, f&jobNoPrefetch != 0
}

func (j *Job) Block(n uint32) []Step {
	return j.Steps[n*blockSteps : min(len(j.Steps), int(n+1)*blockSteps)]
}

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

// ReadJob loads a job's header and all of its blocks.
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

// CancelReason is what a canceler wrote. A job that failed has an error instead.
func (j *Job) CancelReason() string {
	if j.State == record.JobFailure {
		return ""
	}
	return j.Reason
}

// EndReason is why a job is not to go on, for the workers that run parts of it.
func (j *Job) EndReason(g *dag.Graph) string {
	if j.Failed && j.Reason == "" {
		return "step " + g.Step(dag.StepID(j.FailedAt.Step)).Name + " has failed"
	}
	return j.Reason
}

const (
	ReasonQuarantined = "internal error: the job was quarantined; the log of any node has the details"
	ReasonDamaged     = ReasonQuarantined + ". Its records are damaged, so it cannot be retried"
)

// Quarantined reports whether the job has failed because of an internal error.
func (j *Job) Quarantined() bool {
	return j.State == record.JobFailure && strings.HasPrefix(j.Reason, ReasonQuarantined)
}

// RefuseDamaged refuses to run a job again that was quarantined with damaged records.
func RefuseDamaged(j *Job) *refusal.Refusal {
	if j.State != record.JobFailure || !strings.HasPrefix(j.Reason, ReasonDamaged) {
		return nil
	}
	return refusal.New(refusal.CodeConflict, "job %s was quarantined with damaged records and cannot be retried or forked from a step: submit it again", j.ID)
}

// MayRetry rejects the retry of a job that has not failed and was not canceled, or is damaged.
func (j *Job) MayRetry() *refusal.Refusal {
	switch {
	case !j.State.Ended():
		return refusal.New(refusal.CodeNotEnded, "job %s is running: only a failed or canceled job can be retried; cancel it first", j.ID)
	case j.State == record.JobSuccess:
		return refusal.New(refusal.CodeConflict, "job %s has succeeded: submit a new job to run it again", j.ID)
	}
	return RefuseDamaged(j)
}

// Priority of a job's task: 1 (first) to 10.
func (j *Job) Priority(sp *StepPlan) uint8 {
	if p := j.Opts.Priority; p > 0 {
		return uint8(p)
	}
	return sp.Priority
}

// Waits reports whether a job's start time has not come.
func (j *Job) Waits(s *meta.State) bool {
	switch {
	case j.State.Ended():
		return false
	case j.ByWall:
		return j.NotBefore > s.Wall()
	}
	return j.NotBefore > s.NowMS
}

// StartsMS is when a job that waits begins, as people read it; 0: it does not wait.
func (j *Job) StartsMS(s *meta.State) int64 {
	switch {
	case !j.Waits(s):
		return 0
	case j.ByWall:
		return j.NotBefore
	}
	return s.Shown(j.NotBefore)
}

// CausePurged is the reason of a job that was canceled by PurgeQueue, and the cause at its tasks.
const CausePurged = "QUEUE_PURGED"

// The time limits that the state itself keeps, each by a timer: how long an attempt may run, how long a
// task may wait for its first one, by when a job must have started, and when it must have ended. They
// hold whatever the workers and the leader do.

// hardGraceMS is how much longer than its soft limit an attempt's lease lasts. A worker gives a function up
// 10 s after the soft limit, and has then as long again to say so.
const hardGraceMS = 20_000

// AttemptTimeoutMS is how long an attempt's lease lasts, in milliseconds; 0 = without bound.
func AttemptTimeoutMS(o *dag.Options) int64 {
	switch {
	case o.HardTimeoutMS > 0:
		return o.HardTimeoutMS
	case o.TimeoutMS > 0:
		return o.TimeoutMS + hardGraceMS
	}
	return 0
}

// Causes of a revoke, as workers hear them.
const (
	CauseCanceled = "JOB_CANCELED"
	CauseFailed   = "JOB_FAILED"
	CauseExpired  = "JOB_EXPIRED"
	CauseTimeout  = "TIMEOUT"
)

// StartBy is when a job must have started, in unix milliseconds; 0 = it may start at any time. It is a wall time when a
// person has said it as a date. A job that is retried by hand is wanted whatever its age.
func (j *Job) StartBy() (ms int64, byWall bool) {
	switch {
	case j.Round > 0:
	case j.Opts.StartByMs > 0:
		return j.Opts.StartByMs, true
	case j.Opts.StartWithinMs > 0 && !j.ByWall: // else it counts from a time that has not come
		return max(j.CreatedMS, j.NotBefore) + j.Opts.StartWithinMs, false
	}
	return 0, false
}

// StateAfterJobEnd is the state of a task that its job's end leaves without work. On a cancel all are CANCELED. When
// the job failed or expired, those that never became runnable are SKIPPED: nobody stopped them.
func StateAfterJobEnd(s record.TaskState, cause string) record.TaskState {
	switch {
	case cause == CauseCanceled || cause == CausePurged:
		return record.TaskCanceled
	case s == record.TaskBlocked || s == record.TaskScheduled:
		return record.TaskSkipped
	case s == record.TaskPending && cause == CauseExpired:
		return record.TaskExpired
	}
	return record.TaskCanceled
}
