package children

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

// depthMax limits how deeply child jobs nest. A limit is needed because a plan, the graph that a
// task computes at run time, may contain further plans.
const depthMax = 32

// StepWaits starts a step that runs child jobs. After a retry the step may already have a child.
// That child is retried if it failed or was compensated, and is otherwise reused.
func StepWaits(t *txn.Tx, j *job.Job, i uint32) {
	ref := j.Ref(i)
	if j.Plan.Steps[i].Step.Kind == dag.StepJobs {
		startItems(t, j, i)
		return
	}
	var err error
	switch c := workflow.Child(t, ref); {
	case WrittenOff(t, ref):
		collect(t, j, i)
	case c == nil && !MayStart(t, j, 0):
		if s := &j.Steps[i]; j.StableIDs && t.Get(record.KeyChild(ref)) != nil { // createChild will not see the purged child
			s.Epoch = min(s.Epoch+1, job.MaxEpoch)
			j.Touch(i)
		}
		t.Del(record.KeyChild(ref)) // FireMany starts a step that has no link
		t.HoldTimer(record.TimerChildJobs, ref)
	case c == nil:
		err = submitChild(t, j, i)
	case mustReopen(t, c):
		if r := manage.Reopen(t, c); r != nil {
			failStep(t, j, i, r.Message)
		}
	default:
		collect(t, j, i)
	}
	if err != nil {
		failStep(t, j, i, err.Error())
	}
}

// mustReopen reports whether a child has ended without a result that its parent can use.
func mustReopen(t *txn.Tx, c *job.Job) bool {
	return c.State.Ended() && (c.State != record.JobSuccess || workflow.Compensated(t, c))
}

// submitChild creates the child job of a step that has one child. The graph is the step's own, or for
// dag.StepExpand the plan in its input.
func submitChild(t *txn.Tx, j *job.Job, i uint32) error {
	s := j.Plan.Steps[i].Step
	input, err := payload.InputDoc(t, j, i, job.MaxBlob)
	if err != nil {
		return fmt.Errorf(t.StoredText(
			"cannot read its input: %w",
			"its input cannot be had: %w"), err)
	}
	graph := []byte(s.Graph)
	if s.Kind == dag.StepExpand {
		var plan struct{ Graph, Input json.RawMessage }
		if err := json.Unmarshal(input, &plan); err != nil || len(plan.Graph) == 0 || len(plan.Input) == 0 {
			return fmt.Errorf("the plan is not {\"graph\": ..., \"input\": ...}: %.100s", input)
		}
		if t.Since(meta.VersionPlanLists) {
			if err := job.CheckGraphLists(plan.Graph); err != nil {
				return fmt.Errorf("the plan's graph is invalid: %w", err)
			}
		}
		if typed := typedGraph(t, input); typed != nil {
			plan.Graph = typed
		}
		graph, input = withQueue(t, plan.Graph, s.Options.PlanQueue), plan.Input
		if graph, err = applyScope(t, j.Namespace, graph, s.Options.PlanScope); err != nil {
			return err
		}
	}
	return createChild(t, j, j.Ref(i), graph, input)
}

// typedGraph returns the form of a plan's graph that has Go types, or nil. A plan has both forms,
// because its worker does not know the cluster's version.
func typedGraph(t *txn.Tx, doc []byte) []byte {
	if !t.Since(meta.VersionTypedValues) {
		return nil
	}
	if typed := dag.Part(doc, "/typed_graph"); typed[0] == '{' {
		return typed
	}
	return nil
}

// tooNew reports whether a plan is invalid for the release that some replicas may still run.
func tooNew(t *txn.Tx, plan []byte) bool {
	if !t.Since(meta.VersionTypedValues) {
		return dag.Version5Error(plan) != nil
	}
	if !t.Since(meta.VersionAtMostOnce) {
		return dag.Version6Error(plan) != nil
	}
	return !t.Since(meta.VersionUnknownOutcomes) && dag.Version8Error(plan) != nil
}

// withQueue assigns a queue to the steps of a plan that have none. It returns an invalid plan
// unchanged, for the submission to reject.
func withQueue(t *txn.Tx, plan []byte, queue string) []byte {
	if queue == "" {
		return plan
	}
	t.Spend(len(plan) / planBytesPerCost)
	s := dag.Step{Kind: dag.StepJob, Graph: plan}
	if tooNew(t, plan) || s.InheritQueue(queue) != nil {
		return plan
	}
	return s.Graph
}

// applyScope rejects a plan that uses a queue outside a token's scope, and passes the scope on to
// nested plans. It returns an invalid plan unchanged, for the submission to reject.
func applyScope(t *txn.Tx, namespace string, plan []byte, scope []string) ([]byte, error) {
	if scope == nil {
		return plan, nil
	}
	t.Spend(3 * len(plan) / planBytesPerCost)
	if _, err := dag.Decode(plan); err != nil || tooNew(t, plan) {
		return plan, nil
	}
	plan, err := dag.PinQueues(plan, t.Env.Declarations().In(namespace))
	if err == nil {
		plan, err = dag.ScopePlans(plan, scope)
	}
	var g *dag.Graph
	if err == nil {
		g, err = dag.Decode(plan)
	}
	if err != nil {
		return nil, err
	}
	queues, _ := g.Reach()
	if i := slices.IndexFunc(queues, func(q string) bool { return !slices.Contains(scope, q) }); i >= 0 {
		if t.Since(meta.VersionAccounts) {
			return nil, fmt.Errorf("the queue %s is outside the scope of the token that submitted the job, or of its function's worker: use one of %s",
				queues[i], refusal.Truncate(strings.Join(scope, ", "), 1024))
		}
		return nil, fmt.Errorf("the plan uses the queue %s, which is outside the scope of the token that submitted the job", queues[i])
	}
	return plan, nil
}

// planBytesPerCost is how many bytes of a plan are decoded and encoded per unit of entry budget.
const planBytesPerCost = 20

// createChild creates the child job of a step or item.
func createChild(t *txn.Tx, j *job.Job, at record.TaskRef, graph, input []byte) error {
	key, err := lockOf(&j.Plan.Steps[at.Step].Opts, input)
	if err != nil {
		return err
	}
	// A child that replaces a purged one needs other keys, because that one may have been compensated.
	var replaced []byte
	if j.StableIDs && j.Round > 0 {
		replaced = slices.Clone(t.Get(record.KeyChild(at)))
	}
	id, depth := ChildID(t, j, at, "child "+string(replaced), at.Shard), j.Opts.Depth+1
	t.Set(record.KeyChild(at), id[:]) // store the link first, because the child may end as soon as it starts
	err = fmt.Errorf(t.StoredText(
		"child jobs are nested %d deep, the maximum: make the plans less recursive",
		"jobs lie %d deep in each other, and at most that deep: have fewer of them plan others"), depthMax)
	if depth <= depthMax {
		err = submit.SubmitDerived(t, j, id, graph, input, &fsmpb.JobOptions{
			Parent: j.ID[:], ParentStep: at.Step, ParentItem: at.Shard, Depth: depth,
			TimeoutMs: j.Plan.Steps[at.Step].Opts.JobTimeoutMS, Unique: key,
		})
	}
	if err != nil && replaced != nil {
		t.Set(record.KeyChild(at), replaced)
	} else if err != nil {
		t.Del(record.KeyChild(at))
	}
	return err
}

// lockOf returns the unique key of a child with the given input, or nil if its step has no lock.
// Running the child without a key that cannot be read would silently break the exclusion.
func lockOf(o *dag.Options, input []byte) (*fsmpb.Unique, error) {
	if o.LockScope == "" {
		return nil, nil
	}
	key := dag.PartitionOf(input, o.LockBy)
	if key == "" {
		return nil, portable.Errorf("the child's input has no string or number at %q to lock in scope %s; a codec hides it too", o.LockBy, o.LockScope)
	}
	return &fsmpb.Unique{Key: key, OnConflict: fsmpb.Unique_WAIT, SharedScope: o.LockScope}, nil
}

// MayStart reports whether the disks and the quotas allow a step of j, which has the given number of
// unfinished children, to start another. A quota always allows the first, because the parent counts
// toward it too and could otherwise never finish.
func MayStart(t *txn.Tx, j *job.Job, unfinished uint64) bool {
	return !t.DiskPaused() && (unfinished == 0 || !t.AtQuota(j.Namespace))
}

// ChildID returns the ID for a new child. Name and path tell it from the other children of its step.
func ChildID(t *txn.Tx, j *job.Job, at record.TaskRef, name string, path ...uint64) record.JobID {
	if id, ok := submit.StableIDIn(t, j, name, append(path, uint64(at.Step), uint64(j.Steps[at.Step].Epoch))...); ok {
		return id
	}
	return newID(t, j, at)
}

// newID returns an ID for a child that cannot have a stable one.
func newID(t *txn.Tx, j *job.Job, at record.TaskRef) record.JobID {
	cause := []string{"child", string(j.ID[:]), strconv.Itoa(int(at.Step)), strconv.Itoa(int(j.Round))}
	if at.Shard > 0 {
		cause = append(cause, strconv.FormatUint(at.Shard, 10))
	}
	if t.Since(meta.VersionFamily) { // the parent's ID may be reused within a millisecond
		cause = append(cause, strconv.FormatUint(t.Counters().JobsSubmitted, 10))
	}
	return job.DerivedID(t.Wall, cause...)
}

// waits reports whether a step is waiting for its children. Package journal takes the outcomes of a
// function's.
func waits(j *job.Job, i uint32) bool {
	return !j.State.Ended() && j.Steps[i].State == record.TaskWaiting && j.Steps[i].Seq != 0 && !j.Plan.Steps[i].Opts.Durable
}

// paused reports whether a job must neither start children nor act on their ends. Resuming it calls
// FireMany for each step that waits.
func paused(t *txn.Tx, j *job.Job) bool {
	return j.State == record.JobPaused && t.Since(meta.VersionFamily)
}

// JobEnded reports the end of a child job to its parent.
func JobEnded(t *txn.Tx, c *job.Job) {
	switch j, at := workflow.Parent(t, c); {
	case j == nil || !waits(j, at.Step):
	case at.Shard > 0:
		itemEnded(t, c, j, at)
	default:
		collect(t, j, at.Step)
	}
}

// collect ends a waiting step that has one child, if that child has finished.
func collect(t *txn.Tx, j *job.Job, i uint32) {
	if paused(t, j) {
		return
	}
	ref := j.Ref(i)
	switch c := workflow.Child(t, ref); {
	case WrittenOff(t, ref):
		if c == nil || !job.Unsettled(t, c.ID) {
			workflow.CompleteWaitWithError(t, j, i, caughtError(t, ref))
		}
	case c == nil:
		failStep(t, j, i, "its child job was purged")
	case !c.State.Ended():
	case c.State == record.JobSuccess:
		deliver(t, c, j, i)
	case j.Plan.Steps[i].Opts.Settled:
		writeOff(t, c, ref)
		collect(t, j, i)
	default:
		failStep(t, j, i, fmt.Sprintf("job %s %s", c.ID, describeEnd(t, c)))
	}
}

// deliver completes step i of job j with the result of its child c.
func deliver(t *txn.Tx, c, j *job.Job, i uint32) {
	doc, err := payload.OutputDoc(t, c)
	if err != nil {
		failStep(t, j, i, fmt.Sprintf(t.StoredText(
			"cannot read the result of job %s: %v",
			"the result of job %s cannot be had: %v"), c.ID, err))
		return
	}
	workflow.CompleteWait(t, j, i, doc)
}
