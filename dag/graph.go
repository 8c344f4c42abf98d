package dag

import "io"

// Graph is a workflow as a value: steps, the values that flow between them, and the value that the
// job returns. It is immutable once Build or Decode has returned it, and safe for concurrent use.
//
// Invariant: Steps is in topological order (a step refers only to steps before it), names are
// unique, and every reference names an earlier step. Decode and Build are the only makers.
type Graph struct {
	// Name of the workflow, 1-255 bytes of [A-Za-z0-9._/-].
	Name string `json:"name"`
	// Steps in a deterministic topological order.
	Steps []Step `json:"steps"`
	// Output is what the job returns.
	Output Expr `json:"output"`
	// Again has the job start itself anew in place of ending; nil: it ends.
	Again *Again `json:"again,omitempty"`

	chooses    bool       // some step has a condition
	listens    bool       // some step waits for a signal
	undoable   bool       // some step can be undone
	parental   bool       // some step is a job
	deciders   []StepID   // whose whole results conditions look at
	deps       [][]StepID // per step, ascending, without repeats
	dependents [][]StepID // per step, ascending, without repeats
	races      []StepID   // per step, RaceOf; nil: there are none
	selects    selects
	index      map[string]StepID

	compensable bool     // see Compensable
	internal    bool     // see Internal
	finally     []StepID // see FinallySteps
}

// StepID is a step's position in Graph.Steps.
type StepID uint32

// StepKind says how a step makes tasks. The names are in stored graphs: append only.
type StepKind string

const (
	// StepTask makes one task.
	StepTask StepKind = "task"
	// StepMap makes one task for each item of its input, which must be a list.
	StepMap StepKind = "map"
	// StepFold makes a tree of tasks that reduces its input, which must be a list, to one value.
	StepFold StepKind = "fold"
	// StepSignal waits, without a worker, for a signal that has the name of its Task. Its result is a Received.
	StepSignal StepKind = "signal"
	// StepJob has a job of its own done, of the workflow Graph, and waits for its result without a worker. Task is the workflow's name.
	StepJob StepKind = "job"
	// StepJobs is StepJob for each item of its input, which must be a list.
	StepJobs StepKind = "jobs"
	// StepExpand has a job of its own done whose graph is in its input: {"graph": ..., "input": ...}. So a task can say which steps come next.
	StepExpand StepKind = "expand"
	// StepSome goes on, without a worker, with the first of its values that are there, Need of them. Its result is {"values": [...], "of":
	// [...]}: the values, in the order of Input.Any, and where they are there, from 0.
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
	// Task is the name of the task that a worker runs. For a fold: the leaf, which takes a list.
	Task string `json:"task"`
	// Types is a fingerprint of the task's input and output types ("" = not checked).
	Types string `json:"types,omitempty"`
	// Merge is the task of the inner nodes of a fold ("" = the same as Task), MergeTypes its fingerprint.
	Merge      string `json:"merge,omitempty"`
	MergeTypes string `json:"merge_types,omitempty"`
	// Input is the value that the step's task takes, or the list that a map or fold goes over.
	Input Expr `json:"input"`
	// After lists steps (by name) that must be done first although no value flows from them.
	After []string `json:"after,omitempty"`
	// When are conditions that all have to hold when what the step needs is done: else it is SKIPPED, as is one whose input needs a
	// step that was skipped. From version 3 of the cluster (ForVersion), as are all the kinds, operators and fields that say so.
	When []Condition `json:"when,omitempty"`
	// Until is a date: the step begins no earlier, by the wall clock, once what it needs is done. null is none. From version 3 too.
	Until *Expr `json:"until,omitempty"`
	// Graph is the workflow of a step that is a job, encoded.
	Graph Raw `json:"graph,omitempty"`
	// Undo is what undoes the step when its job has failed or was canceled.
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

// Single reports whether the step is one task, or waits for one thing: no map and no fold.
func (s *Step) Single() bool { return s.Kind != StepMap && s.Kind != StepFold }

// Undo is the task that undoes a step, for a map item by item. Its input is {"in": what the step had, "out": its result, "key": its name in the
// world}. Without "out" nobody knows whether the step took effect.
type Undo struct {
	Task    string  `json:"task"`
	Types   string  `json:"types,omitempty"`
	Options Options `json:"options,omitzero"`
}

// Options say how a step's tasks are run. The zero value of each field means its default.
type Options struct {
	// Queue the tasks wait in. Default "default".
	Queue string `json:"queue,omitempty"`
	// Priority from 1 (first) to 10 (last), one more than the user's 0-9. Default 6 (the user's 5).
	Priority uint8 `json:"priority,omitempty"`
	// TimeoutMS bounds one attempt, in milliseconds. Default 0: no bound.
	TimeoutMS int64 `json:"timeout_ms,omitempty"`
	// HardTimeoutMS is when an attempt's lease ends whatever its worker does, in milliseconds. Default
	// TimeoutMS and 20 s, or no bound without a TimeoutMS.
	HardTimeoutMS int64 `json:"hard_timeout_ms,omitempty"`
	// HeartbeatMS is how long an attempt may go without a sign of life of its function. Default 0: no bound.
	HeartbeatMS int64 `json:"heartbeat_ms,omitempty"`
	// QueueWaitMS is how long a plain step's task may wait for its first attempt once it is PENDING.
	// Default 0: no bound.
	QueueWaitMS int64 `json:"queue_wait_ms,omitempty"`
	// DelayMS is how long a step waits after what it needs is done. Default 0.
	DelayMS int64 `json:"delay_ms,omitempty"`
	// WithinMS is how long a signal is waited for. Default 0: for ever. Then the result says that it is late, or, with LateFails, the
	// step fails.
	WithinMS  int64 `json:"within_ms,omitempty"`
	LateFails bool  `json:"late_fails,omitempty"`
	// Detached has the job of a step go on when the job around it ends early. Default: it is canceled.
	Detached bool `json:"detached,omitempty"`
	// JobTimeoutMS is the timeout of each child job of the step, in milliseconds. Default 0: none.
	// Requires cluster version 5.
	JobTimeoutMS int64 `json:"job_timeout_ms,omitempty"`
	// PlanQueue is the queue of those planned steps of an expand step that name none. Requires
	// cluster version 5.
	PlanQueue string `json:"plan_queue,omitempty"`
	// PlanScope lists the only queues that the plan of an expand step may use, at any depth. The
	// cluster sets it for a token that is scoped to queues. Requires cluster version 5.
	PlanScope []string `json:"plan_scope,omitempty"`
	// Need is how many values a step of the kind some takes. Default 1. LetRun has the steps go on that nobody needs then. Default: they are
	// canceled. A map that has Need, or NeedMilli, which is a share of its items in thousandths, is done with so many results; the other
	// items are canceled, and missing in the list. From version 3 of the cluster.
	Need      uint32 `json:"need,omitempty"`
	NeedMilli uint32 `json:"need_milli,omitempty"`
	LetRun    bool   `json:"let_run,omitempty"`
	// Subject is a JSON pointer into the input of a step that waits for a signal: senders who do not know the job name what is there,
	// for instance the number of an order. Default "": only the job's id leads to it.
	Subject string `json:"subject,omitempty"`
	Retry   Retry  `json:"retry,omitzero"`
	// MaxParallel bounds the live tasks of a map or fold. Default 10,000, which is also the limit.
	MaxParallel uint32 `json:"max_parallel,omitempty"`
	// Tolerate is how many items of a map may die without failing the job. Default 0.
	// From cluster version 5 it also applies to the child jobs of a jobs step.
	Tolerate uint64 `json:"tolerate,omitempty"`
	// TolerateMilli is that as a share of the items, in thousandths; the greater of the two counts. From version 4 of the cluster.
	TolerateMilli uint32 `json:"tolerate_milli,omitempty"`
	// Settled makes a map's dead items values: every element is {"value":v} or {"error":{...}}. From version 3 of the cluster on a plain
	// task may be settled too: when it dies the job goes on. From version 5 so may the kinds job,
	// expand and jobs, where the error is that of the failed child job.
	Settled bool `json:"settled,omitempty"`
	// RunAll makes a map run all of its items although some die, and fail then: a retry of the job runs only these again.
	// From version 2 of the cluster (ForVersion).
	RunAll bool `json:"run_all,omitempty"`
	// CopySlow has the last items of a map that take much longer than the others run a second time beside the first. From version 3 of the
	// cluster.
	CopySlow bool `json:"copy_slow,omitempty"`
	// FanIn is how many values one node of a fold takes. Default 16, 2 to 1,000.
	FanIn uint32 `json:"fan_in,omitempty"`
	// PartitionBy is a JSON pointer into the task's input: the scalar there is the task's partition, by which
	// fairness and limits per partition work (PartitionOf). Plain tasks only. Default "": the job's partition.
	PartitionBy string `json:"partition_by,omitempty"`
}

// Retry is a retry policy in integers, so that every replica computes the same delay.
type Retry struct {
	// MaxAttempts counts the first try. Default 25, limit 10,000.
	MaxAttempts uint32 `json:"max_attempts,omitempty"`
	// CrashLimit is how many times a task may lose its worker. Default 3.
	CrashLimit uint32 `json:"crash_limit,omitempty"`
	// FirstMS is the delay after the first failure. Default 0: the curve n^4+15 s of Sidekiq.
	FirstMS int64 `json:"first_ms,omitempty"`
	// FactorMilli multiplies the delay with each failure, in thousandths. Default 2,000.
	FactorMilli uint32 `json:"factor_milli,omitempty"`
	// CapMS bounds one delay. Default 24 h.
	CapMS int64 `json:"cap_ms,omitempty"`
	// JitterPercent spreads a delay over [d*(100-j)/100, d]. Default 10; -1 turns it off.
	JitterPercent int32 `json:"jitter_percent,omitempty"`
	// DeadlineMS ends the series: no attempt begins later than this after the first one began. Default 0: no bound.
	DeadlineMS int64 `json:"deadline_ms,omitempty"`
	// PermanentOn are types of errors after which no further attempt is made. At most 100.
	PermanentOn []string `json:"permanent_on,omitempty"`
	// DiscardOn are types of errors that say that the task is not wanted any more. At most 100.
	DiscardOn []string `json:"discard_on,omitempty"`
}

// Op is the operator of an Expr. The names are in stored graphs: append only.
type Op string

const (
	OpInput   Op = "input"   // the job's input
	OpStep    Op = "step"    // the result of Step; of a map: the list of its results in item order
	OpConst   Op = "const"   // Value
	OpObject  Op = "object"  // {Fields...}, in the order given
	OpChunk   Op = "chunk"   // the list Of cut into lists of N items, the last one shorter
	OpFlatten Op = "flatten" // the list of lists Of as one list
	OpPick    Op = "pick"    // the part of Of to which the JSON pointer At leads, null if there is none. From version 3
	OpFirst   Op = "first"   // the first of Any that needs no skipped step, null if there is none. From version 3
)

// Expr is a value computed by the engine from other values: no worker and no copy is needed. All
// values are JSON documents; a list is a JSON array.
type Expr struct {
	Op     Op      `json:"op"`
	Step   string  `json:"step,omitempty"`   // OpStep
	Value  Raw     `json:"value,omitempty"`  // OpConst
	Fields []Field `json:"fields,omitempty"` // OpObject
	Of     *Expr   `json:"of,omitempty"`     // OpChunk, OpFlatten, OpPick
	N      uint32  `json:"n,omitempty"`      // OpChunk, at least 1
	At     string  `json:"at,omitempty"`     // OpPick
	Any    []Expr  `json:"any,omitempty"`    // OpFirst

	id StepID // resolved Step
	// whole is the value of a constant that pickIndexed has created. Value holds only its start.
	whole *io.SectionReader
}

// Field is one member of an OpObject.
type Field struct {
	Name string `json:"name"`
	Of   Expr   `json:"of"`
}

// Raw is a JSON document. Build and Decode take out the space between its tokens, and keep the rest
// byte for byte: a number is never read as a float.
type Raw []byte
