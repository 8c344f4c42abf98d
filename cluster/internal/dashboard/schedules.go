package dashboard

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func (d *dashboard) schedules(ctx context.Context, q url.Values, _ *pageState) (any, error) {
	return call(ctx, d.api.ListSchedules, &apiv1.ListSchedulesRequest{
		Namespace: q.Get("namespace"), PageSize: maxRows, PageToken: q.Get("after"), Consistency: stale,
	})
}

type scheduleView struct {
	*apiv1.ScheduleStatus
	Ticks []*apiv1.PreviewTick
	Runs  []*apiv1.Tick
	Older string // the address of the next page of runs; "" if there is none
	Paged bool   // Runs are the retained jobs, instead of the last ten runs
}

func (v *scheduleView) heading() string { return v.GetSchedule().GetName() }

func (d *dashboard) schedule(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	request := &apiv1.GetScheduleRequest{Namespace: q.Get("namespace"), Name: q.Get("name"), Consistency: stale}
	res, err := call(ctx, d.api.GetSchedule, request)
	if connect.CodeOf(err) == connect.CodeNotFound { // only the leader may have a new one
		request.Consistency = apiv1.Consistency_CONSISTENCY_LINEARIZABLE
		res, err = call(ctx, d.api.GetSchedule, request)
	}
	if err != nil {
		return nil, err
	}
	v := &scheduleView{ScheduleStatus: res.GetSchedule()}
	next, err := call(ctx, d.api.PreviewSchedule, &apiv1.PreviewScheduleRequest{
		What: &apiv1.PreviewScheduleRequest_Name{Name: q.Get("name")}, Namespace: q.Get("namespace"), Count: 5,
	})
	if err == nil && !v.GetSchedule().GetPaused() { // without a leader, the page omits the preview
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

// createSchedule schedules the workflow that its link names, or else a task.
func createSchedule(ctx context.Context, f *form) (saver, error) {
	s := &apiv1.Schedule{
		Namespace: f.namespace, Workflow: f.param("workflow"), Input: new(apiv1.Value),
		Missed: "FIRE_ONCE", Overlap: "SKIP",
	}
	bind(f, "name", "Name", &s.Name, line("")).Required = true
	if s.Workflow == "" {
		bindTask(ctx, f, &s.Graph, "", "")
	} else {
		f.Notes = []string{"Each run starts the workflow " + s.Workflow + "."}
		res, _ := call(ctx, f.api.GetWorkflow, &apiv1.GetWorkflowRequest{Namespace: f.namespace, Name: s.Workflow})
		s.Input.Inline = []byte(res.GetWorkflow().GetExample())
	}
	return bindSchedule(ctx, f, &apiv1.SetScheduleRequest{Schedule: s, CreateOnly: true}), nil
}

func setSchedule(ctx context.Context, f *form) (saver, error) {
	res, err := call(ctx, f.api.GetSchedule, &apiv1.GetScheduleRequest{Namespace: f.namespace, Name: f.name})
	if err != nil {
		return nil, err
	}
	old := res.GetSchedule()
	q := &apiv1.SetScheduleRequest{Schedule: old.GetSchedule(), ExpectedRevision: f.edits(old.GetRevision())}
	return bindSchedule(ctx, f, q), nil
}

func bindSchedule(ctx context.Context, f *form, q *apiv1.SetScheduleRequest) saver {
	s := q.Schedule
	bind(f, "every", "Every", &s.EveryMs, duration("10m"))
	cron := bind(f, "cron", "Or cron (minute hour day month weekday)", &s.Cron, line("0 3 * * *"))
	bind(f, "zone", "Time zone", &s.Zone, line("UTC"))
	bind(f, "missed", "Missed runs", &s.Missed, choice("FIRE_ONCE", "run once", "FIRE_ALL", "run all", "SKIP", "skip"))
	bind(f, "lateness", "A run is missed if it is later than", &s.LateMs, duration("default"))
	bind(f, "overlap", "If the previous job is still running", &s.Overlap, choice("SKIP", "skip",
		"ALLOW", "run concurrently", "QUEUE_ONE", "wait for it to finish", "CANCEL_OLD", "cancel it"))
	bind(f, "jitter", "Jitter", &s.JitterMs, duration("none"))
	if f.r != nil && (s.Cron == "") == (s.EveryMs == 0) {
		cron.Error = "give either an interval or a cron expression"
	}
	input := s.GetInput().GetInline()
	optional := document // an empty field is null
	optional.format = func(doc []byte) string { return strings.TrimPrefix(formatJSON(doc), "null") }
	in := bind(f, "input", "Input (JSON)", &input, optional)
	if len(input) == 0 {
		input = []byte("null")
	}
	if in.isChanged {
		f.doubt(in, f.inputChecker(ctx).Check(statusview.ScheduleInput(s, input)))
	}
	s.Input = &apiv1.Value{Inline: input}
	f.to = address("schedule", "name", s.Name, "namespace", f.namespace)
	return saving(f.api.SetSchedule, q)
}

func triggerSchedule(ctx context.Context, api handler, form url.Values) (string, error) {
	q := &apiv1.TriggerScheduleRequest{Namespace: form.Get("namespace"), Name: form.Get("name"), Id: derivedID(form)}
	_, err := call(ctx, api.TriggerSchedule, q)
	return "", err
}

// maxBackfillJobs limits the jobs that one form creates.
const maxBackfillJobs = 10_000

// backfill creates the jobs of a schedule's past runs, page by page.
func backfill(_ context.Context, f *form) (saver, error) {
	q := &apiv1.BackfillScheduleRequest{Namespace: f.namespace, Name: f.name}
	f.Notes = []string{"Creates the missing jobs for past scheduled runs."}
	bind(f, "from", "From (UTC)", &q.FromMs, instant).Required = true
	to := bind(f, "to", "To (now, if empty)", &q.ToMs, instant)
	now := time.Now().UnixMilli()
	if q.ToMs = cmp.Or(q.ToMs, now-1000); q.ToMs <= q.FromMs || q.ToMs > now {
		to.Error = "the end must be after the start, and not in the future"
	}
	return func(ctx context.Context) error {
		for created := uint64(0); created < maxBackfillJobs; {
			res, err := call(ctx, f.api.BackfillSchedule, q)
			if q.FromMs = res.GetNextMs(); q.FromMs == 0 {
				return err
			}
			created += res.GetCreated()
		}
		return fmt.Errorf("at least %d jobs were created: when they have finished, continue at %s",
			maxBackfillJobs, instant.format(q.FromMs))
	}, nil
}
