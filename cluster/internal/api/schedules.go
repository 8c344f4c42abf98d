package api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/oklog/ulid/v2"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/cluster/internal/problems"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	previewDefault = 10
	previewMax     = 1000
)

// scheduleIn validates the namespace and name of a schedule, and returns the namespace.
func scheduleIn(namespace, name string) (string, error) {
	ns, err := convert.ParseNamespace(namespace)
	if err != nil {
		return "", err
	}
	return ns, convert.CheckName("schedule", name)
}

var _ = declare("SetSchedule", policy{
	roles: authz.Operate, scope: authz.Namespace, audit: true, target: setScheduleTarget, queues: setScheduleQueues,
})

// SetSchedule creates or updates a schedule, and stores the rules of its time zone with it.
func (s *server) SetSchedule(ctx context.Context, req *apiv1.SetScheduleRequest) (*apiv1.SetScheduleResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SetSchedule,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.SetScheduleRequest) (*apiv1.SetScheduleResponse, error) {
			schedule := q.GetSchedule()
			if byName(schedule) {
				w, err := s.lookUp(ctx, eng, schedule)
				if err != nil {
					return nil, err
				}
				schedule = proto.CloneOf(schedule) // the original may still be forwarded
				schedule.Graph = w.Graph
			}
			set, err := s.scheduleOf(schedule, s.callScope(ctx))
			if err != nil {
				return nil, err
			}
			set.ByName = byName(q.GetSchedule())
			want, err := s.admit(condition{q.GetCreateOnly(), q.GetExpectedRevision()}, "a schedule", set)
			if err != nil {
				return nil, err
			}
			set.CreateOnly = want.createOnly
			set.ExpectedRevision = want.revision
			existing, index, err := eng.SetSchedule(ctx, set)
			return &apiv1.SetScheduleResponse{Existing: existing, Index: index}, err
		})
}

func byName(s *apiv1.Schedule) bool { return len(s.GetGraph()) == 0 && s.GetWorkflow() != "" }

func setScheduleTarget(s *server, a *authz.Actor, msg proto.Message) *authz.Target {
	schedule := msg.(*apiv1.SetScheduleRequest).GetSchedule()
	at := &authz.Target{Namespace: convert.NamespaceOrDefault(schedule.GetNamespace())}
	if schedule != nil {
		at.Queues = slices.Clip(s.pinQueues(a, at.Namespace, &schedule.Graph))
	}
	return at
}

// setScheduleQueues adds the queues of the schedule that is replaced, and of the new one's batch.
func setScheduleQueues(e *affectedQueues, msg proto.Message) {
	schedule := msg.(*apiv1.SetScheduleRequest).GetSchedule()
	if byName(schedule) { // a deploy may move it
		e.addAny()
	}
	e.addSchedule(schedule.GetName())
	e.addBatch(schedule.GetOptions().GetBatch())
}

// scheduleQueues adds the queues of the stored schedule that a request names.
func scheduleQueues(e *affectedQueues, msg proto.Message) {
	e.addSchedule(msg.(interface{ GetName() string }).GetName())
}

var _ = declare("DeleteSchedule", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: scheduleQueues})

func (s *server) DeleteSchedule(
	ctx context.Context, req *apiv1.DeleteScheduleRequest,
) (*apiv1.DeleteScheduleResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.DeleteSchedule,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.DeleteScheduleRequest) (*apiv1.DeleteScheduleResponse, error) {
			ns, err := scheduleIn(q.GetNamespace(), q.GetName())
			if err != nil {
				return nil, err
			}
			index, err := eng.DeleteSchedule(ctx, ns, q.GetName())
			return &apiv1.DeleteScheduleResponse{Index: index}, err
		})
}

var _ = declare("PauseSchedule", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: scheduleQueues})

func (s *server) PauseSchedule(
	ctx context.Context, req *apiv1.PauseScheduleRequest,
) (*apiv1.PauseScheduleResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PauseSchedule,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.PauseScheduleRequest) (*apiv1.PauseScheduleResponse, error) {
			ns, err := scheduleIn(q.GetNamespace(), q.GetName())
			if err != nil {
				return nil, err
			}
			if len(q.GetNote()) > convert.ReasonMax {
				return nil, convert.TooLarge("the note is %d bytes; the maximum is %d", len(q.GetNote()), convert.ReasonMax)
			}
			index, err := eng.PauseSchedule(ctx, ns, q.GetName(), q.GetNote())
			return &apiv1.PauseScheduleResponse{Index: index}, err
		})
}

var _ = declare("ResumeSchedule", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: scheduleQueues})

func (s *server) ResumeSchedule(
	ctx context.Context, req *apiv1.ResumeScheduleRequest,
) (*apiv1.ResumeScheduleResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ResumeSchedule,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.ResumeScheduleRequest) (*apiv1.ResumeScheduleResponse, error) {
			ns, err := scheduleIn(q.GetNamespace(), q.GetName())
			if err != nil {
				return nil, err
			}
			index, err := eng.ResumeSchedule(ctx, ns, q.GetName())
			return &apiv1.ResumeScheduleResponse{Index: index}, err
		})
}

var _ = declare("TriggerSchedule", policy{
	roles: authz.Operate, scope: authz.Namespace, audit: true, target: creationTarget, queues: scheduleQueues,
})

func (s *server) TriggerSchedule(
	ctx context.Context, req *apiv1.TriggerScheduleRequest,
) (*apiv1.TriggerScheduleResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.TriggerSchedule,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.TriggerScheduleRequest) (*apiv1.TriggerScheduleResponse, error) {
			ns, err := scheduleIn(q.GetNamespace(), q.GetName())
			if err != nil {
				return nil, err
			}
			id := fsm.JobID(ulid.Make())
			if q.GetId() != "" {
				if id, err = convert.ParseJobID(q.GetId()); err != nil {
					return nil, err
				}
			}
			existing, index, err := eng.TriggerSchedule(ctx, ns, q.GetName(), id, q.GetTickMs())
			return &apiv1.TriggerScheduleResponse{Id: id.String(), Existing: existing, Index: index}, err
		})
}

var _ = declare("BackfillSchedule", policy{
	roles: authz.Operate, scope: authz.Namespace, audit: true, queues: scheduleQueues,
})

func (s *server) BackfillSchedule(
	ctx context.Context, req *apiv1.BackfillScheduleRequest,
) (*apiv1.BackfillScheduleResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.BackfillSchedule,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.BackfillScheduleRequest) (*apiv1.BackfillScheduleResponse, error) {
			ns, err := scheduleIn(q.GetNamespace(), q.GetName())
			if err != nil {
				return nil, err
			}
			if err := cmp.Or(convert.CheckTimestamp("from_ms", q.GetFromMs()),
				convert.CheckTimestamp("to_ms", q.GetToMs())); err != nil {
				return nil, err
			}
			made, present, next, index, err := eng.BackfillSchedule(ctx, ns, q.GetName(), q.GetFromMs(), q.GetToMs())
			return &apiv1.BackfillScheduleResponse{Created: made, Existing: present, NextMs: next, Index: index}, err
		})
}

var _ = declare("PreviewSchedule", policy{roles: authz.Read, scope: authz.Namespace, target: previewScheduleTarget})

// PreviewSchedule lists a schedule's next runs. For a schedule that is given in the request, it
// needs no leader.
func (s *server) PreviewSchedule(
	ctx context.Context, req *apiv1.PreviewScheduleRequest,
) (*apiv1.PreviewScheduleResponse, error) {
	if req.GetSchedule() == nil {
		return serveRead(ctx, s, req, false, apiv1connect.FanfoldClient.PreviewSchedule, previewStored)
	}
	if err := s.authorize(ctx, req); err != nil {
		return nil, s.fail(err)
	}
	after, n, err := previewSpan(req)
	if err != nil {
		return nil, s.fail(err)
	}
	set, err := s.timesOf(req.GetSchedule())
	if err != nil {
		return nil, s.fail(err)
	}
	ticks, err := fsm.PreviewSchedule(set, after, n)
	if err != nil {
		return nil, s.fail(err)
	}
	return previewAnswer(ticks), nil
}

func previewScheduleTarget(_ *server, _ *authz.Actor, msg proto.Message) *authz.Target {
	q := msg.(*apiv1.PreviewScheduleRequest)
	if q.GetSchedule() != nil {
		return &authz.Target{Namespace: convert.NamespaceOrDefault(q.GetSchedule().GetNamespace())}
	}
	return &authz.Target{Namespace: convert.NamespaceOrDefault(q.GetNamespace())}
}

func previewStored(v *fsm.View, q *apiv1.PreviewScheduleRequest) (*apiv1.PreviewScheduleResponse, error) {
	ns, err := scheduleIn(q.GetNamespace(), q.GetName())
	if err != nil {
		return nil, err
	}
	after, n, err := previewSpan(q)
	if err != nil {
		return nil, err
	}
	ticks, err := v.PreviewSchedule(ns, q.GetName(), after, n)
	if err != nil {
		return nil, noSchedule(err, ns, q.GetName())
	}
	return previewAnswer(ticks), nil
}

func previewSpan(q *apiv1.PreviewScheduleRequest) (afterMS int64, n int, err error) {
	from := q.GetFromMs()
	if err := convert.CheckTimestamp("from_ms", from); err != nil {
		return 0, 0, err
	}
	if from == 0 {
		from = time.Now().UnixMilli()
	}
	n = cmp.Or(int(q.GetCount()), previewDefault)
	if n > previewMax {
		return 0, 0, convert.Invalid("a preview takes a count of up to %d runs and a start time in Unix milliseconds", previewMax)
	}
	return from - 1, n, nil
}

func previewAnswer(ticks []fsm.TickView) *apiv1.PreviewScheduleResponse {
	res := new(apiv1.PreviewScheduleResponse)
	for _, t := range ticks {
		res.Ticks = append(res.Ticks, &apiv1.PreviewTick{TickMs: t.TickMS, DueMs: t.DueMS, Local: t.Local.Format(time.RFC3339)})
	}
	return res
}

func noSchedule(err error, namespace, name string) error {
	if errors.Is(err, fsm.ErrNotFound) {
		return convert.Refuse(fsm.CodeNotFound,
			"no schedule "+name+" in namespace "+namespace+"; list schedules with `fanfold schedule list`")
	}
	return err
}

var _ = declare("GetSchedule", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) GetSchedule(ctx context.Context, req *apiv1.GetScheduleRequest) (*apiv1.GetScheduleResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.GetSchedule,
		func(v *fsm.View, q *apiv1.GetScheduleRequest) (*apiv1.GetScheduleResponse, error) {
			ns, err := scheduleIn(q.GetNamespace(), q.GetName())
			if err != nil {
				return nil, err
			}
			view, err := v.Schedule(ns, q.GetName())
			if err != nil {
				return nil, noSchedule(err, ns, q.GetName())
			}
			status, err := s.scheduleStatus(v, view, true)
			return &apiv1.GetScheduleResponse{Schedule: status, Index: v.Index()}, err
		})
}

var _ = declare("ListSchedules", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListSchedules(
	ctx context.Context, req *apiv1.ListSchedulesRequest,
) (*apiv1.ListSchedulesResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListSchedules,
		func(v *fsm.View, q *apiv1.ListSchedulesRequest) (*apiv1.ListSchedulesResponse, error) {
			ns, size, after, err := convert.ParsePage(q, func(name string) (string, error) { return name, nil })
			if err != nil {
				return nil, err
			}
			all, next, err := v.Schedules(ns, after, size)
			if err != nil {
				return nil, err
			}
			res := &apiv1.ListSchedulesResponse{NextPageToken: next, Index: v.Index()}
			for _, view := range all {
				status, err := s.scheduleStatus(v, view, false)
				if err != nil {
					return nil, err
				}
				res.Schedules = append(res.Schedules, status)
			}
			return res, nil
		})
}

// scheduleStatus converts a schedule, and describes the jobs of its runs. Unless whole is set, it
// reads only the newest job.
func (s *server) scheduleStatus(v *fsm.View, view *fsm.ScheduleView, whole bool) (*apiv1.ScheduleStatus, error) {
	status := convert.ScheduleStatus(view, whole)
	for i, tick := range status.GetRecent() {
		if tick.GetJob() == "" {
			continue
		}
		run, err := v.ScheduledRun(view, view.Recent[i].Job)
		if err != nil {
			return nil, err
		}
		tick.JobDeleted = run.Deleted
		if !run.ReplacedBy.IsZero() {
			tick.Reason = "replaced by job " + run.ReplacedBy.String()
		}
		if run.State != 0 {
			tick.State = run.State.String()
			tick.DurationMs = max(0, cmp.Or(run.FinishedMS, s.wallMS())-run.CreatedMS)
			tick.Error = problems.RunError(run)
		}
		if !whole {
			break
		}
	}
	return status, nil
}

// scheduleOf validates and converts a schedule. The state machine validates its timing.
func (s *server) scheduleOf(p *apiv1.Schedule, scope []string) (*fsmpb.SetSchedule, error) {
	set, err := s.timesOf(p)
	if err != nil {
		return nil, err
	}
	if err := convert.CheckName("schedule", p.GetName()); err != nil {
		return nil, err
	}
	if err := s.graphs.check(p.GetGraph()); err != nil {
		return nil, err
	}
	if set.Input, err = convert.ParseValue("the input", p.GetInput()); err != nil {
		return nil, err
	}
	if err := convert.CheckRetention("retain_ms", p.GetRetainMs()); err != nil {
		return nil, err
	}
	set.Graph, set.RetainMs = p.GetGraph(), p.GetRetainMs()
	set.Options, err = convert.ParseJobOptions(p.GetOptions(), nil)
	set.Options = convert.WithCallScope(set.Options, scope)
	return set, err
}

// timesOf converts the timing fields of a schedule. A preview needs nothing else, not even a name.
func (s *server) timesOf(p *apiv1.Schedule) (*fsmpb.SetSchedule, error) {
	ns, err := convert.ParseNamespace(p.GetNamespace())
	if err != nil {
		return nil, err
	}
	if err := cmp.Or(convert.CheckTimestamp("start_ms", p.GetStartMs()),
		convert.CheckTimestamp("end_ms", p.GetEndMs())); err != nil {
		return nil, err
	}
	set := &fsmpb.SetSchedule{
		Namespace: ns, Name: p.GetName(), Cron: p.GetCron(), EveryMs: p.GetEveryMs(), Zone: p.GetZone(),
		MissedMax: p.GetMissedMax(), StartMs: p.GetStartMs(), EndMs: p.GetEndMs(), JitterMs: p.GetJitterMs(), LateMs: p.GetLateMs(),
		Paused: p.GetPaused(),
	}
	set.Name = cmp.Or(set.Name, "preview")
	set.Cron = fsm.WholeCron(set.Cron, ns+"/"+set.Name) // the same seed as in the state machine
	if set.Zone == "UTC" {
		set.Zone = ""
	}
	if set.Zone != "" {
		if set.ZoneData, set.ZoneRelease, err = s.zoneRules(set.Zone); err != nil {
			return nil, err
		}
	}
	missed, ok := fsmpb.Missed_value["MISSED_"+orDefault(p.GetMissed(), "FIRE_ONCE")]
	if !ok {
		return nil, convert.Invalid("invalid missed policy %.32q: use FIRE_ONCE, FIRE_ALL or SKIP", p.GetMissed())
	}
	overlap, ok := fsmpb.Overlap_value["OVERLAP_"+orDefault(p.GetOverlap(), "SKIP")]
	if !ok {
		return nil, convert.Invalid("invalid overlap policy %.32q: use SKIP, ALLOW, QUEUE_ONE or CANCEL_OLD", p.GetOverlap())
	}
	set.Missed, set.Overlap = fsmpb.Missed(missed), fsmpb.Overlap(overlap)
	return set, nil
}

func orDefault(name, otherwise string) string {
	if name == "" {
		return otherwise
	}
	return name
}

// zoneRules returns the rules of a time zone: the replicated ones if there are any, and otherwise
// this node's. release is empty until the cluster's version supports it.
func (s *server) zoneRules(name string) (rules []byte, release string, err error) {
	v := s.host.Machine().View()
	defer v.Close()
	if release, rules, err = v.ZoneRules(name); err == nil {
		return rules, release, nil
	}
	if rules, release, err = s.cfg.Zones().Load(name); err != nil {
		return nil, "", convert.Invalid("%v", err)
	}
	return rules, release, nil
}
