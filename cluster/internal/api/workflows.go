package api

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

var _ = declare("ListWorkflows", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) ListWorkflows(
	ctx context.Context, req *apiv1.ListWorkflowsRequest,
) (*apiv1.ListWorkflowsResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.ListWorkflows,
		func(v *fsm.View, q *apiv1.ListWorkflowsRequest) (*apiv1.ListWorkflowsResponse, error) {
			ns, err := convert.ParseNamespace(q.GetNamespace())
			if err != nil {
				return nil, err
			}
			all, err := v.Workflows(ns)
			res := new(apiv1.ListWorkflowsResponse)
			for _, w := range all {
				res.Workflows = append(res.Workflows, &apiv1.Workflow{Name: w.Name, Task: w.Task, Workers: w.Workers})
			}
			return res, err
		})
}

var _ = declare("GetWorkflow", policy{roles: authz.Read, scope: authz.Namespace})

func (s *server) GetWorkflow(ctx context.Context, req *apiv1.GetWorkflowRequest) (*apiv1.GetWorkflowResponse, error) {
	return serveRead(ctx, s, req, isStale(req.GetConsistency()), apiv1connect.FanfoldClient.GetWorkflow,
		func(v *fsm.View, q *apiv1.GetWorkflowRequest) (*apiv1.GetWorkflowResponse, error) {
			w, err := s.currentWorkflow(v, q)
			if err != nil {
				return nil, err
			}
			all, err := v.Workflows(convert.NamespaceOrDefault(q.GetNamespace()))
			for _, listed := range all {
				if listed.Name == w.Name {
					w.Workers = listed.Workers
				}
			}
			return &apiv1.GetWorkflowResponse{Workflow: w}, err
		})
}

var _ = declare("DescribeSignal", policy{roles: authz.Read, scope: authz.Namespace})

const maxSignalTasks = 100

func (s *server) DescribeSignal(
	ctx context.Context, req *apiv1.DescribeSignalRequest,
) (*apiv1.DescribeSignalResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.DescribeSignal, func(
		_ context.Context, eng *engine.Engine, q *apiv1.DescribeSignalRequest,
	) (*apiv1.DescribeSignalResponse, error) {
		_, err := convert.ParseNamespace(q.GetNamespace())
		if err := cmp.Or(err, convert.CheckName("signal", q.GetName())); err != nil {
			return nil, err
		}
		if n := len(q.GetTasks()); n == 0 || n > maxSignalTasks {
			return nil, convert.Invalid("name 1 to %d tasks of the job that waits for the signal", maxSignalTasks)
		}
		return &apiv1.DescribeSignalResponse{Example: s.signalTypes.Example(eng, q)}, nil
	})
}

var _ = declare("DeleteWorkflow", policy{roles: authz.Operate, scope: authz.Namespace, audit: true, queues: allQueues})

func (s *server) DeleteWorkflow(
	ctx context.Context, req *apiv1.DeleteWorkflowRequest,
) (*apiv1.DeleteWorkflowResponse, error) {
	return onLeader(ctx, s, req, apiv1connect.FanfoldClient.DeleteWorkflow, func(
		ctx context.Context, eng *engine.Engine, q *apiv1.DeleteWorkflowRequest,
	) (*apiv1.DeleteWorkflowResponse, error) {
		ns, err := convert.ParseNamespace(q.GetNamespace())
		if err := cmp.Or(err, convert.CheckName("workflow", q.GetName())); err != nil {
			return nil, err
		}
		c := &fsmpb.DeleteWorkflow{Namespace: ns, Name: q.GetName()}
		_, index, err := eng.JobCommand(ctx,
			&fsmpb.Command{Kind: &fsmpb.Command_DeleteWorkflow{DeleteWorkflow: c}})
		return &apiv1.DeleteWorkflowResponse{Index: index}, err
	})
}

// currentWorkflow returns the definition of a name, without the number of its workers.
func (s *server) currentWorkflow(v *fsm.View, q *apiv1.GetWorkflowRequest) (*apiv1.Workflow, error) {
	ns, err := convert.ParseNamespace(q.GetNamespace())
	if err := cmp.Or(err, convert.CheckName("workflow", q.GetName())); err != nil {
		return nil, err
	}
	stored, err := v.PinnedWorkflow(ns, q.GetName(), q.GetVersion())
	if errors.Is(err, fsm.ErrNotFound) {
		return nil, unknownWorkflow(v, ns, q.GetName())
	} else if err != nil {
		return nil, err
	}
	w := &apiv1.Workflow{Name: stored.Name, Task: stored.Graph == nil, Graph: fsm.GraphOf(stored), Example: stored.Example}
	if stored.Options != nil {
		w.Options = new(apiv1.JobOptions) // both messages use the same field numbers
		err = proto.Unmarshal(stored.Options, w.Options)
	}
	return w, err
}

func unknownWorkflow(v *fsm.View, namespace, name string) error {
	all, _ := v.Workflows(namespace) // they only improve the message
	var names []string
	for _, w := range all {
		names = append(names, w.Name)
	}
	advice := "start one that does, or see `fanfold workflow list`"
	if meant := wording.Nearest(name, names); meant != "" {
		advice = fmt.Sprintf("did you mean %q?", meant)
	}
	return convert.Refuse(fsm.CodeNotFound, fmt.Sprintf("no worker has registered a workflow or task %q in namespace %s: %s", name, namespace, advice))
}

// nameResolver gives the jobs of one call their workflows' current definitions.
type nameResolver struct {
	s     *server
	eng   *engine.Engine
	found map[[3]string]func() (*apiv1.Workflow, error)
	bytes int // of the graphs that it has supplied
}

// namedStart is a job or a schedule that names its workflow.
type namedStart interface {
	GetNamespace() string
	GetWorkflow() string
	GetOptions() *apiv1.JobOptions
}

func workflowRequest(start namedStart) *apiv1.GetWorkflowRequest {
	return &apiv1.GetWorkflowRequest{
		Namespace: start.GetNamespace(), Name: start.GetWorkflow(), Version: start.GetOptions().GetVersion(),
	}
}

// lookUp returns the definition of a name. It confirms a miss, which a deposed leader could have.
func (s *server) lookUp(ctx context.Context, eng *engine.Engine, start namedStart) (*apiv1.Workflow, error) {
	q := workflowRequest(start)
	if err := s.authorize(ctx, q); err != nil { // the error would suggest the namespace's names
		return nil, err
	}
	if w, err := withView(ctx, s, q, s.currentWorkflow); err == nil {
		return w, nil
	}
	if _, err := eng.ReadIndex(ctx); err != nil {
		return nil, err
	}
	return withView(ctx, s, q, s.currentWorkflow)
}

// resolve returns a copy of a job that names a workflow. The original may still be forwarded.
func (r *nameResolver) resolve(ctx context.Context, j *apiv1.Job) (*apiv1.Job, error) {
	name := [3]string{j.GetNamespace(), j.GetWorkflow(), j.GetOptions().GetVersion()}
	if r.found == nil {
		r.found = map[[3]string]func() (*apiv1.Workflow, error){}
	}
	if r.found[name] == nil {
		w, err := r.s.lookUp(ctx, r.eng, j)
		r.found[name] = func() (*apiv1.Workflow, error) { return w, err }
	}
	w, err := r.found[name]()
	if err != nil {
		return nil, err
	}
	resolved := &apiv1.Job{Options: proto.CloneOf(w.Options), Graph: w.Graph}
	proto.Merge(resolved, j)
	// The caller cannot know the size of the graphs, so the rest of its jobs are to be sent again.
	if r.bytes += len(w.Graph); r.bytes > convert.SubmitBytesMax {
		return nil, convert.Refuse(fsm.CodeOverloaded, "the graphs of this call's jobs are too large together: send this job in another")
	}
	return resolved, nil
}
