package dashboard

import (
	"context"
	"net/url"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/dashboard/drawing"
	"github.com/fanfold/fanfold/cluster/internal/dashboard/jobtree"
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const recentJobsTimeout = 700 * time.Millisecond

// workflowView is a registered workflow with its recent jobs.
type workflowView struct {
	*apiv1.Workflow
	Drawing *drawing.Drawing // nil if the graph is too large
	Jobs    []jobRow
	Search  *unfinishedSearch
	// Of those jobs. The durations are of the successful ones.
	Succeeded, Failed   int
	MedianMS, LongestMS int64
}

func (v *workflowView) heading() string { return v.GetName() }

func (d *dashboard) workflow(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	ns, name := q.Get("namespace"), q.Get("name")
	res, err := call(ctx, d.api.GetWorkflow, &apiv1.GetWorkflowRequest{Namespace: ns, Name: name, Consistency: stale})
	if err != nil {
		return nil, err
	}
	graph, err := dag.Decode(res.GetWorkflow().GetGraph())
	if err != nil {
		return nil, err
	}
	f := filter{Namespace: ns, Workflow: name}
	recent, err := d.find(ctx, f, "", maxRows, recentJobsTimeout)
	v := &workflowView{Workflow: res.GetWorkflow(), Drawing: drawing.Draw(jobtree.OfGraph(graph))}
	v.Jobs = d.jobRows(ctx, recent.Jobs)
	v.Search = recent.unfinished(f)
	var durations []int64
	for _, j := range v.Jobs {
		switch j.GetState() {
		case "SUCCESS":
			durations = append(durations, j.GetFinishedMs()-j.GetCreatedMs())
		case "FAILURE":
			v.Failed++
		}
	}
	if v.Succeeded = len(durations); v.Succeeded > 0 {
		slices.Sort(durations)
		v.MedianMS, v.LongestMS = durations[v.Succeeded/2], durations[v.Succeeded-1]
	}
	return v, err
}
