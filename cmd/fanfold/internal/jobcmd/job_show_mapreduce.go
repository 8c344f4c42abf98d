package jobcmd

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// How many of the largest partitions, and of the running splits, `job show` lists.
const (
	partitionsShown = 5
	splitsShown     = 5
)

// newTracker returns a tracker that computes the progress bars of a job.
func newTracker(client *apiclient.Client, namespace, id string) *progress.Tracker {
	return &progress.Tracker{
		Result: func(ctx context.Context, step *apiv1.StepStatus) ([]byte, error) {
			var doc bytes.Buffer
			err := client.ReadValue(ctx, &doc, &apiv1.ReadValueRequest{Id: id, Namespace: namespace,
				What: &apiv1.ReadValueRequest_Step{Step: step.GetName()}, Partial: step.GetKind() == "map"})
			return doc.Bytes(), err
		},
		Tasks: func(ctx context.Context, request *apiv1.ListTasksRequest) (*apiv1.ListTasksResponse, error) {
			return apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListTasks, request)
		},
	}
}

// mapReduceReports returns the statistics of a job's map-reduces. It skips, with a note, those that
// it cannot read, because the job's status is useful without them.
func mapReduceReports(ctx context.Context, a *cli.App, client *apiclient.Client, job *apiv1.JobStatus) (reports []mapreduce.Report) {
	result := newTracker(client, job.GetNamespace(), job.GetId()).Result
	for _, m := range mapreduce.Find(job) {
		report, err := m.Report(func(step *apiv1.StepStatus) ([]byte, error) { return result(ctx, step) })
		if err != nil {
			fmt.Fprintf(a.Err, "note: cannot read the statistics of %s: %v\n", m.Name, err)
			continue
		}
		reports = append(reports, report)
	}
	return reports
}

// exportNotices returns the notices about a job's output files, as far as it can read them.
func exportNotices(ctx context.Context, a *cli.App, client *apiclient.Client, job *apiv1.JobStatus) mapreduce.Counters {
	result := newTracker(client, job.GetNamespace(), job.GetId()).Result
	notices, err := mapreduce.ExportNotices(job, func(step *apiv1.StepStatus) ([]byte, error) { return result(ctx, step) })
	if err != nil {
		fmt.Fprintf(a.Err, "note: cannot read the notices of the output: %v\n", err)
	}
	return notices
}

func noticeRows(rows *output.Rows, c mapreduce.Counters) {
	for _, notice := range c.ValueNotices() {
		if notice.Value > 0 {
			notice.Name += fmt.Sprintf(" (count %d)", notice.Value)
		}
		rows.Add("notice", notice.Name)
	}
}

// runningSplits returns the map tasks that have run longest, by the name of their map-reduce. A
// mapper that hangs is never among the finished splits.
func runningSplits(
	ctx context.Context, a *cli.App, client *apiclient.Client, job *apiv1.JobStatus,
) map[string][]*apiv1.Attempt {
	all := map[string][]*apiv1.Attempt{}
	for _, m := range mapreduce.Find(job) {
		running, err := statusview.LongestRunning(ctx, itemsAPI{client}, job.GetId(), job.GetNamespace(), m.Map)
		if err != nil {
			fmt.Fprintf(a.Err, "note: cannot list the running splits of %s: %v\n", m.Name, err)
		}
		all[m.Name] = running[:min(len(running), splitsShown)]
	}
	return all
}

// itemsAPI implements statusview.TaskAPI with the command line's retries.
type itemsAPI struct{ client *apiclient.Client }

func (i itemsAPI) ListTasks(ctx context.Context, q *apiv1.ListTasksRequest) (*apiv1.ListTasksResponse, error) {
	answer, err := apiclient.Call(ctx, i.client, apiv1connect.FanfoldClient.ListTasks, q)
	return answer, err
}

func (i itemsAPI) ListAttempts(ctx context.Context, q *apiv1.ListAttemptsRequest) (*apiv1.ListAttemptsResponse, error) {
	answer, err := apiclient.Call(ctx, i.client, apiv1connect.FanfoldClient.ListAttempts, q)
	return answer, err
}

func runningSplitRows(rows *output.Rows, running []*apiv1.Attempt) {
	if len(running) > 0 {
		rows.Add()
		rows.Add("RUNNING SPLIT", "TIME", "WORKER")
	}
	for _, a := range running {
		rows.Add(a.GetShard(), output.Millis(max(time.Now().UnixMilli()-a.GetBeganMs(), 0)), a.GetWorker())
	}
}

// skewText describes the largest partition. It has the largest key once its reducer has finished.
func skewText(r mapreduce.Report) string {
	text := fmt.Sprintf("%.2f (the largest of %d partitions over their mean)", r.Skew, len(r.Partitions))
	largest := slices.MaxFunc(r.Partitions,
		func(a, b mapreduce.Partition) int { return cmp.Compare(a.Records, b.Records) })
	if largest.Input == "" {
		return text
	}
	return text + ", with " + largest.Input
}

func mapReduceRows(rows *output.Rows, r mapreduce.Report) {
	rows.Add()
	rows.Add("map-reduce", r.Name)
	for _, p := range r.Phases {
		if p.Name == "map" || (p.Name == "reduce" && p.Step != "") {
			rows.Add(p.Name+" phase", phaseText(p))
		}
	}
	noticeRows(rows, r.Counters)
	if r.Incomplete {
		rows.Add("note", "some tasks are not counted: their results are encoded, too many, or from release 0.2")
	}
	if len(r.Slowest) > 0 {
		rows.Add("median split", output.Millis(r.MedianSplitMS))
	}
	if r.Skew > 0 && len(r.Partitions) > 1 {
		rows.Add("skew", skewText(r))
	}
	if r.Incomplete && r.Counters.RecordsRead == 0 && r.Counters.RecordsWritten == 0 {
		return
	}
	rows.Add()
	rows.Add("COUNTER", "VALUE")
	for _, c := range r.Counters.List() {
		if c.Bytes && c.Value >= 1000 {
			rows.Add(c.Name, fmt.Sprintf("%d (%s)", c.Value, output.Bytes(c.Value)))
		} else {
			rows.Add(c.Name, c.Value)
		}
	}
	if len(r.Slowest) > 0 {
		rows.Add()
		rows.Add("SLOWEST SPLIT", "TIME", "SIZE", "RECORDS", "WORKER", "INPUT")
	}
	for _, s := range r.Slowest {
		rows.Add(s.N, output.Millis(s.TookMS), output.Bytes(s.Counters.BytesRead), s.Counters.RecordsRead,
			s.Worker, output.Dash(s.Input))
	}
	if r.Skew == 0 {
		return
	}
	rows.Add()
	rows.Add("LARGEST PARTITION", "TIME", "SIZE", "RECORDS", "WORKER")
	largest := slices.SortedStableFunc(slices.Values(r.Partitions),
		func(a, b mapreduce.Partition) int { return cmp.Compare(b.Records, a.Records) })
	for _, p := range largest[:min(len(largest), partitionsShown)] {
		took := "-"
		if p.Done {
			took = output.Millis(p.TookMS)
		}
		rows.Add(p.N, took, output.Bytes(p.Bytes), p.Records, output.Dash(p.Worker))
	}
}

func phaseText(p mapreduce.Phase) string {
	switch {
	case p.Total == 0:
		return p.State
	case p.ElapsedMS == 0:
		return fmt.Sprintf("%s, %d of %d tasks", p.State, p.Done, p.Total)
	}
	return fmt.Sprintf("%s, %d of %d tasks in %s", p.State, p.Done, p.Total, output.Millis(p.ElapsedMS))
}
