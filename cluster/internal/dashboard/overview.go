package dashboard

import (
	"cmp"
	"context"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// overviewRows is the length of each table of the overview.
const overviewRows = 6

type overviewView struct {
	Status            *apiv1.ClusterStatusResponse
	Reached           int
	Rates             *statusview.Rates // nil: not known yet
	Severe, Others    []problem
	Ended             []problem
	Counts            *countsView
	History           *historyView
	Queues            []*apiv1.Queue
	Workers           int
	Slots, Used       uint64
	Waiting           uint64
	Longest           int64 // longest wait of a task, in milliseconds
	Succeeded, Failed uint64
	Running           []runningTask // the longest-running tasks
	NewestFailures    []*apiv1.DeadJob
}

// sharedRates measures the cluster's rates for all pages, so that a page has them when it loads.
type sharedRates struct {
	mu    sync.Mutex
	meter statusview.Meter
	at    time.Time
	rates *statusview.Rates
}

// next returns nil if there is no recent sample, or if the caller may not see the counters.
func (r *sharedRates) next(now *apiv1.Counters) *statusview.Rates {
	if now == nil {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	age := time.Since(r.at)
	if age > time.Minute {
		r.meter = statusview.Meter{}
	}
	if age >= minRefreshDelay {
		r.rates, r.at = r.meter.Next(now), time.Now()
	}
	return r.rates
}

type runningTask struct {
	*apiv1.RunningTask
	Worker string
}

func (d *dashboard) overview(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	ns, s := q.Get("namespace"), state.cluster
	if s == nil {
		return nil, state.clusterErr
	}
	queues, err := call(ctx, d.api.ListQueues, &apiv1.ListQueuesRequest{Namespace: ns, Consistency: stale})
	if err != nil {
		return nil, err
	}
	workers, err := d.listWorkers(ctx, ns)
	if err != nil {
		return nil, err
	}
	dead, err := call(ctx, d.api.ListDead, &apiv1.ListDeadRequest{Namespace: ns, PageSize: overviewRows, Consistency: stale})
	if err != nil {
		return nil, err
	}
	problems, err := call(ctx, d.api.ListProblems, &apiv1.ListProblemsRequest{Namespace: ns})
	if err != nil {
		return nil, err
	}
	v := &overviewView{
		Status: s, Reached: statusview.ReachedNodes(s.GetNodes()), Rates: d.rates.next(s.GetCounters()), Queues: statusview.FullestQueues(queues.GetQueues()),
		Workers: len(workers), NewestFailures: dead.GetJobs(),
	}
	if v.Counts, err = d.counts(ctx, filter{Namespace: ns, State: "none"}, "TASK"); err != nil {
		return nil, err
	}
	if v.History, err = d.history(ctx, q, &apiv1.GetHistoryRequest{Totals: true}); err != nil {
		return nil, err
	}
	for _, queue := range v.Queues {
		v.Waiting += queue.GetPending()
		v.Used += queue.GetStarted()
		v.Longest = max(v.Longest, queue.GetOldestWaitMs())
	}
	for _, t := range v.History.Totals {
		if t.GetQueue() != "" {
			v.Succeeded, v.Failed = v.Succeeded+t.GetTotal().GetSucceeded(), v.Failed+t.GetTotal().GetFailed()
		}
	}
	for _, w := range workers {
		v.Slots += slotsOf(w)
		for _, r := range w.GetRunning() {
			v.Running = append(v.Running, runningTask{r, w.GetName()})
		}
	}
	slices.SortStableFunc(v.Running, func(a, b runningTask) int { return cmp.Compare(a.GetSinceMs(), b.GetSinceMs()) })
	v.Severe, v.Others, v.Ended = problemsOf(ns, statusview.WithProblems(s, problems.GetProblems()))
	v.Queues, v.Running = firstOf(v.Queues, overviewRows).Rows, firstOf(v.Running, overviewRows).Rows
	return v, nil
}

// listWorkers lists a namespace's workers, those with stuck handlers first.
func (d *dashboard) listWorkers(ctx context.Context, namespace string) ([]*apiv1.Worker, error) {
	res, err := call(ctx, d.api.ListWorkers, &apiv1.ListWorkersRequest{Namespace: namespace, WithRunning: true, Consistency: stale})
	slices.SortStableFunc(res.GetWorkers(), func(a, b *apiv1.Worker) int {
		return cmp.Or(cmp.Compare(b.GetStuck(), a.GetStuck()), cmp.Compare(a.GetName(), b.GetName()))
	})
	return res.GetWorkers(), err
}

type workersView struct {
	Connected lines[*apiv1.Worker]
	Lost      []lostWorker
}

func (d *dashboard) workers(ctx context.Context, q url.Values, state *pageState) (any, error) {
	defer state.timed()()
	ns := q.Get("namespace")
	all, err := d.listWorkers(ctx, ns)
	if err != nil {
		return nil, err
	}
	res, err := call(ctx, d.api.ListProblems, &apiv1.ListProblemsRequest{Namespace: ns, WithLostWorkers: true})
	return &workersView{first(all), lostWorkersOf(ns, res.GetLostWorkers())}, err
}

func sumSlots(queues []*apiv1.QueueSlots) (n uint64) {
	for _, q := range queues {
		n += uint64(q.GetSlots())
	}
	return n
}

// slotsOf returns a worker's slots, counting shared ones once.
func slotsOf(w *apiv1.Worker) uint64 { return cmp.Or(uint64(w.GetSlots()), sumSlots(w.GetQueues())) }

func serves(w *apiv1.Worker, queue string) bool {
	return slices.ContainsFunc(w.GetQueues(), func(q *apiv1.QueueSlots) bool { return q.GetQueue() == queue })
}

func runs(w *apiv1.Worker, task string) bool {
	return slices.ContainsFunc(w.GetKinds(), func(k *apiv1.TaskKind) bool { return k.GetName() == task })
}

type clusterView struct {
	*apiv1.ClusterStatusResponse
	History *historyView // nil for a user who may see only some namespaces

	Quorum, Backup statusview.Check
}

func (d *dashboard) cluster(ctx context.Context, q url.Values, state *pageState) (any, error) {
	if state.cluster == nil {
		return nil, state.clusterErr
	}
	h, _ := d.history(ctx, q, &apiv1.GetHistoryRequest{Cluster: true})
	v := &clusterView{ClusterStatusResponse: state.cluster, History: h}
	v.Quorum, v.Backup = statusview.Protection(state.cluster)
	return v, nil
}
