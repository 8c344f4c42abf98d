package dashboard

import (
	"context"
	"errors"
	"net/url"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/cluster/dashboard/items"
	"github.com/fanfold/fanfold/cluster/glance"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// stale: pages read the answering node's own state, so that they cost the leader nothing and are there without one.
const stale = apiv1.Consistency_CONSISTENCY_STALE

const (
	rowsMax     = 50
	linesMax    = 500 // of what has no pages
	stepsMax    = 300 // of a job's page
	redrivesMax = 10
	// failedMax bounds the tasks whose errors are grouped there; a map's own page has all.
	failedMax = 500
)

// lines are the first of a list that has no pages.
type lines[T any] struct {
	Rows []T
	More int // that are not shown
}

func first[T any](all []T) lines[T] { return firstOf(all, linesMax) }

func firstOf[T any](all []T, most int) lines[T] {
	n := min(len(all), most)
	return lines[T]{all[:n], len(all) - n}
}

// call asks the node's own API.
func call[Q, R any](ctx context.Context, f func(context.Context, *connect.Request[Q]) (*connect.Response[R], error), q *Q) (*R, error) {
	res, err := f(ctx, connect.NewRequest(q))
	if err != nil {
		return nil, err
	}
	return res.Msg, nil
}

// told is an error as people read it.
func told(err error) string {
	var ce *connect.Error
	if errors.As(err, &ce) {
		return ce.Message()
	}
	return err.Error()
}

// neighbours returns the pages of the other nodes, if this node was asked by the address that the cluster knows: then a browser
// reaches theirs as well. noLeader says why nothing can be changed now.
func neighbours(s *apiv1.ClusterStatusResponse, asked string, secure bool) (pages []string, noLeader string) {
	known, scheme := false, "http://"
	if secure {
		scheme = "https://"
	}
	for _, n := range s.GetNodes() {
		if n.GetId() == s.GetNodeId() {
			known = n.GetApiAddress() == asked
		} else if n.GetReachable() {
			pages = append(pages, scheme+n.GetApiAddress()+Path)
		}
	}
	if !known {
		pages = nil
	}
	if s.GetLeaderId() == "" {
		noLeader = "The cluster has no leader. This is the last known state of node " + s.GetNodeId() + ", and changes are not possible until a leader is elected."
	}
	return pages, noLeader
}

type jobView struct {
	Job     *apiv1.JobStatus
	Steps   []*apiv1.StepStatus
	More    int // steps that are not shown
	Graph   *graph
	Reasons []*apiv1.Reason
	Waits   []wait
	Result  string
	Large   bool
	Tasks   []*apiv1.TaskStatus // that failed or run, of maps too
	Failed  []items.Group       // of these, and some more
	Times   *timeline
	Events  []event
	Input   value
	Shown   []*apiv1.Shown

	MapReduces []*mapReduceView
}

func (v *jobView) heading() string { return v.Job.GetWorkflow() }

// wait is a step that waits for a signal.
type wait struct {
	Signal           string
	SinceMs, UntilMs int64 // 0: not known
}

// waitsMax bounds those that a page shows.
const waitsMax = 5

func (d *dashboard) waits(ctx context.Context, job *apiv1.JobStatus) (all []wait) {
	for _, s := range job.GetSteps() {
		if s.GetKind() != "signal" || s.GetState() != "WAITING" || len(all) == waitsMax {
			continue
		}
		one := wait{Signal: s.GetTask(), UntilMs: s.GetDueMs()}
		why, err := call(ctx, d.api.ExplainTask, &apiv1.ExplainTaskRequest{Id: job.GetId(), Namespace: job.GetNamespace(), Step: s.GetName()})
		if err == nil && len(why.GetReasons()) > 0 {
			one.SinceMs = why.GetReasons()[0].GetSinceMs()
		}
		all = append(all, one)
	}
	return all
}

func (d *dashboard) job(ctx context.Context, q url.Values, seen *memory) (any, error) {
	id, ns := strings.TrimSpace(q.Get("id")), q.Get("namespace")
	res, err := d.jobNow(ctx, id, ns, true)
	if err != nil {
		return nil, err
	}
	v := &jobView{Job: res.GetJob(), Steps: res.GetJob().GetSteps(), Result: string(res.GetResult().GetResult()), Large: res.GetResult().GetLarge()}
	v.Graph = layOut(v.Steps)
	if n := len(v.Steps); n > stepsMax {
		v.Steps, v.More = v.Steps[:stepsMax], n-stepsMax
	}
	if v.Job.GetFinishedMs() == 0 {
		why, err := call(ctx, d.api.ExplainTask, &apiv1.ExplainTaskRequest{Id: id, Namespace: ns})
		if err == nil { // it has ended meanwhile, or there is no leader: the page is whole without
			v.Reasons = d.nearest(ctx, v.Job, why)
		}
		v.Waits = d.waits(ctx, v.Job)
	}
	began := time.Now()
	tasks, err := call(ctx, d.api.ListTasks, &apiv1.ListTasksRequest{Id: id, Namespace: ns, PageSize: failedMax, Consistency: stale})
	if err == nil {
		v.Tasks, v.Failed = tasks.GetTasks(), items.Groups(tasks.GetTasks())
		v.Tasks = v.Tasks[:min(len(v.Tasks), rowsMax)]
	}
	rows, err := d.ran(ctx, v.Job)
	if err != nil {
		return nil, err
	}
	v.Times, v.Events = times(v.Job, rows), d.events(ctx, v.Job, rows)
	if !seen.input.read {
		seen.input.value, err = d.read(ctx, &apiv1.ReadValueRequest{Id: id, Namespace: ns, What: &apiv1.ReadValueRequest_Input{Input: true}}, valueMax)
		seen.input.read = err == nil // it may have gone: the page is whole without
	}
	v.Input = seen.input.value
	shown, err := call(ctx, d.api.ListShown, &apiv1.ListShownRequest{Id: id, Namespace: ns, Consistency: stale})
	if err == nil { // it may have gone: the page is whole without
		v.Shown = shown.GetShown()
	}
	v.MapReduces = d.mapReduces(ctx, v.Job, seen)
	seen.paid(time.Since(began))
	return v, nil
}

// jobNow reads a job from this node's state, or the leader's when it is so new that this node does not have it yet.
func (d *dashboard) jobNow(ctx context.Context, id, ns string, result bool) (*apiv1.GetJobResponse, error) {
	request := &apiv1.GetJobRequest{Id: id, Namespace: ns, Consistency: stale, WithResult: result}
	res, err := call(ctx, d.api.GetJob, request)
	if connect.CodeOf(err) == connect.CodeNotFound {
		request.Consistency = apiv1.Consistency_CONSISTENCY_LINEARIZABLE
		res, err = call(ctx, d.api.GetJob, request)
	}
	return res, err
}

// noSuch is the error of an address that names what there is not.
func noSuch(what string) error { return connect.NewError(connect.CodeNotFound, errors.New(what)) }

type deadView struct {
	Groups  lines[*apiv1.DeadGroup]
	Partial bool
	Total   uint64

	Redrives []*apiv1.Redrive
}

func (d *dashboard) dead(ctx context.Context, q url.Values, _ *memory) (any, error) {
	res, err := call(ctx, d.api.ListDeadGroups, &apiv1.ListDeadGroupsRequest{Namespace: q.Get("namespace"), Consistency: stale})
	if err != nil {
		return nil, err
	}
	v := &deadView{Groups: first(res.GetGroups()), Partial: res.GetPartial()}
	for _, g := range res.GetGroups() {
		v.Total += g.GetJobs()
	}
	redrives, err := call(ctx, d.api.ListRedrives, &apiv1.ListRedrivesRequest{Namespace: q.Get("namespace"), Consistency: stale})
	if err != nil {
		return nil, err
	}
	v.Redrives = redrives.GetRedrives()[:min(len(redrives.GetRedrives()), redrivesMax)]
	return v, nil
}

func (d *dashboard) queues(ctx context.Context, q url.Values, _ *memory) (any, error) {
	res, err := call(ctx, d.api.ListQueues, &apiv1.ListQueuesRequest{Namespace: q.Get("namespace"), Consistency: stale})
	if err != nil {
		return nil, err
	}
	return first(glance.Fullest(res.GetQueues())), nil
}

func (d *dashboard) versions(ctx context.Context, q url.Values, seen *memory) (any, error) {
	began := time.Now()
	res, err := call(ctx, d.api.ListVersions, &apiv1.ListVersionsRequest{Namespace: q.Get("namespace"), Workflow: q.Get("workflow"), Consistency: stale})
	seen.paid(time.Since(began))
	return res, err
}

type schedulesView struct {
	Schedules []*apiv1.ScheduleStatus
	Next      string
}

func (d *dashboard) schedules(ctx context.Context, q url.Values, _ *memory) (any, error) {
	res, err := call(ctx, d.api.ListSchedules, &apiv1.ListSchedulesRequest{Namespace: q.Get("namespace"), PageSize: rowsMax, PageToken: q.Get("after"), Consistency: stale})
	if err != nil {
		return nil, err
	}
	return &schedulesView{res.GetSchedules(), res.GetNextPageToken()}, nil
}

type batchesView struct {
	Batches []*apiv1.Batch
	Next    string
}

func (d *dashboard) batches(ctx context.Context, q url.Values, _ *memory) (any, error) {
	res, err := call(ctx, d.api.ListBatches, &apiv1.ListBatchesRequest{Namespace: q.Get("namespace"), PageSize: rowsMax, PageToken: q.Get("after"), Stale: true})
	if err != nil {
		return nil, err
	}
	return &batchesView{res.GetBatches(), res.GetNextPageToken()}, nil
}
