package api

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
)

var _ = declare("PutChunk", policy{roles: authz.Submit | authz.Work, scope: authz.Unscoped})

// PutChunk uploads a chunk of a blob. The state machine rejects a value whose blob is incomplete.
func (s *server) PutChunk(ctx context.Context, req *apiv1.PutChunkRequest) (*apiv1.PutChunkResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.PutChunk,
		func(ctx context.Context, eng *engine.Engine, q *apiv1.PutChunkRequest) (*apiv1.PutChunkResponse, error) {
			switch {
			case len(q.GetBlob()) != convert.BlobIDBytes:
				return nil, convert.Invalid("blob is %d bytes; a blob ID must be %d random bytes",
					len(q.GetBlob()), convert.BlobIDBytes)
			case len(q.GetData()) == 0:
				return nil, convert.Invalid("data is empty; a chunk must be 1 to %d bytes", convert.InlineMax)
			case len(q.GetData()) > convert.InlineMax:
				return nil, convert.TooLarge("data is %d bytes; a chunk must be 1 to %d", len(q.GetData()), convert.InlineMax)
			case q.GetIndex() >= convert.ChunksMax:
				return nil, convert.TooLarge(
					"chunk %d exceeds the limit of %d MiB: store the data elsewhere and pass a reference",
					q.GetIndex(), convert.BlobMax>>20)
			}
			if r := refuseChunk(eng, q); r != nil {
				return nil, r
			}
			namespace := uploadNamespace(authz.FromContext(ctx), requestHeader(ctx).Get(wire.NamespaceHeader))
			index, err := eng.PutChunk(engine.For(ctx, namespace), &fsmpb.PutChunk{
				Blob: q.GetBlob(), Index: q.GetIndex(), Data: q.GetData(),
			})
			return &apiv1.PutChunkResponse{Index: index}, err
		})
}

// uploadNamespace returns the namespace that an upload counts against for fair scheduling. That is
// the one that the caller names or, if it is outside the token's scope, the first one in the scope.
// It returns "" for none.
func uploadNamespace(a *authz.Actor, named string) string {
	if len(a.Scope.Namespaces) > 0 && !a.Scope.HasNamespace(named) {
		return a.Scope.Namespaces[0]
	}
	if _, err := convert.ParseNamespace(named); err != nil {
		return ""
	}
	return named
}

var _ = declare("ReadValue", policy{roles: authz.Read | authz.Work, scope: authz.Namespace})

// ReadValue streams a value in frames of 256 KiB. It reads from one view, so the value is
// consistent even if the job changes meanwhile.
func (s *server) ReadValue(
	ctx context.Context, req *apiv1.ReadValueRequest, stream *connect.ServerStream[apiv1.ReadValueResponse],
) error {
	if err := s.authorize(ctx, req); err != nil {
		return s.fail(err)
	}
	return retryableRead(s.fail(s.readValue(ctx, req, isForwarded(ctx), frameWriter{stream})))
}

// readValueAtLeader is readValue on a follower.
func (s *server) readValueAtLeader(ctx context.Context, q *apiv1.ReadValueRequest, out io.Writer) error {
	leader, known := s.host.LeaderAPI()
	if !known {
		return engine.ErrNotLeader
	}
	call, cancel := s.untilDeposed(ctx, leader)
	defer cancel()
	call, outgoing := connect.NewClientContext(call)
	if err := s.markForwarded(ctx, outgoing.RequestHeader()); err != nil {
		return err
	}
	stream, err := s.peers.client(leader).ReadValue(call, q)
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
	end, err := beginDownload(ctx)
	if err != nil {
		return err
	}
	defer end()
	if !isStale(q.GetConsistency()) {
		eng, err := s.leaderEngine()
		if err != nil && !forwarded {
			return s.readValueAtLeader(ctx, q, out)
		} else if err != nil {
			return err
		}
		if _, err := eng.ReadIndex(ctx); err != nil {
			return err
		}
	}
	id, err := convert.ParseJobID(q.GetId())
	if err != nil {
		return err
	}
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err != nil {
		return err
	}
	v := s.host.Machine().View()
	defer v.Close()
	j, err := jobView(v, id, ns)
	if err == nil && q.GetJournal() != nil {
		err = mayReadStep(ctx, v, q.GetId(), ns, q.GetJournal().GetStep())
	}
	if err != nil {
		return err
	}
	w := bufio.NewWriterSize(out, convert.InlineMax)
	if err := writeValue(w, v, j, q); err != nil {
		return err
	}
	return w.Flush()
}

// frameWriter sends each write as one or more messages.
type frameWriter struct {
	stream *connect.ServerStream[apiv1.ReadValueResponse]
}

func (f frameWriter) Write(p []byte) (int, error) {
	for sent := 0; sent < len(p); sent += convert.InlineMax { // a large write bypasses the bufio.Writer
		if err := f.stream.Send(&apiv1.ReadValueResponse{Data: p[sent:min(len(p), sent+convert.InlineMax)]}); err != nil {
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
			return convert.Refuse(fsm.CodeNotEnded,
				"job "+j.ID.String()+" is "+j.State.String()+": wait for it to finish (`fanfold job watch`), then read the result")
		case j.State != fsm.JobSuccess:
			return convert.Refuse(fsm.CodeNotFound,
				"job "+j.ID.String()+" finished as "+j.State.String()+" and has no result; see `fanfold job show`")
		}
		return v.JobResult(w, j.ID)
	case *apiv1.ReadValueRequest_Step:
		for i := range j.Steps {
			if st := &j.Steps[i]; st.Name == what.Step {
				if q.GetPartial() && st.Kind != string(dag.StepMap) {
					return convert.Invalid("step %s is not a map, so it has no partial result", st.Name)
				}
				if st.State != fsm.TaskSuccess && !q.GetPartial() {
					return convert.Refuse(fsm.CodeNotEnded, "step "+st.Name+" is "+st.State.String()+" and has no result (yet)")
				}
				return v.StepResult(w, j.ID, what.Step)
			}
		}
		return convert.Refuse(fsm.CodeNotFound, "the job has no such step; `fanfold job show` lists its steps")
	case *apiv1.ReadValueRequest_Journal:
		if name := what.Journal.GetReceipt(); name != "" {
			return v.JournalReceipt(w, j.ID, what.Journal.GetStep(), name)
		}
		return v.JournalValue(w, j.ID, what.Journal.GetStep(), what.Journal.GetNumber())
	case *apiv1.ReadValueRequest_Graph:
		return v.JobGraph(w, j.ID)
	case *apiv1.ReadValueRequest_Task:
		return v.TaskInput(w, fsm.TaskRef{Job: j.ID, Step: what.Task.GetStep(), Shard: what.Task.GetShard()})
	}
	return convert.Invalid("specify the value to read: input, result, graph, step or task")
}

// backend adapts the server to package httpapi.
type backend struct{ *server }

// PutChunkIn is like PutChunk, for a chunk that counts against a namespace.
func (b backend) PutChunkIn(ctx context.Context, namespace string, q *apiv1.PutChunkRequest) error {
	_, err := b.PutChunk(withHeader(ctx, wire.NamespaceHeader, namespace), q)
	return err
}

// CopyValue is like ReadValue, but writes the value to w.
func (b backend) CopyValue(ctx context.Context, q *apiv1.ReadValueRequest, w io.Writer) error {
	if err := b.authorize(ctx, q); err != nil {
		return b.fail(err)
	}
	return b.fail(b.readValue(ctx, q, false, responseWriter{w}))
}

// responseWriter marks the errors of writing a response, which would otherwise count as internal:
// the client has hung up or stalled, or the dashboard has enough to display.
type responseWriter struct{ to io.Writer }

func (r responseWriter) Write(p []byte) (int, error) {
	n, err := r.to.Write(p)
	if err != nil {
		return n, connect.NewError(connect.CodeCanceled, err)
	}
	return n, nil
}

// Caller identifies who has sent a request: its token, or else its host.
func (b backend) Caller(r *http.Request) string {
	if a := authz.FromContext(r.Context()); a.Identity.Token != "" {
		return "token " + a.Identity.Token
	}
	host, _, _ := net.SplitHostPort(r.RemoteAddr)
	return host
}
