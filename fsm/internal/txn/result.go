package txn

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meter"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/record"
)

// Result is what applying one log entry did: an answer to each command, and what the engine has to
// pass on. It is the same on every replica, but for Work.
type Result struct {
	Index   uint64
	Answers []Answer // one for each command, in order
	// Grants are the leases that this entry gave, in the order of their fences.
	Grants []Grant
	// Revokes tell workers that an attempt is pointless now. The slot stays taken until the worker
	// reports or releases the attempt, or its session ends.
	Revokes []Revoke
	// Finished are the jobs that reached a terminal state.
	Finished []Finished
	// Touched are the jobs whose status changed, Finished included.
	Touched []record.JobID
	// ClosedSessions have ended.
	ClosedSessions []uint64
	// NextDueMS is when the earliest timer is due, in unix milliseconds; 0 = there is none.
	NextDueMS int64
	// Webhooks says that a delivery has become due, or may be sent again.
	Webhooks bool
	// More says that work within reach was left over by the bound per entry: propose a tick at once.
	More bool
	// Work is what the entry has cost here.
	Work meter.Work
}

// Answer is what one command returned. Which fields are set depends on the command.
type Answer struct {
	// Batch is the state of a batch that was created or changed, afterwards; its id is Job.
	Batch record.BatchState

	Refusal   *refusal.Refusal // nil: accepted
	Job       record.JobID     // SubmitJob, TriggerSchedule: the job (the older one when Existing)
	Existing  bool             // SubmitJob, SetSchedule, TriggerSchedule: it was there before; StopRedrive: it had ended before
	Duplicate bool             // CompleteTask: this very result had been accepted before
	Dead      bool             // FailTask: the task will not be retried
	State     record.JobState  // SubmitJob, CancelJob, RetryJob, StartJob, CompleteTask: the job's state afterwards
	Session   uint64           // OpenSession
	Again     bool             // nothing was done: the budget of the entry was used up. Propose the command again

	Created  bool               // SetWebhook: there was none of this name
	Delivery record.DeliveryRef // ChangeWebhook (a test), ReplayDelivery (one)
	Count    uint32             // ReplayDelivery, StartJob with retries: how many
	Made     uint64             // BackfillSchedule: jobs made
	Present  uint64             // BackfillSchedule: ticks whose job was there before
	NextMS   int64              // BackfillSchedule: where to go on, unix ms; 0 = done
}

func Reject(code refusal.Code, format string, args ...any) Answer {
	return Answer{Refusal: refusal.New(code, format, args...)}
}

func UnknownJob(id []byte) Answer {
	if j, ok := record.JobIDOf(id); ok {
		return Reject(refusal.CodeNotFound, "there is no job %s: it was never submitted, or was purged when its retention ended", j)
	}
	return Reject(refusal.CodeInvalid, "a job id has 16 bytes that are not all zero (a ULID)")
}

// RequireVersion rejects a command before a version gate. subject starts the message and ends with
// its verb, as in "pausing a job needs".
func RequireVersion(t *Tx, gate uint32, subject string) *refusal.Refusal {
	if t.Since(gate) {
		return nil
	}
	return refusal.New(refusal.CodeInvalid, "%s cluster version %d: run `fanfold cluster upgrade finish`", subject, gate)
}

// Grant is a lease that was given: the right of a session to run one attempt of a task.
type Grant struct {
	Session   uint64
	Fence     record.Fence
	Task      record.TaskRef
	Kind      string // name of the task
	Step      string // name of the step
	Workflow  string
	Queue     string
	Attempt   uint32 // from 1
	Crashes   uint32
	TimeoutMS int64 // 0 = no bound
	// HeartbeatMS is how long the function may go without a sign of life; 0 = no bound.
	HeartbeatMS int64
	Saved       bool              // an earlier attempt has saved something
	Headers     map[string]string // of the job; read only
	Schedule    string
	TickMS      int64 // the tick of Schedule that the job is for, unix ms
	// Open: the cluster decides by the result, so that nobody may encode it.
	Open bool
	// Undone is how often the step was undone.
	Undone uint32
	// Input is the task's input when it was at hand; nil: read it by Machine.GrantInput.
	Input []byte
	// Items are the inputs of the items after this one, which were granted with it: Each. Only from version 4 of the cluster on.
	Items [][]byte

	InputKey []byte // the key of the input, when that is a stored value as it is
	Large    bool   // the input has more than MaxInline bytes
}

// EachGrant gives every lease a grant of its own.
func EachGrant(grants []Grant) []Grant {
	if !slices.ContainsFunc(grants, func(g Grant) bool { return g.Items != nil }) {
		return grants
	}
	var all []Grant
	for _, g := range grants {
		items := g.Items
		g.Items = nil
		all = append(all, g)
		for _, in := range items {
			g.Fence.Pos++
			g.Task.Shard++
			g.Input = in
			all = append(all, g)
		}
	}
	return all
}

// Revoke tells a session that an attempt is pointless: its job has ended.
type Revoke struct {
	Session uint64
	Fence   record.Fence
	Task    record.TaskRef
	Cause   string // JOB_CANCELED or JOB_FAILED
	Reason  string // what the canceler wrote, or which step has failed
}

// Finished is a job that reached a terminal state.
type Finished struct {
	Job       record.JobID
	State     record.JobState
	Namespace string

	result []byte // the record of the job's result, when the job carries it
}

// FinishedOf is what those who wait for the job are told.
func FinishedOf(j *job.Job) Finished {
	f := Finished{Job: j.ID, State: j.State, Namespace: j.Namespace}
	if out := &j.Plan.Graph.Output; j.State == record.JobSuccess && out.Op == dag.OpStep && out.StepID() == 0 && !j.Plan.Steps[0].Opts.Settled {
		f.result = j.Result
	}
	return f
}

// Result is what the job has returned, when it is at hand: nobody who waits for it has to read the state then. Nearly every
// small job's is.
func (f Finished) Result() (doc []byte, ok bool) {
	if f.result == nil {
		return nil, false
	}
	return job.DecodeResult(f.result).Value.Inline, true
}

// HashResult is the state hash at one index, asked for by a HashState command.
type HashResult struct {
	Index uint64
	Hash  string // hex SHA-256 over all keys and values in order
}
