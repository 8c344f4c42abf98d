package txn

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// Result is the outcome of applying one log entry: an answer to each command, and the events that
// the engine must pass on. Except for Work, it is the same on every replica.
type Result struct {
	Index   uint64
	Answers []Answer // one for each command, in order
	// Grants are the leases that this entry granted, in the order of their fencing tokens.
	Grants []Grant
	// Revokes tell workers to stop attempts. The slot stays in use until the worker reports or
	// releases the attempt, or its session ends.
	Revokes []Revoke
	// Finished are the jobs that reached a terminal state.
	Finished []Finished
	// Touched are the jobs whose status changed, including those in Finished.
	Touched []record.JobID
	// Concluded are the IDs of the requests that got their outcome.
	Concluded []record.JobID
	// ClosedSessions are the IDs of the sessions that ended.
	ClosedSessions []uint64
	// NextDueMS is when the earliest timer is due, in unix milliseconds; 0 = there is none.
	// Options.LazyExpiry can make it later.
	NextDueMS int64
	// Webhooks reports that a webhook delivery has become due, or may be sent again.
	Webhooks bool
	// Bulk reports that a bulk operation has started.
	Bulk bool
	// More reports that the entry's limits left work undone, so the leader should propose another
	// entry at once.
	More bool
	// Work is what the entry cost on this replica.
	Work nodestats.Work
}

// Answer is what one command returned. Which fields are set depends on the command.
type Answer struct {
	// Batch is the new state of a batch that was created or changed. Job holds the batch's ID.
	Batch record.BatchState

	Refusal *refusal.Refusal // nil: accepted
	Job     record.JobID     // SubmitJob, TriggerSchedule: the job, or the earlier one if Existing
	// SubmitJob, SetSchedule, TriggerSchedule: it already existed; StopRedrive: it had already
	// ended
	Existing  bool
	Duplicate bool            // CompleteTask, SaveTask: the same report was already accepted
	Dead      bool            // FailTask: the task will not be retried
	State     record.JobState // SubmitJob, CancelJob, RetryJob, StartJob, CompleteTask: the job's state afterwards
	Session   uint64          // OpenSession
	Again     bool            // not applied because the entry's budget was spent; propose the command again

	Request record.KeyHash // SendSignal: the ID of a request

	Created  bool               // SetWebhook: the name is new
	Delivery record.DeliveryRef // ChangeWebhook: the test delivery; ReplayDelivery: the single one, or the cursor
	Count    uint32             // ReplayDelivery, StartJob with retries: how many were affected
	Made     uint64             // BackfillSchedule: jobs created
	Present  uint64             // BackfillSchedule: scheduled runs whose job already existed
	NextMS   int64              // BackfillSchedule: where to continue, unix ms; 0 = done
}

// Reject returns an Answer that rejects a command with a formatted message.
func Reject(code refusal.Code, format string, args ...any) Answer {
	return Answer{Refusal: refusal.New(code, format, args...)}
}

// UnknownJob returns the rejection for a job ID that Tx.Lookup did not find.
func UnknownJob(id []byte) Answer {
	if j, ok := record.JobIDOf(id); ok {
		r := refusal.New(refusal.CodeNotFound,
			"there is no job %s: it was never submitted, or was purged when its retention ended", j)
		return Answer{Refusal: r.WithSubcode(subcode.UnknownJob)}
	}
	return Reject(refusal.CodeInvalid, "a job id has 16 bytes that are not all zero (a ULID)")
}

// RequireVersion rejects a command if the cluster has not reached a version gate. subject starts
// the message and ends with its verb, as in "pausing a job needs".
func RequireVersion(t *Tx, gate uint32, subject string) *refusal.Refusal {
	if t.Since(gate) {
		return nil
	}
	return refusal.New(refusal.CodeInvalid, "%s cluster version %d: run `fanfold cluster upgrade finish`", subject, gate)
}

// Grant tells a session about a new lease: the right to run one attempt of a task.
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
	TimeoutMS int64 // 0 = no timeout
	// HardTimeoutMS is the task's own hard timeout, not the one that follows from TimeoutMS.
	HardTimeoutMS int64
	// HeartbeatMS is the heartbeat timeout; 0 = none.
	HeartbeatMS int64
	Saved       bool              // an earlier attempt has saved a checkpoint
	Headers     map[string]string // of the job; read only
	Schedule    string
	TickMS      int64  // the time of the scheduled run, unix ms
	TickZone    string // see fsmpb.JobOptions
	// Open means that the cluster evaluates conditions on the result, so the worker must not apply
	// a codec to it.
	Open bool
	// Undone is a part of the task's idempotency key. It grows when the step must repeat its side
	// effects, such as after a compensation (job.Job.TimesUndone).
	Undone uint32
	// MayOverlap lets the attempt continue when its worker cannot renew the lease. It is never set
	// before VersionSilence.
	MayOverlap bool
	AtMostOnce bool // see dag.Options.AtMostOnce
	V12Rules   bool // see job.Step.V12Rules
	Paired     bool // the task has a compensation
	OtherTypes bool // see job.Step.OtherTypes

	StepUndone map[string]uint32 // see job.Carried.Keys

	MaxAttempts uint32 // of the retry policy
	// Journal is set for a durable function that has one.
	Journal *job.Excerpt
	// Parked means that the worker probably still has that function in memory.
	Parked bool
	// Input is the task's input, if Apply had it in memory. If it is nil, kernel.Machine.GrantInput
	// reads it.
	Input []byte
	// Items holds the inputs of the following map items, if the grant is for a LeaseRange (from
	// VersionItems on). EachGrant expands them.
	Items [][]byte

	InputKey []byte // the input's key, if the input is one whole stored value
	Large    bool   // the input has more than job.MaxInline bytes
}

// EachGrant returns one grant for each lease, by expanding the grants that have Items.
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

// Revoke tells a session to stop an attempt, for example because its job has ended.
type Revoke struct {
	Session uint64
	Fence   record.Fence
	Task    record.TaskRef
	Cause   string // one of the Cause constants of package job
	Reason  string // the cancel reason, or which step failed
}

// Finished is a job that reached a terminal state.
type Finished struct {
	Job       record.JobID
	State     record.JobState
	Namespace string

	result []byte // the encoded job.TaskResult, if it was at hand
}

// FinishedOf returns the notification for the clients that wait for a job with the graph g. It
// includes the result of a job that has succeeded, if that is a single inline value that is either
// in the job's record or returned by get.
func FinishedOf(j *job.Job, g *dag.Graph, get func(key []byte) []byte) Finished {
	f := Finished{Job: j.ID, State: j.State, Namespace: j.Namespace}
	if j.State != record.JobSuccess || g.Output.Op != dag.OpStep {
		return f
	}
	switch id := g.Output.StepID(); {
	case g.Step(id).Options.Settled || !g.Step(id).Single():
	case j.Result != nil:
		f.result = j.Result
	default:
		if b := get(record.KeyResult(j.Ref(uint32(id)))); b != nil && job.ResultValue(b).Blob == nil {
			f.result = b
		}
	}
	return f
}

// WithoutResult returns a copy that does not keep the result in memory.
func (f Finished) WithoutResult() Finished {
	f.result = nil
	return f
}

// Result returns the job's result if it is included, as it is for nearly every job that has
// succeeded. Waiting clients then need no read from the store.
func (f Finished) Result() (doc []byte, ok bool) {
	if f.result == nil {
		return nil, false
	}
	return job.ResultValue(f.result).Inline, true
}

// HashResult is the hash of the state at one index, as requested by a HashState command.
type HashResult struct {
	Index uint64
	Hash  string // hex SHA-256 over all keys and values in order
}
