package view

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Activity is what a job is doing. If its steps have different activities, the lowest value
// describes the job.
type Activity uint8

// The activities, in order of precedence.
const (
	ActivityPaused Activity = iota + 1
	ActivityCompensating
	ActivityStarted
	ActivityRetry
	ActivityThrottled
	ActivityPending
	ActivityWaiting
	ActivityScheduled
)

var activityNames = []string{"", "PAUSED", "COMPENSATING", "STARTED", "RETRY", "THROTTLED", "PENDING", "WAITING", "SCHEDULED"}

// String returns the name that users see, and "" for none.
func (a Activity) String() string { return activityNames[a] }

// ParseActivity is the inverse of Activity.String.
func ParseActivity(name string) (Activity, bool) {
	i := slices.Index(activityNames, name)
	return Activity(max(i, 0)), i > 0
}

// StepActivity is one activity of a step. A map can have several at once. The activity is never
// THROTTLED, because throttling changes independently of the job; Summary.Current derives it.
type StepActivity struct {
	nodestats.Route // has no queue or task if the step needs no worker
	Activity        Activity
	Partition       string
	Step            uint32
}

// Summary holds the fields of a job that filters and counts need.
type Summary struct {
	ID                    record.JobID
	Namespace, Workflow   string
	State                 record.JobState
	Whole                 Activity // PAUSED or COMPENSATING, which override the activities of the steps
	Errors                bool     // the job or one of its attempts has failed
	CreatedMS, FinishedMS int64
	Partition             string            // the job's, or that of its first step with PartitionBy
	Routes                []nodestats.Route // the distinct routes of all steps; shared and read-only
	Steps                 []StepActivity
}

// Current returns the job's activity among the steps with the given queue and task ("" for any),
// and its index in Steps, or -1. The callback held reports whether a limit holds back a pending
// task.
func (s *Summary) Current(queue, task string, held func(*StepActivity) bool) (best Activity, at int) {
	if s.Whole != 0 {
		return s.Whole, -1
	}
	at = -1
	for i := range s.Steps {
		d := &s.Steps[i]
		if (queue != "" && d.Queue != queue) || (task != "" && d.Task != task) {
			continue
		}
		a := d.Activity
		if a == ActivityPending && (best == 0 || best > ActivityThrottled) && held(d) {
			a = ActivityThrottled
		}
		if best == 0 || a < best {
			best, at = a, i
		}
	}
	return best, at
}

// Summarizer reads job summaries from a view. It reuses one Summary, which is valid only until the
// next job is read.
type Summarizer struct {
	v       View
	shapes  map[shapeKey]*shape
	summary Summary
	inputs  inputReader
}

type shapeKey struct {
	graph     record.GraphHash
	namespace string
}

// shape caches what all jobs with one graph and namespace have in common.
type shape struct {
	graph  *dag.Graph
	steps  []nodestats.Route
	routes []nodestats.Route
	keyed  int // index of the first plain step with PartitionBy, or -1
}

const (
	// maxShapes limits how many graphs a Summarizer caches.
	maxShapes = 1024
	// maxKeyedInput limits how much input is read to find the partition of a task that is not
	// queued.
	maxKeyedInput = job.MaxInline
)

// Summarizer returns a reader of summaries.
func (v View) Summarizer() *Summarizer { return &Summarizer{v: v, shapes: map[shapeKey]*shape{}} }

// Each calls f for the jobs with IDs below the given one (zero: all), newest first, until f returns
// false.
func (z *Summarizer) Each(after record.JobID, f func(*Summary) bool) (err error) {
	_, err = z.Scan(JobScan{After: after}, func(c Candidate) bool { return f(c.Summary()) })
	return err
}

// These calls f for each of ids, which must be in ascending order. It passes nil for a job that
// does not exist.
func (z *Summarizer) These(ids []record.JobID, f func(record.JobID, *Summary)) (err error) {
	defer record.Catch(&err)
	it := z.v.Disk.Iter([]byte{record.TagJob}, []byte{record.TagJob + 1})
	defer func() { record.Must(it.Close()) }()
	for _, id := range ids {
		if key := record.KeyJob(id); it.SeekGE(key) && bytes.Equal(it.Key(), key) {
			f(id, z.decode(id, it.Value()))
		} else {
			f(id, nil)
		}
	}
	return nil
}

func (z *Summarizer) decode(id record.JobID, b []byte) *Summary {
	return z.summarize(z.withAllSteps(job.DecodeJob(id, b)))
}

// withAllSteps returns j with all of its steps loaded. A large job stores its later steps in
// separate records.
func (z *Summarizer) withAllSteps(j *job.Job) *job.Job {
	if n := len(j.Steps); n > 0 && j.Steps[n-1].State == 0 {
		return job.ReadJob(z.v.Disk, j.ID)
	}
	return j
}

func (z *Summarizer) shape(j *job.Job) *shape {
	key := shapeKey{j.Graph, j.Namespace}
	if sh := z.shapes[key]; sh != nil {
		return sh
	}
	g := z.v.StoredGraph(j.Graph)
	sh, seen := &shape{graph: g, steps: make([]nodestats.Route, g.Len()), keyed: -1}, map[nodestats.Route]bool{}
	for i := range g.Steps {
		s := &g.Steps[i]
		if s.Waits() {
			continue
		}
		r := nodestats.Route{Namespace: j.Namespace, Queue: s.Options.WithDefaults().Queue, Task: s.Task}
		sh.steps[i] = r
		for _, r.Task = range [...]string{s.Task, s.Merge} {
			if r.Task != "" && !seen[r] {
				seen[r], sh.routes = true, append(sh.routes, r)
			}
		}
		if sh.keyed < 0 && s.Single() && s.Options.PartitionBy != "" {
			sh.keyed = i
		}
	}
	if len(z.shapes) == maxShapes {
		clear(z.shapes)
	}
	z.shapes[key] = sh
	return sh
}

func (z *Summarizer) summarize(j *job.Job) *Summary {
	v := z.v
	sh := z.shape(j)
	s := &z.summary
	*s = Summary{
		ID: j.ID, Namespace: j.Namespace, Workflow: sh.graph.Name, State: j.State, Errors: j.State == record.JobFailure,
		CreatedMS: v.State.Shown(j.CreatedMS), FinishedMS: v.State.Shown(j.FinishedMS),
		Partition: j.Opts.GetPartition(), Routes: sh.routes, Steps: s.Steps[:0],
	}
	if sh.keyed >= 0 {
		s.Partition = v.partitionOf(j, sh.graph, uint32(sh.keyed))
	}
	if j.State == record.JobPaused {
		s.Whole = ActivityPaused
	} else if sh.graph.Compensable() {
		if u := job.ReadCompensation(v.Disk, j.ID); u != nil && u.State == job.CompensationRunning {
			s.Whole = ActivityCompensating
		}
	}
	for i := range j.Steps {
		s.Errors = s.Errors || v.hasFailed(j, &sh.graph.Steps[i], uint32(i))
		if j.State == record.JobRunning {
			z.addActivity(j, sh, uint32(i))
		}
	}
	// held back by its start time or its unique key
	if j.State == record.JobRunning && len(s.Steps) == 0 && len(j.Steps) > 0 {
		d := StepActivity{Activity: ActivityWaiting, Partition: s.Partition}
		if j.Waits(&v.State) {
			d.Activity = ActivityScheduled
		}
		d.Route = sh.steps[0]
		s.Steps = append(s.Steps, d)
	}
	return s
}

var stepActivities = [record.TaskUndone + 1]Activity{
	record.TaskScheduled: ActivityScheduled, record.TaskPending: ActivityPending, record.TaskStarted: ActivityStarted,
	record.TaskRetry: ActivityRetry, record.TaskWaiting: ActivityWaiting,
}

func (z *Summarizer) addActivity(j *job.Job, sh *shape, i uint32) {
	s := &z.summary
	d := StepActivity{Route: sh.steps[i], Activity: stepActivities[j.Steps[i].State], Partition: s.Partition, Step: i}
	if d.Activity == 0 {
		return
	}
	if int(i) != sh.keyed {
		d.Partition = z.v.partitionOf(j, sh.graph, i)
	}
	g := z.v.group(j, &sh.graph.Steps[i], i)
	if g == nil {
		s.Steps = append(s.Steps, d)
		return
	}
	for a, n := range [...]uint64{ActivityStarted: uint64(g.Held), ActivityRetry: uint64(g.Retry), ActivityPending: runnable(g)} {
		d.Activity = Activity(a)
		if n > 0 && (d.Activity != ActivityPending || g.Queued || g.Live > g.Held+g.Retry) {
			s.Steps = append(s.Steps, d)
		}
	}
}

// runnable returns how many tasks of a map or fold its queue counts as waiting.
func runnable(g *job.Group) uint64 { return g.Waiting() + uint64(g.Live-g.Held-g.Retry) }

// group returns the progress of a running map or fold step, and nil for any other step.
func (v View) group(j *job.Job, s *dag.Step, i uint32) *job.Group {
	if state := j.Steps[i].State; s.Single() || (state != record.TaskPending && state != record.TaskStarted) {
		return nil
	}
	if b := v.Disk.Get(record.KeyGroup(j.ID, i)); b != nil {
		return job.DecodeGroup(b)
	}
	return nil
}

// partitionOf returns the fairness key of a step's tasks, or the job's if the step's is not known
// yet.
func (v View) partitionOf(j *job.Job, g *dag.Graph, i uint32) string {
	s, tk := &g.Steps[i], &j.Steps[i]
	switch {
	case s.Options.PartitionBy == "" || !s.Single():
	case tk.Part != 0:
		return v.partName(tk.Part)
	case s.Input.Op == dag.OpInput, tk.State == record.TaskScheduled && tk.Waiting == 0, tk.State == record.TaskPending,
		tk.AvoidsWorkers() &&
			(tk.State == record.TaskRetry || tk.State == record.TaskDead || tk.State == record.TaskSuccess):
		if doc := (&limitedBuffer{left: maxKeyedInput}); v.TaskInput(doc, j.Ref(i)) == nil {
			return cmp.Or(s.Options.PartitionOf(doc.Bytes()), j.Opts.GetPartition())
		}
	}
	return j.Opts.GetPartition()
}

// hasFailed reports whether an attempt of a step has failed or lost its worker.
func (v View) hasFailed(j *job.Job, s *dag.Step, i uint32) (failed bool) {
	tk := &j.Steps[i]
	if s.Single() {
		return tk.Crashes > 0 || (tk.Tries > 0 && (tk.Attempts > 1 || (tk.Attempts == 1 && tk.State != record.TaskSuccess)))
	}
	prefix := record.BigEndian.AppendUint32(record.KeyData(j.ID, record.PartAttempt), i)
	seen := 0
	v.Disk.Scan(prefix, record.PrefixEnd(prefix), func(_, b []byte) bool {
		failed, seen = job.DecodeAttempt(b).Why <= job.EndWorkerLost, seen+1
		return !failed && seen < job.AttemptsKept
	})
	return failed
}
