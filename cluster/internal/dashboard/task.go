package dashboard

import (
	"context"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	logLines = 200  // the page shows this many of the last lines
	logPage  = 1000 // log records that one call examines
	maxSaved = 50   // saved sub-steps that are shown
)

// taskView describes a step or one of its items, on the task page or as the job page's selection.
type taskView struct {
	Job      *apiv1.JobStatus
	Step     *apiv1.StepStatus
	Shard    string // "" for the step as a whole
	State    string
	Reasons  []*apiv1.Reason
	Progress *apiv1.Progress

	Input, Result value
	InputChanged  bool // earlier attempts may have had another input

	Attempts []*apiv1.Attempt
	More     bool // there are more attempts
	Saved    []*apiv1.Saved
	Logs     *logTail // nil for a step that needs no worker
}

// task shows one task of a job: a step or, with a shard in the query, one of its items.
func (d *dashboard) task(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	trace, err := d.rootTrace(ctx, strings.TrimSpace(q.Get("id")), q.Get("namespace"))
	if err != nil {
		return nil, err
	}
	step, err := stepOf(trace.Job, q.Get("step"))
	if err != nil {
		return nil, err
	}
	return d.taskOf(ctx, trace.Job, step, strings.TrimSpace(q.Get("shard")), trace.InputChanged, state)
}

func (d *dashboard) taskOf(
	ctx context.Context, j *apiv1.JobStatus, step *apiv1.StepStatus, item string, inputChanged bool, state *pageState,
) (*taskView, error) {
	id, ns, name := j.GetId(), j.GetNamespace(), step.GetName()
	v := &taskView{Job: j, Step: step, Shard: item, InputChanged: inputChanged}
	shard, err := shardOf(item)
	if err != nil {
		return nil, err
	}
	if step.GetKind() == "task" {
		shard, v.Shard = new(uint64), ""
	}
	why, err := call(ctx, d.api.ExplainTask, &apiv1.ExplainTaskRequest{Id: id, Namespace: ns, Step: name, Shard: shard})
	if err != nil {
		return nil, err
	}
	v.State, v.Reasons = why.GetState(), d.withSuggestion(ctx, j, why)
	for _, r := range why.GetReasons() {
		if p := r.GetProgress(); p != nil && r.Shard == nil { // otherwise it is the progress of one item
			v.Progress = p
		}
	}
	d.readStepValues(ctx, v, &state.input)
	if kind := step.GetKind(); kind != "task" && kind != "map" && kind != "fold" {
		return v, nil
	}
	attempts, err := call(ctx, d.api.ListAttempts, &apiv1.ListAttemptsRequest{
		Id: id, Namespace: ns, Step: name, Shard: shard, PageSize: maxRows, Consistency: stale,
	})
	if err != nil {
		return nil, err
	}
	v.Attempts, v.More = attempts.GetAttempts(), attempts.GetNextPageToken() != ""
	if shard != nil {
		saved, err := call(ctx, d.api.ListSaved, &apiv1.ListSavedRequest{Id: id, Namespace: ns, Step: name, Shard: *shard, Stale: true})
		if err != nil {
			return nil, err
		}
		v.Saved = saved.GetSaved()[:min(len(saved.GetSaved()), maxSaved)]
	}
	v.Logs = &state.logs
	return v, v.Logs.follow(ctx, d, &apiv1.ListLogsRequest{Id: id, Namespace: ns, Step: name, Shard: shard})
}

// Finished reports whether the task will not run again unless its job is retried.
func (v *taskView) Finished() bool {
	return slices.Contains([]string{"SUCCESS", "DEAD", "CANCELED", "SKIPPED", "EXPIRED", "UNDONE"}, v.State)
}

// ManyTasks reports whether the view is of a whole map or fold.
func (v *taskView) ManyTasks() bool {
	return v.Shard == "" && (v.Step.GetKind() == "map" || v.Step.GetKind() == "fold")
}

// withSuggestion returns the reasons of an explanation and of its chain. If no worker runs the
// task, it adds a similar task or queue name, in case of a typo.
func (d *dashboard) withSuggestion(ctx context.Context, j *apiv1.JobStatus, why *apiv1.ExplainTaskResponse) []*apiv1.Reason {
	for _, r := range why.GetReasons() {
		if r.GetCode() != "NO_WORKER" {
			continue
		}
		step, err := stepOf(j, why.GetStep())
		if err != nil {
			break
		}
		workers, err := call(ctx, d.api.ListWorkers, &apiv1.ListWorkersRequest{Namespace: j.GetNamespace(), Consistency: stale})
		if err != nil {
			break
		}
		need := statusview.Need{Task: step.GetTask(), Queue: r.GetQueue()}
		if note, misspelled := need.Explain(workers.GetWorkers()); misspelled {
			return append(why.GetReasons(), &apiv1.Reason{Text: note})
		}
		break
	}
	return statusview.Reasons(why)
}

// shardOf parses an item number. It returns nil for "".
func shardOf(text string) (*uint64, error) {
	if text == "" {
		return nil, nil
	}
	n, err := strconv.ParseUint(text, 10, 64)
	if err != nil {
		return nil, notFound("an item must be a number from 0 up")
	}
	return &n, nil
}

// stepOf finds a step by name. "" selects the step of a job that has only one.
func stepOf(j *apiv1.JobStatus, name string) (*apiv1.StepStatus, error) {
	for _, s := range j.GetSteps() {
		if s.GetName() == name || (name == "" && len(j.GetSteps()) == 1) {
			return s, nil
		}
	}
	return nil, notFound("the job has no such step")
}

// logTail is the end of a task's log. Each refresh continues where the last one stopped.
type logTail struct {
	Lines   []*apiv1.TaskLogEntry
	Earlier bool // there are earlier lines
	next    uint64
}

func (l *logTail) follow(ctx context.Context, d *dashboard, q *apiv1.ListLogsRequest) error {
	q.PageSize, q.Stale = logPage, true
	for end := time.Now().Add(time.Second); ; {
		q.After = l.next
		res, err := call(ctx, d.api.ListLogs, q)
		if err != nil {
			return err
		}
		l.next = res.GetNext()
		l.Lines = append(l.Lines, res.GetEntries()...)
		if n := len(l.Lines) - logLines; n > 0 {
			l.Lines, l.Earlier = append([]*apiv1.TaskLogEntry(nil), l.Lines[n:]...), true
		}
		if !res.GetMore() || time.Now().After(end) { // the next refresh continues
			return nil
		}
	}
}

// Position says which task of its step the page shows; it is empty for the step as a whole.
func (v *taskView) Position() string {
	shard, _ := shardOf(v.Shard) // validated by dashboard.task
	if shard == nil {
		return ""
	}
	if dag.NodeOf(*shard).Level > 0 {
		return statusview.ShardName(*shard)
	}
	return "item " + v.Shard
}
