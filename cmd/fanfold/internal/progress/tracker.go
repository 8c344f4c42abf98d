package progress

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	redrawInterval = 500 * time.Millisecond
	// readTimeout keeps a cluster without a leader from holding up the caller.
	readTimeout = 2 * time.Second
	// rateWindow is how far back throughput is measured.
	rateWindow = 20 * time.Second
	// maxRunning is how many running tasks of a phase add their own progress.
	maxRunning = 1000
)

// Tracker computes the bars of one job over time. The bars of a map-reduce's map and reduce phases
// measure data instead of tasks, and show throughput and time remaining.
type Tracker struct {
	Result func(context.Context, *apiv1.StepStatus) ([]byte, error) // reads a step's result, like mapreduce.Results
	Tasks  func(context.Context, *apiv1.ListTasksRequest) (*apiv1.ListTasksResponse, error)

	reports map[string]cachedReport
	rates   map[string]*rate
}

// cachedReport is a report with the status that it belongs to.
type cachedReport struct {
	mapreduce.Report
	states  [4]string
	tasks   [2]uint64
	expires time.Time
}

// Follow returns a function that shows a status of the job. Until stop returns, the last one is
// shown again twice a second, because the progress within tasks does not change the status.
func (t *Tracker) Follow(ctx context.Context, show func(...Bar)) (update func(*apiv1.JobStatus), stop func()) {
	var mu sync.Mutex
	var last *apiv1.JobStatus
	update = func(job *apiv1.JobStatus) {
		mu.Lock()
		defer mu.Unlock()
		last = cmp.Or(job, last)
		if last != nil {
			show(t.Bars(ctx, last)...)
		}
	}
	ticking, cancel := context.WithCancel(ctx)
	var done sync.WaitGroup
	done.Go(func() {
		for ticks := time.Tick(redrawInterval); ; update(nil) {
			select {
			case <-ticks:
			case <-ticking.Done():
				return
			}
		}
	})
	return update, func() { cancel(); done.Wait() }
}

// Bars is like OfJob, with the details of map-reduces. It omits details that cannot be read.
func (t *Tracker) Bars(ctx context.Context, job *apiv1.JobStatus) []Bar {
	bars := OfJob("", job)
	if t.reports == nil {
		t.reports, t.rates = map[string]cachedReport{}, map[string]*rate{}
	}
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	found, widest := mapreduce.Find(job), 0
	for _, bar := range bars {
		widest = max(widest, min(len(bar.Label), labelWidth))
	}
	for i := 0; i < len(bars) && len(found) > 0; i++ {
		bars[i].LabelWidth = widest
	}
	for _, m := range found {
		report, err := t.report(ctx, m)
		if err != nil || report.Incomplete {
			continue
		}
		mapped := work{
			sizes: report.SplitBytes, done: report.Counters.BytesRead, took: report.Phases[1].ElapsedMS, unit: output.Bytes,
		}
		reduced := work{took: report.Phases[3].ElapsedMS, unit: records}
		for _, p := range report.Partitions {
			reduced.sizes = append(reduced.sizes, p.Records)
			if p.Done {
				reduced.done += p.Records
			}
		}
		for i, step := range job.GetSteps() {
			switch step {
			case m.Map:
				t.describe(ctx, &bars[i], job, step, mapped)
			case m.Reduce:
				t.describe(ctx, &bars[i], job, step, reduced)
			}
		}
	}
	return bars
}

// report returns the statistics of a map-reduce, and rereads them after a task has succeeded. With
// thousands of splits they take megabytes, so within a phase, rereading is limited to a tenth of
// the time.
func (t *Tracker) report(ctx context.Context, m mapreduce.MapReduce) (mapreduce.Report, error) {
	known := t.reports[m.Plan.GetName()]
	tasks := [2]uint64{m.Map.GetSucceeded(), m.Reduce.GetSucceeded()}
	states := [4]string{m.Plan.GetState(), m.Map.GetState(), m.Shuffle.GetState(), m.Reduce.GetState()}
	if states == known.states && (tasks == known.tasks || time.Now().Before(known.expires)) {
		return known.Report, nil
	}
	started := time.Now()
	report, err := m.Report(func(step *apiv1.StepStatus) ([]byte, error) { return t.Result(ctx, step) })
	if err == nil {
		t.reports[m.Plan.GetName()] = cachedReport{report, states, tasks, started.Add(10 * time.Since(started))}
	}
	return report, err
}

// work is the data of a phase, in bytes or records.
type work struct {
	sizes []int64 // of each task
	done  int64   // by finished tasks
	took  int64   // milliseconds
	unit  func(int64) string
}

func (t *Tracker) describe(ctx context.Context, bar *Bar, job *apiv1.JobStatus, step *apiv1.StepStatus, w work) {
	var total int64
	for _, size := range w.sizes {
		total += size
	}
	if total == 0 {
		return
	}
	if step.GetState() == "SUCCESS" {
		bar.Detail = fmt.Sprintf("%s in %s", w.unit(w.done), output.Millis(w.took))
		return
	}
	if step.GetStarted() > 0 {
		running, _ := t.Tasks(ctx,
			&apiv1.ListTasksRequest{
				Id: job.GetId(), Namespace: job.GetNamespace(), Step: step.GetName(),
				State: "STARTED", PageSize: maxRunning,
			})
		for _, task := range running.GetTasks() {
			if p := task.GetProgress(); p.GetTotal() > 0 && task.GetShard() < uint64(len(w.sizes)) {
				w.done += int64(float64(w.sizes[task.GetShard()]) * min(1, float64(p.GetDone())/float64(p.GetTotal())))
			}
		}
	}
	r := t.rates[step.GetName()]
	if r == nil {
		r = new(rate)
		t.rates[step.GetName()] = r
	}
	done, perSecond := r.observe(time.Now(), min(w.done, total))
	bar.Fraction = float64(done) / float64(total)
	if perSecond >= 1 && job.GetState() == "RUNNING" {
		left := time.Duration(min(float64(total-done)/perSecond, 1e9) * float64(time.Second))
		bar.Detail = fmt.Sprintf("%s/s, %s left", w.unit(int64(perSecond)),
			output.Duration(max(left.Round(time.Second), time.Second)))
	}
}

func records(n int64) string {
	switch {
	case n >= 1e9:
		return fmt.Sprintf("%.1fG records", float64(n)/1e9)
	case n >= 1e6:
		return fmt.Sprintf("%.1fM records", float64(n)/1e6)
	case n >= 1e4:
		return fmt.Sprintf("%dk records", n/1e3)
	}
	return fmt.Sprintf("%d records", n)
}

// rate measures recent throughput, so that the work of an earlier run does not count.
type rate struct{ samples []sample }

type sample struct {
	at   time.Time
	done int64
}

// observe records a sample. It returns the highest value of done so far, because a task that has
// just finished may be missing from both the running tasks and the results.
func (r *rate) observe(now time.Time, done int64) (_ int64, perSecond float64) {
	if n := len(r.samples); n > 0 {
		done = max(done, r.samples[n-1].done)
	}
	r.samples = append(r.samples, sample{now, done})
	for len(r.samples) > 2 && now.Sub(r.samples[1].at) > rateWindow {
		r.samples = r.samples[1:]
	}
	if span := now.Sub(r.samples[0].at); span >= 250*time.Millisecond {
		perSecond = float64(done-r.samples[0].done) / span.Seconds()
	}
	return done, perSecond
}
