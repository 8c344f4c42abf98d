package submit

import (
	"bytes"
	"strconv"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// SubmitJob creates a job and starts its first steps. It implements the SDK's Submit methods. If
// the submission has a unique key, the answer may instead name another job, with Existing set.
//
// Refusals: INVALID (the ID, namespace, key, graph or input), TOO_LARGE, NOT_FOUND (the input's
// blob), TYPE_MISMATCH, CONFLICT (the ID or idempotency key belongs to a job with another workflow
// or input), EXISTS (the unique key is held, and its policy is to reject). The Admit hook adds
// others, such as OVER_BUDGET and QUEUE_DRAINING.
//
// If repeated: the same ID or idempotency key, with the same workflow and input, is answered with
// Existing and changes nothing (duplicate.go).
func SubmitJob(t *txn.Tx, c *fsmpb.SubmitJob, from txn.Origin) txn.Answer {
	id, ok := record.JobIDOf(c.Job)
	if !ok {
		return txn.Reject(refusal.CodeInvalid, "a job id has 16 bytes that are not all zero (a ULID)")
	}
	if !refusal.ValidName(c.Namespace) {
		return txn.Reject(refusal.CodeInvalid, "the namespace is 1 to 255 bytes without control characters")
	}
	if c.Key != "" && !refusal.ValidName(c.Key) {
		return txn.Reject(refusal.CodeInvalid, "the idempotency key is at most 255 bytes without control characters")
	}
	hash := t.Env.GraphHash(c.Graph)
	if a, done := answerDuplicate(t, id, hash, c); done {
		return a
	}
	graph, err := t.Graph(hash, c.Graph)
	if err != nil {
		if from == txn.FromCluster {
			err = t.StoredGraphError(c.Graph, err)
		}
		return txn.Reject(refusal.CodeInvalid, "the graph cannot be used: %v", err)
	}
	opts, err := job.ParseOptions(c.Options)
	if err != nil {
		return txn.Reject(refusal.CodeInvalid, "the options cannot be read: %v", err)
	}
	if graph.Internal() && len(opts.UndoOf) == 0 {
		return txn.Reject(refusal.CodeInvalid, "the graph cannot be used: the step kind %s is reserved for compensation jobs", dag.StepCompensate)
	}
	input, r := payload.CheckValue(t, c.Input, id)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	if r := lease.MayPin(t, c.Namespace, opts.GetVersion()); r != nil {
		return txn.Answer{Refusal: r}
	}
	if r := CheckTaskTypes(t, graph, c.Namespace); r != nil {
		return txn.Answer{Refusal: r}
	}
	if r := resolveDefaults(t, c.Namespace, hash, graph, opts); r != nil {
		// Restore c afterwards: a caller may keep it and submit it again later, under the defaults
		// of that time.
		submittedGraph, submittedOptions := c.Graph, c.Options
		defer func() { c.Graph, c.Options = submittedGraph, submittedOptions }()
		c.Options, opts = withJobTimeout(r, c.Options, opts)
		if r.Graph != nil {
			c.Graph, graph, hash = r.Encoded, r.Graph, r.Hash
		}
	}
	plan := t.Env.Plans.Get(job.PlanKey{Graph: hash, Namespace: c.Namespace})
	if plan == nil { // a cached plan means that the graph's names are registered
		if r := t.Env.CheckNames(c.Namespace, job.QueuesOf(graph), job.KindsOf(graph)); r != nil {
			return txn.Answer{Refusal: r}
		}
	}

	if a, done := t.Env.Hooks.Admit(t, id, c, opts, from); done {
		return a
	}

	t.Refer(hash, c.Graph)
	if plan == nil {
		plan = t.Env.NewPlan(job.PlanKey{Graph: hash, Namespace: c.Namespace}, graph, c.Graph)
	}
	// Copy the key and the options: they may point into the log entry, which the job outlives.
	j := &job.Job{
		ID: id, Namespace: plan.Namespace, Graph: hash, State: record.JobRunning, CreatedMS: t.Now,
		NotBefore: c.NotBeforeMs, RetainMS: c.RetainMs, Key: strings.Clone(c.Key), Raw: bytes.Clone(c.Options), Opts: opts,
		Bytes: input.Size(), Left: uint32(graph.Len()), Steps: make([]job.Step, graph.Len()), Dirty: true, Listed: true, Plan: plan,
		NoPrefetch: plan.HasCrashLimitOne && t.Since(meta.VersionAnnounce), StableIDs: hasStableIDs(t, opts),
	}
	t.SpendSteps(j)
	workflow.SetStart(t, j)
	for i := range j.Steps {
		j.Steps[i].SetState(j.Ref(uint32(i)), record.TaskBlocked)
		j.Steps[i].Waiting = uint32(len(graph.Dependencies(dag.StepID(i))))
		j.Steps[i].V12Rules = t.GetsV12Rules(j, uint32(i)) && !copiesOlderJournal(t, j, uint32(i))
		j.Steps[i].LacksDefaults = lacksDefaults(t, j, uint32(i))
		j.Touch(uint32(i))
	}
	t.CountKinds(j, 1)
	lease.Pin(t, j)
	if len(graph.FunctionSteps()) > 0 {
		txn.NoteNewFunction(j)
	}
	t.Env.Jobs[id] = j
	t.Env.RecentIDs.Add(id)
	t.Jobs = append(t.Jobs, j)
	t.Loaded = append(t.Loaded, j)
	payload.SetInput(t, j, input)
	payload.Claim(t, input, j)
	storeKey(t, c, hash, graph.Name, id)
	t.Env.State.JobsSubmitted++
	t.MarkChanged(j)
	t.Env.Hooks.JobCreated(t, j)
	workflow.InheritPlace(t, j)
	workflow.Start(t, j)
	return txn.Answer{Job: id, State: j.State}
}

// copiesOlderJournal reports whether step i of a fork continues a journal without job.Step.V12Rules.
func copiesOlderJournal(t *txn.Tx, j *job.Job, i uint32) bool {
	cut := j.Opts.ForkFrom
	if cut == nil || cut.Step != j.Plan.Steps[i].Step.Name {
		return false
	}
	old := t.Lookup(j.Opts.ForkOf) // the Admit hook has found it and its step
	step, _ := old.Plan.Graph.Lookup(cut.Step)
	return !old.Steps[step].V12Rules
}

// SubmitFromCluster submits a job on behalf of the cluster itself. c's input must be inline; if it
// exceeds job.MaxInline, SubmitFromCluster uploads it as a blob.
func SubmitFromCluster(t *txn.Tx, c *fsmpb.SubmitJob) txn.Answer {
	if doc := c.Input.GetInline(); len(doc) > job.MaxInline {
		blob := record.JobID(c.Job)
		if t.Since(meta.VersionStableIDs) { // a rejected submission with this ID may have left its upload
			blob = job.DerivedID(t.Wall, "input", string(c.Job), strconv.FormatUint(t.NextSeq(), 10))
		}
		var r *refusal.Refusal
		if c.Input, r = payload.Upload(t, blob, doc); r != nil {
			return txn.Answer{Refusal: r}
		}
	}
	return SubmitJob(t, c, txn.FromCluster)
}

// SubmitDerived submits a child job or compensation job for origin. The new job has the options
// o, and those that it inherits from origin, as docs/reference/workflows.md lists them.
func SubmitDerived(t *txn.Tx, origin *job.Job, id record.JobID, graph, input []byte, o *fsmpb.JobOptions) error {
	o.Version = origin.Opts.GetVersion()
	o.Partition, o.Priority, o.Headers = origin.Opts.GetPartition(), origin.Opts.GetPriority(), origin.Opts.GetHeaders()
	if t.Since(meta.VersionAnnounce) {
		o.NoDefaults = origin.Opts.GetNoDefaults()
	}
	if t.Since(meta.VersionInheritSchedule) {
		o.Schedule, o.TickMs = origin.Opts.GetSchedule(), origin.Opts.GetTickMs()
		o.TickZone = origin.Opts.GetTickZone()
	}
	if t.Since(meta.VersionFunctions) && o.CallScope == nil { // a call may have a narrower one
		o.CallScope = origin.Opts.GetCallScope()
	}
	detached := len(o.Parent) > 0 && origin.Plan.Steps[o.ParentStep].Opts.Detached
	if !detached && t.Since(meta.VersionFamilyRetry) {
		o.TopKey, o.TopSchedule = origin.FamilyKey(), origin.FamilySchedule()
	}
	options, err := proto.MarshalOptions{Deterministic: true}.Marshal(o)
	record.Must(err)
	c := &fsmpb.SubmitJob{Job: id[:], Namespace: origin.Namespace, Graph: graph, Input: &fsmpb.Value{Inline: input}, Options: options}
	if !detached && t.Since(meta.VersionFamily) {
		c.RetainMs = origin.RetainMS
	}
	if a := SubmitFromCluster(t, c); a.Refusal != nil {
		return a.Refusal
	}
	return nil
}
