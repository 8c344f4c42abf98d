package api

import (
	"context"
	"encoding/json"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("SaveTask", policy{roles: authz.Work, scope: authz.Namespace, target: runningTaskTarget})

// SaveTask keeps a checkpoint of a running task.
func (s *server) SaveTask(ctx context.Context, req *connect.Request[apiv1.SaveTaskRequest]) (*connect.Response[apiv1.SaveTaskResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.SaveTask,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.SaveTaskRequest) (*apiv1.SaveTaskResponse, error) {
			id, err := jobIDOf(q.GetJob())
			switch {
			case err != nil:
				return nil, err
			case len(q.GetData()) > fsm.SaveMax:
				return nil, tooLarge("the checkpoint is %d bytes; the maximum is %d: store the data elsewhere and save a reference", len(q.GetData()), fsm.SaveMax)
			case !json.Valid(q.GetData()):
				return nil, invalidJSON("data", q.GetData())
			}
			index, err := eng.SaveTask(ctx, &fsmpb.SaveTask{
				Session: q.GetSession(), Fence: &fsmpb.Fence{Index: q.GetFenceIndex(), Pos: q.GetFencePos()},
				Task: fsm.TaskRef{Job: id, Step: q.GetStep(), Shard: q.GetShard()}.Proto(),
				Slot: q.GetSlot(), Name: q.GetName(), Seq: q.GetSeq(), Data: q.GetData(),
			})
			return &apiv1.SaveTaskResponse{Index: index}, err
		})
}

var _ = declare("TellJob", policy{roles: authz.Work, scope: authz.Namespace, target: runningTaskTarget})

// TellJob keeps what a running task says of its job.
func (s *server) TellJob(ctx context.Context, req *connect.Request[apiv1.TellJobRequest]) (*connect.Response[apiv1.TellJobResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.TellJob,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.TellJobRequest) (*apiv1.TellJobResponse, error) {
			id, err := jobIDOf(q.GetJob())
			if err == nil {
				err = s.steers()
			}
			switch {
			case err != nil:
				return nil, err
			case q.GetShow() != "" && !json.Valid(q.GetValue()):
				return nil, invalidJSON("value", q.GetValue())
			}
			index, err := eng.TellJob(ctx, &fsmpb.TellJob{
				Session: q.GetSession(), Fence: &fsmpb.Fence{Index: q.GetFence().GetIndex(), Pos: q.GetFence().GetPos()},
				Task:       fsm.TaskRef{Job: id, Step: q.GetStep(), Shard: q.GetShard()}.Proto(),
				Attributes: q.GetAttributes(), Show: q.GetShow(), Value: q.GetValue(),
			})
			return &apiv1.TellJobResponse{Index: index}, err
		})
}

// runningTaskTarget looks up the namespace of the job that a worker's request names.
func runningTaskTarget(s *server, _ *actor, msg proto.Message) *place {
	if _, leading := s.h.Leading(); !leading {
		return nil // a follower may not know the job yet; the leader checks again
	}
	at := &place{id: msg.(interface{ GetJob() string }).GetJob()}
	if id, err := jobIDOf(at.id); err == nil {
		at.namespace, _, _ = s.h.Machine().JobHead(id) // an unknown job counts as out of scope
	}
	return at
}

var _ = declare("ListShown", policy{roles: authz.Read, scope: authz.Namespace})

// ListShown reads what a job shows.
func (s *server) ListShown(ctx context.Context, req *connect.Request[apiv1.ListShownRequest]) (*connect.Response[apiv1.ListShownResponse], error) {
	return reading(ctx, s, req, stale(req.Msg.GetConsistency()), apiv1connect.FanfoldClient.ListShown, listShown)
}

func listShown(v *fsm.View, q *apiv1.ListShownRequest) (*apiv1.ListShownResponse, error) {
	id, err := jobIn(v, q.GetId(), q.GetNamespace())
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

// ListSaved reads the checkpoints of a task that is not done.
func (s *server) ListSaved(ctx context.Context, req *connect.Request[apiv1.ListSavedRequest]) (*connect.Response[apiv1.ListSavedResponse], error) {
	return reading(ctx, s, req, req.Msg.GetStale(), apiv1connect.FanfoldClient.ListSaved, listSaved)
}

func listSaved(v *fsm.View, q *apiv1.ListSavedRequest) (*apiv1.ListSavedResponse, error) {
	ref, err := taskOf(v, q.GetId(), q.GetNamespace(), q.GetStep(), q.GetShard())
	if err != nil {
		return nil, err
	}
	all, err := v.Saved(ref)
	res := &apiv1.ListSavedResponse{Index: v.Index()}
	for _, one := range all {
		res.Saved = append(res.Saved, &apiv1.Saved{Slot: one.Slot, Name: one.Name, Data: one.Data})
	}
	return res, err
}

// taskOf finds a task that is named by job, step and shard. step "" is the only step of a job of one.
func taskOf(v *fsm.View, id, namespace, step string, shard uint64) (ref fsm.TaskRef, err error) {
	job, err := jobIn(v, id, namespace)
	if err != nil {
		return ref, err
	}
	n, err := v.Step(job, step)
	if err != nil {
		return ref, refuse(fsm.CodeNotFound, "the job has no such step; `fanfold job show` lists its steps")
	}
	return fsm.TaskRef{Job: job, Step: n, Shard: shard}, nil
}

// jobIn reads a job's id and makes sure that it is of the namespace.
func jobIn(v *fsm.View, id, namespace string) (job fsm.JobID, err error) {
	if job, err = jobIDOf(id); err != nil {
		return job, err
	}
	ns, err := namespaceOf(namespace)
	if err != nil {
		return job, err
	}
	of, _, err := v.JobHead(job)
	if err == nil && of != ns {
		err = notIn(ns, job)
	}
	return job, err
}
