package api

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("SaveTask", policy{
	roles: authz.Work, scope: authz.Namespace, target: runningTaskTarget, queues: leasedTask,
})

// SaveTask stores a checkpoint of a running task.
func (s *server) SaveTask(ctx context.Context, req *apiv1.SaveTaskRequest) (*apiv1.SaveTaskResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SaveTask,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.SaveTaskRequest) (*apiv1.SaveTaskResponse, error) {
			id, err := convert.ParseJobID(q.GetJob())
			switch {
			case err != nil:
				return nil, err
			case len(q.GetData()) > fsm.SaveMax:
				return nil, convert.TooLarge(
					"the checkpoint is %d bytes; the maximum is %d: store the data elsewhere and save a reference",
					len(q.GetData()), fsm.SaveMax)
			case !json.Valid(q.GetData()):
				return nil, convert.InvalidJSON("data", q.GetData())
			}
			if err := s.checkAppends(eng, id, q); err != nil {
				return nil, err
			}
			index, err := eng.SaveTask(ctx, &fsmpb.SaveTask{
				Session: eng.SessionOf(q.GetSession()), Fence: &fsmpb.Fence{Index: q.GetFenceIndex(), Pos: q.GetFencePos()},
				Task: fsm.TaskRef{Job: id, Step: q.GetStep(), Shard: q.GetShard()}.Proto(),
				Slot: q.GetSlot(), Name: q.GetName(), Seq: q.GetSeq(), Data: q.GetData(), Owner: q.GetOwner(),
			})
			return &apiv1.SaveTaskResponse{Index: index}, err
		})
}

var _ = declare("TellJob", policy{
	roles: authz.Work, scope: authz.Namespace, target: runningTaskTarget, queues: leasedTask,
})

// TellJob stores the attributes or the value that a running task publishes for its job.
func (s *server) TellJob(ctx context.Context, req *apiv1.TellJobRequest) (*apiv1.TellJobResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.TellJob,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.TellJobRequest) (*apiv1.TellJobResponse, error) {
			id, err := convert.ParseJobID(q.GetJob())
			switch {
			case err != nil:
				return nil, err
			case q.GetShow() != "" && !json.Valid(q.GetValue()):
				return nil, convert.InvalidJSON("value", q.GetValue())
			}
			index, err := eng.TellJob(ctx, &fsmpb.TellJob{
				Session: eng.SessionOf(q.GetSession()), Fence: &fsmpb.Fence{Index: q.GetFence().GetIndex(), Pos: q.GetFence().GetPos()},
				Task:       fsm.TaskRef{Job: id, Step: q.GetStep(), Shard: q.GetShard()}.Proto(),
				Attributes: q.GetAttributes(), Show: q.GetShow(), Value: q.GetValue(),
			})
			return &apiv1.TellJobResponse{Index: index}, err
		})
}

// runningTaskTarget looks up the namespace of the job that a worker's request names.
func runningTaskTarget(s *server, _ *authz.Actor, msg proto.Message) *authz.Target {
	if _, leading := s.host.Leading(); !leading {
		return nil // a follower may not know the job yet; the leader checks again
	}
	at := &authz.Target{ID: msg.(interface{ GetJob() string }).GetJob()}
	if id, err := convert.ParseJobID(at.ID); err == nil {
		at.Namespace, _, _ = s.host.Machine().JobHead(id) // an unknown job counts as out of scope
	}
	return at
}

var _ = declare("ListShown", policy{roles: authz.Read, scope: authz.Namespace})

// ListShown returns the values that a job's tasks have published.
func (s *server) ListShown(ctx context.Context, req *apiv1.ListShownRequest) (*apiv1.ListShownResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListShown, listShown)
}

func listShown(v *fsm.View, q *apiv1.ListShownRequest) (*apiv1.ListShownResponse, error) {
	id, err := existingJob(v, q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, err
	}
	all, err := v.Shown(id)
	res := &apiv1.ListShownResponse{Index: v.Index()}
	for _, one := range all {
		if q.GetName() == "" || q.GetName() == one.Name {
			res.Shown = append(res.Shown, &apiv1.Shown{Name: one.Name, AtMs: one.AtMS, Value: one.Doc})
		}
	}
	return res, err
}

var _ = declare("ListSaved", policy{roles: authz.Read | authz.Work, scope: authz.Namespace})

// ListSaved returns the checkpoints of an unfinished task.
func (s *server) ListSaved(ctx context.Context, req *apiv1.ListSavedRequest) (*apiv1.ListSavedResponse, error) {
	return serveRead(ctx, s, req, req.GetStale(), apiv1connect.FanfoldClient.ListSaved,
		func(v *fsm.View, q *apiv1.ListSavedRequest) (*apiv1.ListSavedResponse, error) {
			if err := mayReadStep(ctx, v, q.GetId(), q.GetNamespace(), q.GetStep()); err != nil {
				return nil, err
			}
			return listSaved(v, q)
		})
}

func listSaved(v *fsm.View, q *apiv1.ListSavedRequest) (*apiv1.ListSavedResponse, error) {
	ref, err := taskOf(v, q.GetId(), q.GetNamespace(), q.GetStep(), q.GetShard())
	if err != nil {
		return nil, err
	}
	all, err := v.Saved(ref)
	res := &apiv1.ListSavedResponse{Index: v.Index()}
	for _, one := range all {
		res.Saved = append(res.Saved, &apiv1.Saved{Slot: one.Slot, Name: one.Name, Data: one.Data, Owner: one.Owner})
	}
	return res, err
}

// taskOf finds a task by job, step and shard. step may be empty for a job with one step.
func taskOf(v *fsm.View, id, namespace, step string, shard uint64) (ref fsm.TaskRef, err error) {
	job, err := existingJob(v, id, namespace)
	if err != nil {
		return ref, err
	}
	n, err := v.Step(job, step)
	if err != nil {
		return ref, convert.Refuse(fsm.CodeNotFound, "the job has no such step; `fanfold job show` lists its steps")
	}
	return fsm.TaskRef{Job: job, Step: n, Shard: shard}, nil
}

var _ = declare("ListTasks", policy{roles: authz.Read, scope: authz.Namespace})

// ListTasks lists a job's tasks. Unless the read is stale, it includes the progress of running
// tasks.
func (s *server) ListTasks(ctx context.Context, req *apiv1.ListTasksRequest) (*apiv1.ListTasksResponse, error) {
	if isStale(req.GetConsistency()) {
		return serveRead(ctx, s, req, true, apiv1connect.FanfoldClient.ListTasks, listTasks)
	}
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ListTasks,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.ListTasksRequest) (*apiv1.ListTasksResponse, error) {
			if _, err := eng.ReadIndex(ctx); err != nil {
				return nil, err
			}
			res, err := withView(ctx, s, q, listTasks)
			if err != nil {
				return nil, err
			}
			return res, addTaskProgress(ctx, eng, res.GetTasks())
		})
}

func listTasks(v *fsm.View, q *apiv1.ListTasksRequest) (*apiv1.ListTasksResponse, error) {
	id, err := convert.ParseJobID(q.GetId())
	if err != nil {
		return nil, err
	}
	ns, size, after, err := convert.ParsePage(q, taskToken)
	if err != nil {
		return nil, err
	}
	if q.GetPageToken() != "" {
		after.Job = id
	}
	state, err := taskStateOf(q.GetState())
	if err != nil {
		return nil, err
	}
	if of, _, err := v.JobHead(id); err != nil {
		return nil, err
	} else if of != ns {
		return nil, notIn(ns, id)
	}
	tasks, next, err := v.Tasks(id, q.GetStep(), state, after, size)
	if err != nil {
		return nil, err
	}
	res := &apiv1.ListTasksResponse{Index: v.Index()}
	for i := range tasks {
		res.Tasks = append(res.Tasks, convert.TaskStatus(&tasks[i]))
	}
	if !next.Job.IsZero() {
		res.NextPageToken = fmt.Sprintf("%d.%d", next.Step, next.Shard)
	}
	return res, nil
}

func taskStateOf(name string) (fsm.TaskState, error) {
	if name == "" {
		return 0, nil
	}
	if s, ok := fsm.ParseTaskState(name); ok {
		return s, nil
	}
	return 0, convert.Invalid("invalid state %.32q: use a task state, such as STARTED, RETRY or DEAD", name)
}

// taskToken parses the page token of ListTasks: the step and shard of the previous page's last
// task.
func taskToken(token string) (after fsm.TaskRef, err error) {
	_, err = fmt.Sscanf(token, "%d.%d", &after.Step, &after.Shard)
	return after, err
}

var _ = declare("ListAttempts", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListAttempts(
	ctx context.Context, req *apiv1.ListAttemptsRequest,
) (*apiv1.ListAttemptsResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListAttempts, listAttempts)
}

func listAttempts(v *fsm.View, q *apiv1.ListAttemptsRequest) (*apiv1.ListAttemptsResponse, error) {
	id, err := convert.ParseJobID(q.GetId())
	if err != nil {
		return nil, err
	}
	ns, size, after, err := convert.ParsePage(q, attemptToken)
	if err != nil {
		return nil, err
	}
	if q.Shard != nil && q.GetStep() == "" {
		return nil, convert.Invalid("shard requires step")
	}
	if q.GetPageToken() != "" {
		after.Ref.Job = id
	}
	if of, _, err := v.JobHead(id); err != nil {
		return nil, err
	} else if of != ns {
		return nil, notIn(ns, id)
	}
	if step := q.GetStep(); step != "" {
		if _, err := v.Step(id, step); err != nil {
			return nil, convert.Refuse(fsm.CodeNotFound, "the job has no such step; `fanfold job show` lists its steps")
		}
	}
	all, next, err := v.Attempts(id, fsm.AttemptFilter{Step: q.GetStep(), Shard: q.Shard, EarlierRuns: q.GetEarlierRuns()}, after, size)
	if err != nil {
		return nil, err
	}
	res := &apiv1.ListAttemptsResponse{Index: v.Index()}
	for i := range all {
		a := convert.Attempt(&all[i])
		if a.State == fsm.TaskSuccess.String() && a.Warning == "" && a.Shard == 0 { // conditions test only whole steps
			if a.Warning, err = v.Warning(all[i].Ref, all[i].Fence); err != nil {
				return nil, err
			}
		}
		res.Attempts = append(res.Attempts, a)
	}
	if !next.Ref.Job.IsZero() {
		res.NextPageToken = fmt.Sprintf("%d.%d.%d", next.Ref.Step, next.Ref.Shard, next.Order)
		if q.GetEarlierRuns() {
			res.NextPageToken += fmt.Sprintf("r%d", next.Run)
		}
	}
	return res, nil
}

func attemptToken(token string) (after fsm.AttemptToken, err error) {
	token, run, hasRun := strings.Cut(token, "r")
	_, err = fmt.Sscanf(token, "%d.%d.%d", &after.Ref.Step, &after.Ref.Shard, &after.Order)
	after.Run = math.MaxUint64 // the current run
	if hasRun && err == nil {
		after.Run, err = strconv.ParseUint(run, 10, 64)
	}
	return after, err
}

var _ = declare("ListLogs", policy{roles: authz.Read, scope: authz.Namespace})

// ListLogs reads a job's log. With wait_ms, it blocks until there are new lines, the job has
// finished, or the wait is over.
func (s *server) ListLogs(ctx context.Context, req *apiv1.ListLogsRequest) (*apiv1.ListLogsResponse, error) {
	if req.GetStale() {
		return serveRead(ctx, s, req, true, apiv1connect.FanfoldClient.ListLogs, listLogs)
	}
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ListLogs, s.listLogs)
}

func (s *server) listLogs(
	ctx context.Context, eng *engine.Engine, q *apiv1.ListLogsRequest,
) (res *apiv1.ListLogsResponse, err error) {
	err = pollJob(ctx, eng, q.GetId(), q.GetWaitMs(), func() (done bool, err error) {
		res, err = withView(ctx, s, q, listLogs)
		return len(res.GetEntries()) > 0 || res.GetMore() || res.GetEnded(), err
	})
	return res, err
}

// pollJob is a long poll. It makes a linearizable read, and repeats it whenever the job changes,
// until the read is done or the wait is over.
func pollJob(ctx context.Context, eng *engine.Engine, job string, waitMS int64, read func() (bool, error)) error {
	id, err := convert.ParseJobID(job)
	if err != nil {
		return err
	}
	wait := min(time.Duration(max(0, waitMS))*time.Millisecond, waitMax)
	w := eng.Watch()
	defer w.Close()
	if wait > 0 {
		if err := w.Add(ctx, id); err != nil {
			return err
		}
	}
	timer := time.NewTimer(wait)
	defer timer.Stop()
	for {
		if _, err := eng.ReadIndex(ctx); err != nil {
			return err
		}
		done, err := read()
		if err != nil || wait == 0 || done {
			return err
		}
		select {
		case <-w.Ready():
			if _, err := w.Take(); err != nil {
				return err
			}
		case <-timer.C:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

func listLogs(v *fsm.View, q *apiv1.ListLogsRequest) (*apiv1.ListLogsResponse, error) {
	id, err := existingJob(v, q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, err
	}
	if q.GetStep() != "" {
		if _, err := taskOf(v, q.GetId(), q.GetNamespace(), q.GetStep(), q.GetShard()); err != nil {
			return nil, err
		}
	}
	size, err := convert.ParsePageSize(q.GetPageSize())
	if err != nil {
		return nil, err
	}
	f := fsm.LogFilter{Step: q.GetStep(), Shard: q.Shard, MinLevel: math.MinInt32}
	if q.MinLevel != nil {
		f.MinLevel = q.GetMinLevel()
	}
	p, err := v.Logs(id, f, q.GetAfter(), size)
	if err != nil {
		return nil, err
	}
	res := &apiv1.ListLogsResponse{Next: p.Next, More: p.More, Ended: p.Ended, Dropped: p.Dropped, Index: v.Index()}
	for i := range p.Lines {
		l := &p.Lines[i]
		res.Entries = append(res.Entries, &apiv1.TaskLogEntry{Step: l.Step, Shard: l.Shard, Attempt: l.Attempt, Run: l.Run,
			Line: &apiv1.LogLine{TimeMs: l.TimeMS, Level: l.Level, Text: l.Text}})
	}
	return res, nil
}
