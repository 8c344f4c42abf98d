package dashboard

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/fanfold/fanfold/sdk/api/mrstats"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	maxMapReduces      = 4
	maxPartitionsShown = 8
	maxStatsBytes      = 16 << 20
	// skewWarning is from how many times the mean a partition is pointed out.
	skewWarning = 2
)

// mapReduceView is the report of a map-reduce in a job.
type mapReduceView struct {
	mrstats.Report
	Largest    []mrstats.Partition // by records
	ReduceStep string
	Skewed     bool
}

// mapReduces reports on those of a job. A step's results are read again only when they have grown.
func (d *dashboard) mapReduces(ctx context.Context, job *apiv1.JobStatus, seen *memory) (all []*mapReduceView) {
	if seen.results == nil {
		seen.results = map[string]stepResults{}
	}
	results := func(s *apiv1.StepStatus) ([]byte, error) {
		if known, ok := seen.results[s.GetName()]; ok && known.succeeded == s.GetSucceeded() {
			return known.doc, nil
		}
		q := &apiv1.ReadValueRequest{Id: job.GetId(), Namespace: job.GetNamespace(), What: &apiv1.ReadValueRequest_Step{Step: s.GetName()}, Partial: s.GetKind() == "map"}
		v, err := d.read(ctx, q, maxStatsBytes)
		if err != nil || v.Cut {
			return nil, cmp.Or(err, errors.New("too large"))
		}
		seen.results[s.GetName()] = stepResults{s.GetSucceeded(), []byte(v.Text)}
		return seen.results[s.GetName()].doc, nil
	}
	for _, m := range firstOf(mrstats.Find(job), maxMapReduces).Rows {
		report, err := m.Report(results)
		report.Incomplete = report.Incomplete || err != nil // the page is whole without
		largest := slices.SortedStableFunc(slices.Values(report.Partitions), func(a, b mrstats.Partition) int { return cmp.Compare(b.Records, a.Records) })
		if report.Skew == 0 { // the records are unknown
			largest = nil
		}
		all = append(all, &mapReduceView{report, firstOf(largest, maxPartitionsShown).Rows, m.Reduce.GetName(), report.Skew >= skewWarning})
	}
	return all
}

// stepResults are those of a step when so many of its tasks had succeeded.
type stepResults struct {
	succeeded uint64
	doc       []byte
}
