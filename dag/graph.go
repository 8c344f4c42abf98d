package dag

import "io"

// Graph is a workflow as a value: steps, the values that flow between them, and the value that the
// job returns. It is immutable once Build or Decode has returned it, and safe for concurrent use.
//
// Invariant: Steps is in topological order, names are unique, and every reference names an earlier
// step. Only Build and Decode create valid graphs.
type Graph struct {
	// Name of the workflow, 1-255 bytes of [A-Za-z0-9._/-].
	Name string `json:"name"`
	// Steps in a deterministic topological order.
	Steps []Step `json:"steps"`
	// Output is what the job returns.
	Output Expr `json:"output"`
	// Again, if set, makes the job continue as new instead of finishing.
	Again *Again `json:"again,omitempty"`

	// The remaining fields are derived by link.
	chooses    bool         // some step has a condition or is a race
	listens    bool         // some step waits for a signal
	undoable   bool         // some step has a compensation task
	parental   bool         // some step runs child jobs
	deciders   []StepID     // see Decides
	tested     testedFields // see LackedField
	deps       [][]StepID   // per step, ascending, without repeats
	dependents [][]StepID   // per step, ascending, without repeats
	races      []StepID     // RaceOf for each step; nil if there are no races
	selects    selects
	index      map[string]StepID

	compensable bool     // see Compensable
	internal    bool     // see Internal
	finally     []StepID // see FinallySteps
	functions   []StepID // see FunctionSteps
}

// StepID is a step's position in Graph.Steps.
type StepID uint32

// StepKind is the kind of a step. The names appear in stored graphs, so they must never change.
type StepKind string

const (
	// StepTask runs one task.
	StepTask StepKind = "task"
	// StepMap runs one task for each item of its input, which must be a list.
	StepMap StepKind = "map"
	// StepFold runs a tree of tasks that reduces its input, which must be a list, to one value.
	StepFold StepKind = "fold"
	// StepSignal waits for the signal named by Task, without occupying a worker. Its result is an
	// sdk.Received.
	StepSignal StepKind = "signal"
	// StepJob runs the workflow Graph as a child job, and waits for its result without occupying a
	// worker. Task is the workflow's name.
	StepJob StepKind = "job"
	// StepJobs is like StepJob, with one child job for each item of its input, which must be a
	// list.
	StepJobs StepKind = "jobs"
	// StepExpand runs a child job whose graph is in the step's input: {"graph": ..., "input": ...}.
	// This lets a task plan the following steps at run time.
	StepExpand StepKind = "expand"
	// StepSome is a race: it finishes, without a worker, as soon as Need of its values are
	// available. Its result is {"values": [...], "of": [...]}, which lists those values in the
	// order of Input.Any, and their zero-based positions in it.
	StepSome StepKind = "some"
	// StepCompensate compensates the child jobs whose ids are its input, and waits for that. It
	// appears only in the compensation jobs that the cluster creates.
	StepCompensate StepKind = "compensate"
)

// Step is one vertex of the graph.
type Step struct {
	// Name is unique in the graph, 1-255 bytes of [A-Za-z0-9._/-].
	Name string   `json:"name"`
	Kind StepKind `json:"kind"`
	// Task is the name of the task that a worker runs. For a fold it is the leaf task, which takes
	// a list.
	Task string `json:"task"`
	// Types is a fingerprint of the task's input and output types ("" = not checked).
	Types string `json:"types,omitempty"`
	// Merge is the task of the inner nodes of a fold ("" = the same as Task), MergeTypes its
	// fingerprint.
	Merge      string `json:"merge,omitempty"`
	MergeTypes string `json:"merge_types,omitempty"`
	// Input is the input of the step's task, or the list that a map or fold iterates over.
	Input Expr `json:"input"`
	// After names steps that must be done first although this step does not read their results.
	After []string `json:"after,omitempty"`
	// When lists conditions that are evaluated once the step's dependencies are done. Unless they
	// all hold, the step is SKIPPED, as is any step whose input needs a skipped step. Requires
	// cluster version 3; see ForVersion.
	When []Condition `json:"when,omitempty"`
	// Until is a wall-clock time before which the step does not start, even if its dependencies are
	// done. A null value means no wait. Requires cluster version 3.
	Until *Expr `json:"until,omitempty"`
	// Graph is the encoded workflow of a child job.
	Graph Raw `json:"graph,omitempty"`
	// Undo is the compensation task, which runs if the job fails or is canceled.
	Undo *Undo `json:"undo,omitempty"`
	// Finally makes a task run at the end of the job, whether the job succeeds, fails or is
	// canceled. No step may depend on it. It needs cluster version 5.
	Finally bool    `json:"finally,omitempty"`
	Options Options `json:"options,omitzero"`

	compensableChild bool // Graph is Compensable
}

// Waits reports whether the step waits for something other than a worker.
func (s *Step) Waits() bool {
	return s.Kind != StepTask && s.Kind != StepMap && s.Kind != StepFold
}

// Single reports whether the step is neither a map nor a fold.
func (s *Step) Single() bool { return s.Kind != StepMap && s.Kind != StepFold }

// Undo is the compensation task of a step. For a map it runs once per item. Its input is {"in": the
// step's input, "out": its result, "key": its idempotency key}. "out" is absent if it is unknown
// whether the step took effect.
type Undo struct {
	Task    string  `json:"task"`
	Types   string  `json:"types,omitempty"`
	Options Options `json:"options,omitzero"`
}

// Options configures how a step's tasks run. The zero value of each field selects its default.
type Options struct {
	// Queue is the queue of the step's tasks. Default "default".
	Queue string `json:"queue,omitempty"`
	// Priority ranges from 1 (highest) to 10 (lowest): the user's 0-9, plus 1. Default 6.
	Priority uint8 `json:"priority,omitempty"`
	// TimeoutMS is the timeout of one attempt, in milliseconds. Default 0: none.
	TimeoutMS int64 `json:"timeout_ms,omitempty"`
	// HardTimeoutMS is the time in milliseconds after which an attempt loses its lease even if its
	// worker does not stop. The default is TimeoutMS plus 20 s, or none if there is no TimeoutMS.
	HardTimeoutMS int64 `json:"hard_timeout_ms,omitempty"`
	// HeartbeatMS is how long an attempt may go without a heartbeat from its handler. Default 0: no
	// limit.
	HeartbeatMS int64 `json:"heartbeat_ms,omitempty"`
	// QueueWaitMS is how long the task of a StepTask may be PENDING before its first attempt.
	// Default 0: no limit.
	QueueWaitMS int64 `json:"queue_wait_ms,omitempty"`
	// DelayMS is how long a step waits after its dependencies are done. Default 0.
	DelayMS int64 `json:"delay_ms,omitempty"`
	// WithinMS is the timeout of a signal step. Default 0: none. On timeout the result reports that
	// the signal is late or, if LateFails is set, the step fails.
	WithinMS  int64 `json:"within_ms,omitempty"`
	LateFails bool  `json:"late_fails,omitempty"`
	// Detached lets a child job continue when its parent ends early. By default it is canceled.
	Detached bool `json:"detached,omitempty"`
	// JobTimeoutMS is the timeout of each child job of the step, in milliseconds. Default 0: none.
	// Requires cluster version 5.
	JobTimeoutMS int64 `json:"job_timeout_ms,omitempty"`
	// LockScope makes each child job of the step wait for a unique key of this shared scope, and hold
	// it while it runs. The key is the scalar at the JSON pointer LockBy in the child's input. Both
	// require cluster version 6.
	LockScope string `json:"lock_scope,omitempty"`
	LockBy    string `json:"lock_by,omitempty"`
	// PlanQueue is the default queue for the steps that an expand step runs. Requires cluster
	// version 5.
	PlanQueue string `json:"plan_queue,omitempty"`
	// PlanScope lists the only queues that the plan of an expand step may use, at any depth. The
	// cluster sets it for a token that is scoped to queues. Requires cluster version 5.
	PlanScope []string `json:"plan_scope,omitempty"`
	// Need is how many values a race waits for. Default 1. When the race finishes, the steps that
	// only it needed are canceled, unless LetRun is set.
	//
	// A map with Need finishes as soon as it has that many results. NeedMilli gives the number as a
	// fraction of its items, in thousandths. The remaining items are canceled, and are missing from
	// the result. All three fields require cluster version 3.
	Need      uint32 `json:"need,omitempty"`
	NeedMilli uint32 `json:"need_milli,omitempty"`
	LetRun    bool   `json:"let_run,omitempty"`
	// Subject is a JSON pointer into the input of a signal step. A sender that does not know the
	// job's ID can address the signal by the value there, such as an order number. By default only
	// the job's ID can be used.
	Subject string `json:"subject,omitempty"`
	Retry   Retry  `json:"retry,omitzero"`
	// MaxParallel limits the unfinished tasks of a map or fold. Default and maximum 10,000.
	MaxParallel uint32 `json:"max_parallel,omitempty"`
	// Tolerate is how many items of a map may fail permanently without failing the job. Default 0.
	// From cluster version 5 it also applies to the child jobs of a jobs step.
	Tolerate uint64 `json:"tolerate,omitempty"`
	// TolerateMilli is like Tolerate, as a fraction of the items in thousandths. The greater of the
	// two applies. Requires cluster version 4.
	TolerateMilli uint32 `json:"tolerate_milli,omitempty"`
	// Settled turns failures into values, so that the job continues: each result of a map is
	// {"value":v} or {"error":{...}}. From cluster version 3 it also applies to a single task. From
	// version 5 it applies to the kinds job, expand and jobs, where the error is that of the child
	// job.
	Settled bool `json:"settled,omitempty"`
	// RunAll makes a map run all its items even if some fail permanently, and fail only then. A
	// retry of the job runs only the failed items. Requires cluster version 2.
	RunAll bool `json:"run_all,omitempty"`
	// CopySlow enables speculative execution: if the last items of a map take much longer than the
	// others, each gets a second, concurrent attempt. Requires cluster version 3.
	CopySlow bool `json:"copy_slow,omitempty"`
	// FanIn is how many values one node of a fold takes. Default 16, 2 to 1,000.
	FanIn uint32 `json:"fan_in,omitempty"`
	// PartitionBy is a JSON pointer into the task's input. The scalar there is the task's partition
	// (fairness key), to which fair scheduling and per-partition limits apply; see PartitionOf. It
	// is valid only for a StepTask. The default is the job's partition.
	PartitionBy string `json:"partition_by,omitempty"`
	// PartitionAs is the Go type along PartitionBy. Requires cluster version 6.
	PartitionAs *As `json:"partition_as,omitempty"`
	// Durable makes the task of a StepTask a durable function, which has a journal and can wait for
	// child jobs, timers and signals without occupying a worker. Requires cluster version 6.
	Durable bool `json:"durable,omitempty"`
	// AtMostOnce makes a task fail instead of running again, whatever has ended its attempt: an error,
	// a crash or a shutdown. It overrides Retry and CopySlow. Requires cluster version 7.
	AtMostOnce bool `json:"at_most_once,omitempty"`
	// UndoUncertain extends the step's Undo to every task that may have had an effect without
	// succeeding: one that ran out of attempts, and one that the job continues without. Requires
	// cluster version 9.
	UndoUncertain bool `json:"undo_uncertain,omitempty"`
}

// Retry is a retry policy in integers, so that every replica computes the same delay.
type Retry struct {
	// MaxAttempts includes the first attempt. Default 25, maximum 10,000.
	MaxAttempts uint32 `json:"max_attempts,omitempty"`
	// CrashLimit is how many times a task may lose its worker. Default 3.
	CrashLimit uint32 `json:"crash_limit,omitempty"`
	// FirstMS is the delay after the first failure. The default, 0, selects Sidekiq's curve of
	// n^4+15 seconds.
	FirstMS int64 `json:"first_ms,omitempty"`
	// FactorMilli multiplies the delay with each failure, in thousandths. Default 2,000.
	FactorMilli uint32 `json:"factor_milli,omitempty"`
	// CapMS is the maximum delay. Default 24 h.
	CapMS int64 `json:"cap_ms,omitempty"`
	// JitterPercent spreads a delay over [d*(100-j)/100, d]. Default 10; -1 turns it off.
	JitterPercent int32 `json:"jitter_percent,omitempty"`
	// DeadlineMS is the time, from the start of the first attempt, after which no new attempt
	// starts. Default 0: none.
	DeadlineMS int64 `json:"deadline_ms,omitempty"`
	// PermanentOn lists up to 100 error types that are not retried.
	PermanentOn []string `json:"permanent_on,omitempty"`
	// DiscardOn lists up to 100 error types that discard the task as no longer needed.
	DiscardOn []string `json:"discard_on,omitempty"`
}

// Op is the operator of an Expr. The names appear in stored graphs, so they must never change.
type Op string

const (
	OpInput   Op = "input"   // the job's input
	OpStep    Op = "step"    // the result of Step; of a map: the list of its results in item order
	OpConst   Op = "const"   // Value
	OpObject  Op = "object"  // {Fields...}, in the order given
	OpChunk   Op = "chunk"   // the list Of divided into lists of N items
	OpFlatten Op = "flatten" // the list of lists Of as one list
	// OpPick is the part of Of that the JSON pointer At refers to, or null. Requires cluster
	// version 3.
	OpPick Op = "pick"
	// OpFirst is the first of Any that needs no skipped step, or null. Requires cluster version 3.
	OpFirst Op = "first"
	// OpAs is the scalar Of, read as the Go type As. Requires cluster version 6.
	OpAs Op = "as"
)

// Expr is a value that the cluster computes from other values, without a worker and without storing
// a copy. All values are JSON documents, and a list is a JSON array.
type Expr struct {
	Op     Op      `json:"op"`
	Step   string  `json:"step,omitempty"`   // OpStep
	Value  Raw     `json:"value,omitempty"`  // OpConst
	Fields []Field `json:"fields,omitempty"` // OpObject
	Of     *Expr   `json:"of,omitempty"`     // OpChunk, OpFlatten, OpPick, OpAs
	N      uint32  `json:"n,omitempty"`      // OpChunk, at least 1
	At     string  `json:"at,omitempty"`     // OpPick
	Any    []Expr  `json:"any,omitempty"`    // OpFirst
	As     *As     `json:"as,omitempty"`     // OpAs; optional for OpPick

	id StepID // resolved Step
	// whole is the value of a constant that pickIndexed has created. Value holds only its start.
	whole *io.SectionReader
}

// Field is one member of an OpObject.
type Field struct {
	Name string `json:"name"`
	Of   Expr   `json:"of"`
}

// Raw is a JSON document. Build and Decode remove the white space between its tokens and preserve
// all other bytes, so numbers are never rounded.
type Raw []byte
