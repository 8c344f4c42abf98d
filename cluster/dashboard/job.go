package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/dashboard/items"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

type jobView struct {
	Job     *apiv1.JobStatus
	Steps   []*apiv1.StepStatus
	More    int // steps that are not shown
	Graph   *graph
	Reasons []*apiv1.Reason
	Waits   []signalWait
	Result  string
	Large   bool
	Tasks   []*apiv1.TaskStatus // failed or running tasks, including map items
	Failed  []items.Group       // errors of up to maxFailedTasks tasks
	Times   *timeline
	Events  []event
	Input   value
	Shown   []*apiv1.Shown

	MapReduces []*mapReduceView
}

func (v *jobView) heading() string { return v.Job.GetWorkflow() }

// signalWait is a step that waits for a signal.
type signalWait struct {
	Signal           string
	SinceMs, UntilMs int64 // 0 if unknown
}

// maxSignalWaits limits the waiting steps that a page shows.
const maxSignalWaits = 5

func (d *dashboard) waits(ctx context.Context, job *apiv1.JobStatus) (all []signalWait) {
	for _, s := range job.GetSteps() {
		if s.GetKind() != "signal" || s.GetState() != "WAITING" || len(all) == maxSignalWaits {
			continue
		}
		one := signalWait{Signal: s.GetTask(), UntilMs: s.GetDueMs()}
		why, err := call(ctx, d.api.ExplainTask, &apiv1.ExplainTaskRequest{Id: job.GetId(), Namespace: job.GetNamespace(), Step: s.GetName()})
		if err == nil && len(why.GetReasons()) > 0 {
			one.SinceMs = why.GetReasons()[0].GetSinceMs()
		}
		all = append(all, one)
	}
	return all
}

func (d *dashboard) job(ctx context.Context, q url.Values, state *pageState) (any, error) {
	id, ns := strings.TrimSpace(q.Get("id")), q.Get("namespace")
	res, err := d.getJob(ctx, id, ns, true)
	if err != nil {
		return nil, err
	}
	v := &jobView{Job: res.GetJob(), Steps: res.GetJob().GetSteps(), Result: string(res.GetResult().GetResult()), Large: res.GetResult().GetLarge()}
	v.Graph = layOut(v.Steps)
	if n := len(v.Steps); n > maxSteps {
		v.Steps, v.More = v.Steps[:maxSteps], n-maxSteps
	}
	if v.Job.GetFinishedMs() == 0 {
		why, err := call(ctx, d.api.ExplainTask, &apiv1.ExplainTaskRequest{Id: id, Namespace: ns})
		if err == nil { // optional: the job may have finished, or there may be no leader
			v.Reasons = d.withSuggestion(ctx, v.Job, why)
		}
		v.Waits = d.waits(ctx, v.Job)
	}
	began := time.Now()
	tasks, err := call(ctx, d.api.ListTasks, &apiv1.ListTasksRequest{Id: id, Namespace: ns, PageSize: maxFailedTasks, Consistency: stale})
	if err == nil {
		v.Tasks, v.Failed = tasks.GetTasks(), items.Groups(tasks.GetTasks())
		v.Tasks = v.Tasks[:min(len(v.Tasks), maxRows)]
	}
	rows, err := d.stepTimes(ctx, v.Job)
	if err != nil {
		return nil, err
	}
	v.Times, v.Events = newTimeline(v.Job, rows), d.events(ctx, v.Job, rows)
	if !state.input.read {
		state.input.value, err = d.read(ctx, &apiv1.ReadValueRequest{Id: id, Namespace: ns, What: &apiv1.ReadValueRequest_Input{Input: true}}, maxValueBytes)
		state.input.read = err == nil // optional: the job may have been purged
	}
	v.Input = state.input.value
	shown, err := call(ctx, d.api.ListShown, &apiv1.ListShownRequest{Id: id, Namespace: ns, Consistency: stale})
	if err == nil { // optional, too
		v.Shown = shown.GetShown()
	}
	v.MapReduces = d.mapReduces(ctx, v.Job, state)
	state.recordCost(time.Since(began))
	return v, nil
}

// getJob reads a job from this node's state, or from the leader's if this node does not have it
// yet.
func (d *dashboard) getJob(ctx context.Context, id, ns string, result bool) (*apiv1.GetJobResponse, error) {
	request := &apiv1.GetJobRequest{Id: id, Namespace: ns, Consistency: stale, WithResult: result}
	res, err := call(ctx, d.api.GetJob, request)
	if connect.CodeOf(err) == connect.CodeNotFound {
		request.Consistency = apiv1.Consistency_CONSISTENCY_LINEARIZABLE
		res, err = call(ctx, d.api.GetJob, request)
	}
	return res, err
}

const maxEvents = 100 // the newest are shown

// event is an entry of a job's history.
type event struct {
	At   int64
	What string
	Step string // "" for the job as a whole
	Who  string // worker or user
}

// events returns the history of a job: the attempts of its tasks and its audit events. Map items
// have their own page.
func (d *dashboard) events(ctx context.Context, j *apiv1.JobStatus, rows []bar) []event {
	all := []event{{At: j.GetCreatedMs(), What: "created", Who: j.GetSchedule()}}
	for _, r := range rows {
		if r.Step.GetKind() != "task" {
			if r.Began != 0 {
				all = append(all, event{r.Began, "first item started", r.Name, ""})
			}
			continue
		}
		for _, a := range r.attempts {
			all = append(all, event{a.GetBeganMs(), fmt.Sprintf("attempt %d started", a.GetNumber()), r.Name, a.GetWorker()})
			if a.GetEndedMs() != 0 {
				what := "finished: " + a.GetState()
				if a.GetErrorMessage() != "" {
					what += ", " + a.GetErrorMessage()
				}
				if a.GetWarning() != "" {
					what += ", " + a.GetWarning()
				}
				all = append(all, event{a.GetEndedMs(), what, r.Name, a.GetWorker()})
			}
		}
	}
	done, err := call(ctx, d.api.ListAudit, &apiv1.ListAuditRequest{
		Namespace: j.GetNamespace(), Text: j.GetId(), SinceMs: j.GetCreatedMs(), PageSize: maxRows, Consistency: stale,
	})
	if err == nil { // the user may not be allowed to read the audit log
		for _, deed := range done.GetDeeds() {
			all = append(all, event{deed.GetAtMs(), deed.GetCall(), "", cmp.Or(deed.GetWho(), deed.GetCertificate(), deed.GetFrom())})
		}
	}
	if j.GetFinishedMs() != 0 {
		all = append(all, event{At: j.GetFinishedMs(), What: "finished: " + j.GetState()})
	}
	slices.SortStableFunc(all, func(a, b event) int { return cmp.Compare(a.At, b.At) })
	return all[max(0, len(all)-maxEvents):]
}
