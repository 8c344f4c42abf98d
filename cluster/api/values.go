package api

import (
	"bufio"
	"context"
	"io"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/api/internal/authz"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

var _ = declare("PutChunk", policy{roles: authz.Submit | authz.Work, scope: authz.Unscoped})

// PutChunk uploads a part of a payload. The state machine refuses a value whose blob is not complete.
func (s *server) PutChunk(ctx context.Context, req *connect.Request[apiv1.PutChunkRequest]) (*connect.Response[apiv1.PutChunkResponse], error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PutChunk,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.PutChunkRequest) (*apiv1.PutChunkResponse, error) {
			switch {
			case len(q.GetBlob()) != blobIDBytes:
				return nil, invalid("blob is %d bytes; a blob ID must be %d random bytes", len(q.GetBlob()), blobIDBytes)
			case len(q.GetData()) == 0:
				return nil, invalid("data is empty; a chunk must be 1 to %d bytes", inlineMax)
			case len(q.GetData()) > inlineMax:
				return nil, tooLarge("data is %d bytes; a chunk must be 1 to %d", len(q.GetData()), inlineMax)
			case q.GetIndex() >= chunksMax:
				return nil, tooLarge("chunk %d exceeds the limit of %d MiB: store the data elsewhere and pass a reference", q.GetIndex(), blobMax>>20)
			}
			if r := eng.Refuses(); r != nil && !q.GetResult() {
				return nil, r
			}
			index, err := eng.PutChunk(engine.For(ctx, uploader(actorOf(ctx), req.Header().Get(wire.NamespaceHeader))), &fsmpb.PutChunk{Blob: q.GetBlob(), Index: q.GetIndex(), Data: q.GetData()})
			return &apiv1.PutChunkResponse{Index: index}, err
		})
}

// uploader is the namespace to which an upload is charged: the one that its caller names, if that is one of his; "": none.
func uploader(a *actor, said string) string {
	if a != nil && len(a.bound.Namespaces) > 0 && !a.bound.HasNamespace(said) {
		return a.bound.Namespaces[0]
	}
	if _, err := namespaceOf(said); err != nil {
		return ""
	}
	return said
}

var _ = declare("ReadValue", policy{roles: authz.Read | authz.Work, scope: authz.Namespace})

// ReadValue streams a value in frames of 256 KiB. All of it comes from one view, so it is whole
// whatever happens to the job meanwhile.
func (s *server) ReadValue(ctx context.Context, req *connect.Request[apiv1.ReadValueRequest], stream *connect.ServerStream[apiv1.ReadValueResponse]) error {
	if err := s.may(ctx, req.Msg); err != nil {
		return s.fail(err)
	}
	return s.fail(s.readValue(ctx, req.Msg, req.Header().Get(forwardedHeader) != "", frames{stream}))
}

// readValueAtLeader is readValue on a follower.
func (s *server) readValueAtLeader(ctx context.Context, q *apiv1.ReadValueRequest, out io.Writer) error {
	leader, known := s.h.LeaderAPI()
	if !known {
		return engine.ErrNotLeader
	}
	call, cancel := s.untilDeposed(ctx, leader)
	defer cancel()
	req := connect.NewRequest(q)
	s.markForwarded(ctx, req.Header())
	stream, err := s.peers.client(leader).ReadValue(call, req)
	if err != nil {
		return s.forwardFailed(ctx, leader, err)
	}
	defer stream.Close()
	for stream.Receive() {
		if _, err := out.Write(stream.Msg().GetData()); err != nil {
			return err
		}
	}
	if err := stream.Err(); err != nil {
		return s.forwardFailed(ctx, leader, err)
	}
	return nil
}

func (s *server) readValue(ctx context.Context, q *apiv1.ReadValueRequest, forwarded bool, out io.Writer) error {
	if !stale(q.GetConsistency()) {
		eng, err := s.leading()
		if err != nil && !forwarded {
			return s.readValueAtLeader(ctx, q, out)
		} else if err != nil {
			return err
		}
		if _, err := eng.ReadIndex(ctx); err != nil {
			return err
		}
	}
	id, err := jobIDOf(q.GetId())
	if err != nil {
		return err
	}
	ns, err := namespaceOf(q.GetNamespace())
	if err != nil {
		return err
	}
	v := s.h.Machine().View()
	defer v.Close()
	j, err := jobView(v, id, ns)
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(out, inlineMax)
	if err := writeValue(w, v, j, q); err != nil {
		return err
	}
	return w.Flush()
}

// frames sends each write as a message.
type frames struct {
	stream *connect.ServerStream[apiv1.ReadValueResponse]
}

func (f frames) Write(p []byte) (int, error) {
	for sent := 0; sent < len(p); sent += inlineMax { // a writer of much passes the buffer by
		if err := f.stream.Send(&apiv1.ReadValueResponse{Data: p[sent:min(len(p), sent+inlineMax)]}); err != nil {
			return sent, err
		}
	}
	return len(p), nil
}

func writeValue(w io.Writer, v *fsm.View, j *fsm.JobView, q *apiv1.ReadValueRequest) error {
	switch what := q.GetWhat().(type) {
	case *apiv1.ReadValueRequest_Input:
		return v.JobInput(w, j.ID)
	case *apiv1.ReadValueRequest_Result:
		switch {
		case !j.State.Ended():
			return refuse(fsm.CodeNotEnded, "job "+j.ID.String()+" is "+j.State.String()+": wait for it to finish (`fanfold job watch`), then read the result")
		case j.State != fsm.JobSuccess:
			return refuse(fsm.CodeNotFound, "job "+j.ID.String()+" finished as "+j.State.String()+" and has no result; see `fanfold job show`")
		}
		return v.JobResult(w, j.ID)
	case *apiv1.ReadValueRequest_Step:
		for i := range j.Steps {
			if st := &j.Steps[i]; st.Name == what.Step {
				if q.GetPartial() && st.Kind != string(dag.StepMap) {
					return invalid("step %s is not a map, so it has no partial result", st.Name)
				}
				if st.State != fsm.TaskSuccess && !q.GetPartial() {
					return refuse(fsm.CodeNotEnded, "step "+st.Name+" is "+st.State.String()+" and has no result (yet)")
				}
				return v.StepResult(w, j.ID, what.Step)
			}
		}
		return refuse(fsm.CodeNotFound, "the job has no such step; `fanfold job show` lists its steps")
	case *apiv1.ReadValueRequest_Graph:
		return v.JobGraph(w, j.ID)
	case *apiv1.ReadValueRequest_Task:
		return v.TaskInput(w, fsm.TaskRef{Job: j.ID, Step: what.Task.GetStep(), Shard: what.Task.GetShard()})
	}
	return invalid("specify the value to read: input, result, graph, step or task")
}
