package sdk

import (
	"context"
	"fmt"
	"iter"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// Schedule defines periodic (cron) jobs. Each scheduled run, which the API calls a tick, creates
// one job, regardless of failovers. Set exactly one of Cron and Every. The zero value of the other
// fields selects their defaults.
//
// A change of timing recomputes the runs from the current time, but a run that jitter has delayed
// still fires. A start time within a minute of the current time does not shift an existing
// schedule. Switching away from [OverlapQueueOne] drops a deferred run.
//
// If new time zone rules move runs into the past, the newest of them fires at once. If most nodes'
// clocks are reset, cron schedules follow after ten seconds, and never repeat a run.
type Schedule struct {
	// Name identifies the schedule in the client's namespace. Setting the same name again updates
	// it.
	Name string
	// Cron has the fields minute, hour, day of month, month and day of week, optionally preceded by
	// seconds; or it is @hourly, @daily, @weekly, @monthly or @yearly.
	Cron string
	// Every is a fixed interval of at least 1 s, counted from Start or else from the schedule's
	// creation.
	Every time.Duration
	// Zone is the time zone of Cron, such as Europe/Berlin. Default UTC. Across daylight saving
	// changes, a fixed hour runs once per date and a wildcard hour follows elapsed time.
	Zone string
	// Missed is the catch-up policy for runs that could not start in time. Default MissedFireOnce.
	Missed MissedPolicy
	// MissedMax is how many of the newest missed runs MissedFireAll starts. Default 100, maximum
	// 1,000.
	MissedMax int
	// Overlap is the policy for a run that is due while a previous job is running or being
	// compensated. Default OverlapSkip.
	Overlap OverlapPolicy
	// Start and End restrict runs to the interval [Start, End). Default: unrestricted.
	Start, End time.Time
	// Jitter delays each run by up to this much, determined by a hash, but never past the next run.
	// Default 0, maximum 7 days.
	Jitter time.Duration
	// MaxLateness is how late a run may start before it is dropped as missed. Default: unlimited,
	// or 1 min with MissedSkip.
	MaxLateness time.Duration
	// Paused creates the schedule paused. It has no effect on an existing schedule.
	Paused bool
}

// MissedPolicy says what happens to runs that did not start in time, for example because the
// cluster had no quorum.
type MissedPolicy string

const (
	MissedFireOnce MissedPolicy = "FIRE_ONCE" // one job, for the newest missed run
	MissedFireAll  MissedPolicy = "FIRE_ALL"  // one job per missed run, up to MissedMax
	MissedSkip     MissedPolicy = "SKIP"      // no job, unless a run is less than MaxLateness late
)

// OverlapPolicy says what happens to a run that is due while a job of the schedule is running.
type OverlapPolicy string

const (
	OverlapSkip      OverlapPolicy = "SKIP"       // skip the run, or fail a job that has had only errors for an hour
	OverlapAllow     OverlapPolicy = "ALLOW"      // run concurrently
	OverlapQueueOne  OverlapPolicy = "QUEUE_ONE"  // one run waits; further runs are skipped
	OverlapCancelOld OverlapPolicy = "CANCEL_OLD" // cancel the running jobs
)

// ScheduleStatus is a schedule's settings and recent runs.
type ScheduleStatus = apiv1.ScheduleStatus

// Schedule creates or updates a schedule that runs this task periodically (a cron job). Every job
// gets the same input; [Info] has its scheduled time. See [Workflow.Schedule].
func (t *Task[In, Out]) Schedule(ctx context.Context, c *Client, in In, s Schedule, opts ...SubmitOption) error {
	return schedule(ctx, c, t.def, in, &s, opts)
}

// Schedule creates or updates a schedule that runs this workflow periodically (a cron job). It is
// safe to call at every startup: an identical schedule changes nothing, changed times apply from
// now on, and a paused schedule stays paused.
//
// opts apply to each job and override the workflow's own, such as [JobTimeout]. [StartWithin]
// counts from the scheduled time. [JobID], [JobKey], [StartAt], [RunIn], [StartBy] and [WithSignal]
// cause [ErrInvalid]. The input may have at most 256 KiB.
func (w *Workflow[In, Out]) Schedule(ctx context.Context, c *Client, in In, s Schedule, opts ...SubmitOption) error {
	return schedule(ctx, c, &w.def, in, &s, opts)
}

func schedule(ctx context.Context, c *Client, u definition, in any, s *Schedule, opts []SubmitOption) error {
	graph, err := u.encodedGraph()
	if err != nil {
		return err
	}
	input, err := jsontype.Marshal(u.inputType(), in)
	if err != nil {
		return fmt.Errorf("sdk: set schedule %s: %w: input: %w", s.Name, ErrInvalid, err)
	}
	return c.SetSchedule(ctx, *s, RawJob{Graph: graph, Input: input}, append(u.submitDefaults(), opts...)...)
}

// SetSchedule is the untyped form of [Workflow.Schedule].
func (c *Client) SetSchedule(ctx context.Context, s Schedule, job RawJob, opts ...SubmitOption) error {
	message, err := s.message(c.cfg.Namespace)
	if err == nil {
		err = c.setScheduledJob(ctx, message, job, opts)
	}
	if err != nil {
		return fmt.Errorf("sdk: set schedule %s: %w", s.Name, err)
	}
	q := &apiv1.SetScheduleRequest{Schedule: message}
	return c.mutate(ctx, "set schedule "+s.Name, sending(rpc.SetSchedule, q), nil)
}

// message converts the schedule to its API form. It rejects negative values, which the API would
// misread.
func (s *Schedule) message(namespace string) (*apiv1.Schedule, error) {
	if s.Every < 0 || s.Jitter < 0 || s.MaxLateness < 0 || s.MissedMax < 0 {
		return nil, fmt.Errorf("%w: Every, Jitter, MaxLateness and MissedMax must not be negative", ErrInvalid)
	}
	m := &apiv1.Schedule{
		Namespace: namespace, Name: s.Name, Cron: s.Cron, EveryMs: milliseconds(s.Every), Zone: s.Zone,
		Missed: string(s.Missed), MissedMax: uint32(s.MissedMax), Overlap: string(s.Overlap),
		JitterMs: milliseconds(s.Jitter), LateMs: milliseconds(s.MaxLateness), Paused: s.Paused,
	}
	if !s.Start.IsZero() {
		m.StartMs = s.Start.UnixMilli()
	}
	if !s.End.IsZero() {
		m.EndMs = s.End.UnixMilli()
	}
	return m, nil
}

// setScheduledJob adds the job that each run creates to m.
func (c *Client) setScheduledJob(ctx context.Context, m *apiv1.Schedule, job RawJob, opts []SubmitOption) error {
	var own submitSettings
	for _, o := range opts {
		o.submitOption(&own)
	}
	if own.singleJobOnly() {
		return fmt.Errorf("%w: JobID, JobKey, StartAt, RunIn, StartBy and WithSignal apply only to a single job", ErrInvalid)
	}
	large := fmt.Errorf("%w: a schedule's input is limited to %d bytes, because every run copies it: load larger data in a step of the job",
		ErrTooLarge, wire.MaxInline)
	if len(job.Input) > wire.MaxInline {
		return large
	}
	p, err := c.prepare(ctx, job, opts)
	if err != nil {
		return err
	}
	if p.job.Input.GetBlob() != nil { // the codec has made it too large
		return large
	}
	m.Graph = p.job.Graph
	m.Input = p.job.Input
	m.RetainMs = p.job.RetainMs
	m.Options = p.job.Options
	return nil
}

// DeleteSchedule deletes a schedule. Its running jobs continue.
func (c *Client) DeleteSchedule(ctx context.Context, name string) error {
	q := &apiv1.DeleteScheduleRequest{Namespace: c.cfg.Namespace, Name: name}
	return c.mutate(ctx, "delete schedule "+name, sending(rpc.DeleteSchedule, q), ErrNotFound)
}

// PauseSchedule suspends a schedule until [Client.ResumeSchedule]. Runs that fall into the pause do
// not count as missed. note is free text.
func (c *Client) PauseSchedule(ctx context.Context, name, note string) error {
	q := &apiv1.PauseScheduleRequest{Namespace: c.cfg.Namespace, Name: name, Note: note}
	return c.mutate(ctx, "pause schedule "+name, sending(rpc.PauseSchedule, q), nil)
}

// ResumeSchedule resumes a paused schedule from the current time.
func (c *Client) ResumeSchedule(ctx context.Context, name string) error {
	q := &apiv1.ResumeScheduleRequest{Namespace: c.cfg.Namespace, Name: name}
	return c.mutate(ctx, "resume schedule "+name, sending(rpc.ResumeSchedule, q), nil)
}

// TriggerSchedule starts a schedule's job now, regardless of its times, pause and overlap policy,
// and returns the job's ID. tick is the scheduled time that the job sees; zero means now.
func (c *Client) TriggerSchedule(ctx context.Context, name string, tick time.Time) (id string, err error) {
	q := &apiv1.TriggerScheduleRequest{Namespace: c.cfg.Namespace, Name: name, Id: NewJobID()}
	if !tick.IsZero() {
		q.TickMs = tick.UnixMilli()
	}
	err = c.mutate(ctx, "trigger schedule "+name, sending(rpc.TriggerSchedule, q), nil)
	return q.Id, err
}

// Backfill is the result of [Client.BackfillSchedule].
type Backfill struct {
	Created  int // jobs created
	Existing int // runs whose job already existed
}

// BackfillSchedule creates the jobs of all runs in [from, to), regardless of pause and overlap
// policy. to must not be in the future. Runs that already have a job are skipped, so an interrupted
// call can be repeated.
func (c *Client) BackfillSchedule(ctx context.Context, name string, from, to time.Time) (done Backfill, err error) {
	q := &apiv1.BackfillScheduleRequest{Namespace: c.cfg.Namespace, Name: name, FromMs: from.UnixMilli(), ToMs: to.UnixMilli()}
	for {
		var res *apiv1.BackfillScheduleResponse
		err := c.mutate(ctx, "backfill schedule "+name, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			answer, err := api.BackfillSchedule(ctx, q)
			if err == nil {
				res = answer
			}
			return err
		}, nil)
		if err != nil {
			return done, err
		}
		done.Created += int(res.Created)
		done.Existing += int(res.Existing)
		if res.NextMs == 0 {
			return done, nil
		}
		q.FromMs = res.NextMs
	}
}

// PreviewTick is a future run of a schedule.
type PreviewTick struct {
	Tick  time.Time // in the schedule's zone
	Fired time.Time // including jitter
}

// PreviewSchedule lists the next n runs, at most 1,000, starting at the given time; zero means now.
// If s has neither Cron nor Every, it previews the stored schedule with that name.
func (c *Client) PreviewSchedule(ctx context.Context, s Schedule, from time.Time, n int) (ticks []PreviewTick, err error) {
	q := &apiv1.PreviewScheduleRequest{Namespace: c.cfg.Namespace, Count: uint32(max(n, 1)), What: &apiv1.PreviewScheduleRequest_Name{Name: s.Name}}
	if !from.IsZero() {
		q.FromMs = from.UnixMilli()
	}
	if s.Cron != "" || s.Every != 0 {
		m, err := s.message(c.cfg.Namespace)
		if err != nil {
			return nil, fmt.Errorf("sdk: preview schedule: %w", err)
		}
		q.What = &apiv1.PreviewScheduleRequest_Schedule{Schedule: m}
	}
	err = c.mutate(ctx, "preview schedule "+s.Name, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.PreviewSchedule(ctx, q)
		if err != nil {
			return err
		}
		ticks = nil
		for _, t := range res.Ticks {
			at, err := time.Parse(time.RFC3339, t.Local)
			if err != nil {
				return err
			}
			ticks = append(ticks, PreviewTick{Tick: at.Add(time.Duration(t.TickMs%1000) * time.Millisecond), Fired: time.UnixMilli(t.DueMs).In(at.Location())})
		}
		return nil
	}, nil)
	return ticks, err
}

// GetSchedule returns a schedule's current status. The read is linearizable.
func (c *Client) GetSchedule(ctx context.Context, name string) (status *ScheduleStatus, err error) {
	err = c.mutate(ctx, "get schedule "+name, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.GetSchedule(ctx, &apiv1.GetScheduleRequest{Namespace: c.cfg.Namespace, Name: name})
		if err == nil {
			status = res.Schedule
		}
		return err
	}, nil)
	return status, err
}

// Schedules yields the schedules of the client's namespace by name, without graphs and inputs.
func (c *Client) Schedules(ctx context.Context) iter.Seq2[*ScheduleStatus, error] {
	return pages(ctx, c, "list schedules",
		func(ctx context.Context, api apiv1connect.FanfoldClient, token string) ([]*ScheduleStatus, string, error) {
			res, err := api.ListSchedules(ctx, &apiv1.ListSchedulesRequest{Namespace: c.cfg.Namespace, PageToken: token})
			if err != nil {
				return nil, "", err
			}
			return res.Schedules, res.NextPageToken, nil
		})
}
