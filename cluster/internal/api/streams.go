package api

import (
	"context"
	"encoding/json"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("AppendStream", policy{
	roles: authz.Work, scope: authz.Namespace, target: runningTaskTarget, queues: leasedTask,
})

// AppendStream stores values that a running task appends to output streams.
func (s *server) AppendStream(
	ctx context.Context, req *apiv1.AppendStreamRequest,
) (*apiv1.AppendStreamResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.AppendStream, appendStream)
}

func appendStream(
	ctx context.Context, eng *engine.Engine, q *apiv1.AppendStreamRequest,
) (*apiv1.AppendStreamResponse, error) {
	id, err := convert.ParseJobID(q.GetJob())
	if err != nil {
		return nil, err
	}
	c := &fsmpb.AppendStream{
		Session:  eng.SessionOf(q.GetSession()),
		Fence:    &fsmpb.Fence{Index: q.GetFence().GetIndex(), Pos: q.GetFence().GetPos()},
		Task:     fsm.TaskRef{Job: id, Step: q.GetStep(), Shard: q.GetShard()}.Proto(),
		Sequence: q.GetSequence(),
		Overflow: q.GetOverflow(),
	}
	for _, b := range q.GetBatches() {
		if !json.Valid(b.GetValues()) {
			return nil, convert.InvalidJSON("values", b.GetValues())
		}
		c.Batches = append(c.Batches, &fsmpb.StreamBatch{
			Name: b.Name, Values: b.Values, TopLevel: b.TopLevel, Saves: b.Saves, SubStep: b.SubStep, Owner: b.Owner,
		})
	}
	if r := fsm.ValidateStreamBatches(c.Batches); r != nil {
		return nil, r
	}
	index, err := eng.AppendStream(ctx, c)
	return &apiv1.AppendStreamResponse{Index: index}, err
}

// lostAppends reports whether a restore has lost values of a session's running attempts. They must
// then neither succeed nor save, or those values would never be appended again.
func (s *server) lostAppends(session uint64, counts ...fsm.AppendCount) (bool, error) {
	if session == 0 || len(counts) == 0 {
		return false, nil
	}
	return s.host.Machine().LostAppends(session, counts)
}

// checkAppends rejects a checkpoint that would cover lost values.
func (s *server) checkAppends(eng *engine.Engine, id fsm.JobID, q *apiv1.SaveTaskRequest) error {
	if q.GetAppends() == 0 {
		return nil
	}
	lost, err := s.lostAppends(eng.SessionOf(q.GetSession()), fsm.AppendCount{
		Task:  fsm.TaskRef{Job: id, Step: q.GetStep(), Shard: q.GetShard()},
		Fence: fsm.Fence{Index: q.GetFenceIndex(), Pos: q.GetFencePos()},
		Count: q.GetAppends(),
	})
	if lost {
		return convert.Refuse(fsm.CodeConflict, "a restore has lost stream values of this attempt: it must run again")
	}
	return err
}

func appendCounts(hello *apiv1.Hello) (all []fsm.AppendCount) {
	for _, c := range hello.GetAppends() {
		task := fsm.TaskRef{Step: c.GetTask().GetStep(), Shard: c.GetTask().GetShard()}
		copy(task.Job[:], c.GetTask().GetJob())
		all = append(all, fsm.AppendCount{Task: task, Fence: convert.ParseFence(c.GetFence()), Count: c.GetCount()})
	}
	return all
}

var _ = declare("ReadStream", policy{roles: authz.Read, scope: authz.Namespace})

// ReadStream reads a job's output streams. With wait_ms, it blocks until there are new events, the
// job has finished, or the wait is over.
func (s *server) ReadStream(ctx context.Context, req *apiv1.ReadStreamRequest) (*apiv1.ReadStreamResponse, error) {
	if req.GetStale() {
		return serveRead(ctx, s, req, true, apiv1connect.FanfoldClient.ReadStream, readStream)
	}
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.ReadStream, s.readStream)
}

func (s *server) readStream(
	ctx context.Context, eng *engine.Engine, q *apiv1.ReadStreamRequest,
) (res *apiv1.ReadStreamResponse, err error) {
	err = pollJob(ctx, eng, q.GetId(), q.GetWaitMs(), func() (done bool, err error) {
		res, err = withView(ctx, s, q, readStream)
		// The events of other streams also end the wait, or each change would scan them again.
		return res.GetCursor() != q.GetCursor() || res.GetEnd() != "", err
	})
	return res, err
}

func readStream(v *fsm.View, q *apiv1.ReadStreamRequest) (*apiv1.ReadStreamResponse, error) {
	id, err := existingJob(v, q.GetId(), q.GetNamespace())
	if err != nil {
		return nil, err
	}
	if q.GetName() != "" && !dag.ValidName(q.GetName()) {
		return nil, convert.Invalid("invalid stream name %.64q", q.GetName())
	}
	p, err := v.ReadStream(id, fsm.StreamQuery{Name: q.GetName(), Cursor: q.GetCursor(), Tail: q.GetTail()})
	if err != nil {
		return nil, err
	}
	res := &apiv1.ReadStreamResponse{Cursor: p.Cursor, More: p.More, End: p.End, Partial: p.Partial, Index: v.Index()}
	for _, e := range p.Events {
		res.Events = append(res.Events, &apiv1.StreamEvent{
			Id: e.ID, Cursor: e.Cursor, Name: e.Name, Values: e.Values, Withdrawn: e.Withdrawn, Source: e.Source,
		})
	}
	return res, nil
}
