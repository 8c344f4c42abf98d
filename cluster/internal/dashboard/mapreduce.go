package dashboard

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	maxMapReduces      = 4
	maxPartitionsShown = 8
	maxStatsBytes      = 16 << 20
	// skewWarning is the multiple of the mean size from which a partition is flagged.
	skewWarning = 2
)

// mapReduceView is the report of a map-reduce in a job.
type mapReduceView struct {
	mapreduce.Report
	Largest    []mapreduce.Partition // by records
	Splits     []splitRow            // the slowest, including those that still run
	MapStep    string
	ReduceStep string
	Skewed     bool
}

// mapReduces reports on a job's map-reduces. A step's results are read again only when more of its
// tasks have succeeded.
func (d *dashboard) mapReduces(ctx context.Context, job *apiv1.JobStatus, state *pageState) (all []*mapReduceView) {
	if state.results == nil {
		state.results = map[string]stepResults{}
	}
	results := func(s *apiv1.StepStatus) ([]byte, error) {
		if known, ok := state.results[s.GetName()]; ok && known.succeeded == s.GetSucceeded() {
			return known.doc, nil
		}
		q := &apiv1.ReadValueRequest{
			Id: job.GetId(), Namespace: job.GetNamespace(), What: &apiv1.ReadValueRequest_Step{Step: s.GetName()},
			Partial: s.GetKind() == "map",
		}
		v, err := d.read(ctx, q, maxStatsBytes)
		if err != nil || v.Cut {
			return nil, cmp.Or(err, errors.New("too large"))
		}
		state.results[s.GetName()] = stepResults{s.GetSucceeded(), []byte(v.Text)}
		return state.results[s.GetName()].doc, nil
	}
	for _, m := range firstOf(mapreduce.Find(job), maxMapReduces).Rows {
		report, err := m.Report(results)
		report.Incomplete = report.Incomplete || err != nil // the page still renders
		largest := slices.SortedStableFunc(slices.Values(report.Partitions), func(a, b mapreduce.Partition) int { return cmp.Compare(b.Records, a.Records) })
		if report.Skew == 0 { // the records are unknown
			largest = nil
		}
		all = append(all, &mapReduceView{
			Report: report, Largest: firstOf(largest, maxPartitionsShown).Rows, Splits: d.slowestSplits(ctx, job, m.Map, report.Slowest),
			MapStep: m.Map.GetName(), ReduceStep: m.Reduce.GetName(), Skewed: report.Skew >= skewWarning,
		})
	}
	return all
}

type splitRow struct {
	mapreduce.Split
	Running bool
}

// slowestSplits merges the splits that have run longest so far with the slowest finished ones.
func (d *dashboard) slowestSplits(ctx context.Context, job *apiv1.JobStatus, step *apiv1.StepStatus, finished []mapreduce.Split) (all []splitRow) {
	for _, s := range finished {
		all = append(all, splitRow{Split: s})
	}
	running, _ := statusview.LongestRunning(ctx, d.api, job.GetId(), job.GetNamespace(), step) // optional
	for _, a := range running {
		task := mapreduce.Task{Worker: a.GetWorker(), TookMS: time.Now().UnixMilli() - a.GetBeganMs()}
		all = append(all, splitRow{mapreduce.Split{N: int(a.GetShard()), Task: task}, true})
	}
	slices.SortStableFunc(all, func(a, b splitRow) int { return cmp.Compare(b.TookMS, a.TookMS) })
	return firstOf(all, maxSlowestSelected).Rows
}

// stepResults caches a step's results, with the number of tasks that had succeeded.
type stepResults struct {
	succeeded uint64
	doc       []byte
}
