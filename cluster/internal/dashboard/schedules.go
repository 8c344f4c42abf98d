package dashboard

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

type schedulesView struct {
	Schedules []*apiv1.ScheduleStatus
	Next      string
}

func (d *dashboard) schedules(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	res, err := call(ctx, d.api.ListSchedules, &apiv1.ListSchedulesRequest{
		Namespace: q.Get("namespace"), PageSize: maxRows, PageToken: q.Get("after"), Consistency: stale,
	})
	if err != nil {
		return nil, err
	}
	return &schedulesView{Schedules: res.GetSchedules(), Next: res.GetNextPageToken()}, nil
}

type scheduleView struct {
	*apiv1.ScheduleStatus
	Ticks []*apiv1.PreviewTick
	Input string
	Runs  []*apiv1.Tick
	Older string // the address of the next page of runs; "" if there is none
	Paged bool   // Runs are the retained jobs, instead of the last ten runs
}

func (v *scheduleView) heading() string { return v.GetSchedule().GetName() }

func (d *dashboard) schedule(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	res, err := call(ctx, d.api.GetSchedule, &apiv1.GetScheduleRequest{Namespace: q.Get("namespace"), Name: q.Get("name"), Consistency: stale})
	if err != nil {
		return nil, err
	}
	v := &scheduleView{ScheduleStatus: res.GetSchedule(), Input: string(res.GetSchedule().GetSchedule().GetInput().GetInline())}
	next, err := call(ctx, d.api.PreviewSchedule, &apiv1.PreviewScheduleRequest{
		What: &apiv1.PreviewScheduleRequest_Name{Name: q.Get("name")}, Namespace: q.Get("namespace"), Count: 5,
	})
	if err == nil { // without a leader, the page omits the preview
		v.Ticks = next.GetTicks()
	}
	if q.Get("runs") == "all" {
		return v, d.retainedRuns(ctx, v, q)
	}
	v.Runs = v.GetRecent()
	v.Older = address("schedule", "namespace", q.Get("namespace"), "name", q.Get("name"), "runs", "all")
	return v, nil
}

// runsTimeout limits the search for one page of a schedule's jobs.
const runsTimeout = time.Second

// retainedRuns finds a page of a schedule's jobs. No filter selects exactly those, so it searches for
// the schedule's name, and drops the jobs that only mention it.
func (d *dashboard) retainedRuns(ctx context.Context, v *scheduleView, q url.Values) error {
	v.Paged = true
	name := v.GetSchedule().GetName()
	request := &apiv1.ListJobsRequest{
		Namespace: q.Get("namespace"), Text: name, PageToken: q.Get("after"), PageSize: maxRows, Consistency: stale,
	}
	for end := time.Now().Add(runsTimeout); len(v.Runs) < maxRows && time.Now().Before(end); {
		res, err := call(ctx, d.api.ListJobs, request)
		if err != nil {
			return err
		}
		for _, j := range res.GetJobs() {
			if j.GetSchedule() == name && j.GetPartOf() == "" {
				v.Runs = append(v.Runs, runOf(j))
			}
		}
		if request.PageToken = res.GetNextPageToken(); request.PageToken == "" {
			return nil
		}
	}
	v.Older = address("schedule", "namespace", request.Namespace, "name", name,
		"runs", "all", "after", request.PageToken)
	return nil
}

// runOf describes a schedule's job as one of its runs.
func runOf(j *apiv1.JobStatus) *apiv1.Tick {
	run := &apiv1.Tick{
		TickMs: j.GetTickMs(), Job: j.GetId(), State: j.GetState(), Error: j.GetError().GetMessage(),
		DurationMs: elapsed(j.GetCreatedMs(), j.GetFinishedMs()),
	}
	if fork := j.GetReplacedBy(); fork != "" {
		run.Reason = "replaced by job " + fork
	}
	return run
}

// setSchedule creates a schedule, or changes the times and input of an existing one.
func setSchedule(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	ns, name := form.Get("namespace"), strings.TrimSpace(form.Get("name"))
	s := &apiv1.Schedule{Namespace: ns, Name: name, Input: &apiv1.Value{Inline: []byte("null")}}
	if s.Workflow = form.Get("workflow"); s.Workflow == "" && form.Get("task") == "" {
		stored, err := call(ctx, api.GetSchedule, &apiv1.GetScheduleRequest{Namespace: ns, Name: name})
		if err != nil {
			return "", err
		}
		s = stored.GetSchedule().GetSchedule()
	} else if s.Workflow == "" {
		graph, err := oneTask(strings.TrimSpace(form.Get("task")), form.Get("queue"))
		if err != nil {
			return "", err
		}
		s.Graph = graph
	}
	every, err := durationField(form, "every")
	if err != nil {
		return "", err
	}
	jitter, err := durationField(form, "jitter")
	if err != nil {
		return "", err
	}
	s.Cron, s.Zone = strings.TrimSpace(form.Get("cron")), strings.TrimSpace(form.Get("zone"))
	s.EveryMs, s.JitterMs = every, jitter
	s.Missed, s.Overlap = form.Get("missed"), form.Get("overlap")
	if strings.TrimSpace(form.Get("input")) != "" {
		input, err := inputField(form)
		if err != nil {
			return "", err
		}
		s.Input = &apiv1.Value{Inline: input}
	}
	if _, err := call(ctx, api.SetSchedule, &apiv1.SetScheduleRequest{Schedule: s}); err != nil {
		return "", err
	}
	return address("schedule", "name", name, "namespace", ns), nil
}

// maxBackfillJobs limits the jobs that one form creates.
const maxBackfillJobs = 10_000

// backfill creates the jobs of a schedule's past runs, page by page.
func backfill(ctx context.Context, api apiv1connect.FanfoldHandler, form url.Values) (string, error) {
	from, err := timeValue(form, "from")
	to, toErr := timeValue(form, "to")
	if err := errors.Join(err, toErr); err != nil {
		return "", err
	}
	if from == 0 {
		return "", errors.New("a start time is required")
	}
	if to == 0 {
		to = time.Now().UnixMilli() - 1000
	}
	for created := uint64(0); ; {
		res, err := call(ctx, api.BackfillSchedule, &apiv1.BackfillScheduleRequest{
			Namespace: form.Get("namespace"), Name: form.Get("name"), FromMs: from, ToMs: to,
		})
		if err != nil {
			return "", err
		}
		created += res.GetCreated()
		if res.GetNextMs() == 0 {
			return "", nil
		}
		from = res.GetNextMs()
		if created >= maxBackfillJobs {
			return "", fmt.Errorf("%d jobs were created: when they have finished, continue from %s", created, time.UnixMilli(from).UTC().Format(time.DateTime))
		}
	}
}
