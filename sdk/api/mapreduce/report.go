package mapreduce

import (
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	// slowestShown is how many splits a report names.
	slowestShown = 5
	// maxResults is the longest list of results that a report reads, at about 1 KiB each.
	maxResults = 10_000
)

// MapReduce is one map-reduce in a job, which may have several. A data.Map has no Shuffle and Reduce.
type MapReduce struct {
	Name                               string // as declared
	Plan, Map, Shuffle, Reduce, Finish *apiv1.StepStatus
}

// Find returns the map-reduces of a job in step order. It makes no request.
func Find(job *apiv1.JobStatus) (found []MapReduce) {
	for _, plan := range job.GetSteps() {
		name, isTask := strings.CutSuffix(plan.GetTask(), ".plan")
		prefix, isStep := strings.CutSuffix(plan.GetName(), "plan")
		if !isTask || !isStep {
			continue
		}
		step := func(phase, task string) *apiv1.StepStatus {
			for _, s := range job.GetSteps() {
				if s.GetName() == prefix+phase && s.GetTask() == name+"."+task {
					return s
				}
			}
			return nil
		}
		m := MapReduce{name, plan, step("map", "map"), step("shuffle", "shuffle"), step("reduce", "reduce"), step("finish", "finish")}
		if !slices.Contains(m.steps(), nil) {
			found = append(found, m)
		} else if m.Map, m.Finish = step("map", "rows"), step("finish", "collect"); m.Map != nil && m.Finish != nil {
			found = append(found, m)
		}
	}
	return found
}

func (m MapReduce) steps() []*apiv1.StepStatus {
	return []*apiv1.StepStatus{m.Plan, m.Map, m.Shuffle, m.Reduce, m.Finish}
}

// Report summarizes the tasks of a map-reduce that have succeeded so far.
type Report struct {
	Name     string   `json:"name"`
	Phases   []Phase  `json:"phases"` // plan, map, shuffle, reduce, finish
	Counters Counters `json:"counters"`
	// Incomplete is set if results have no readable statistics: a codec has encoded them, a worker
	// of release 0.2 has produced them, or there are more than 10,000.
	Incomplete bool  `json:"incomplete,omitempty"`
	InputBytes int64 `json:"input_bytes"` // of all splits; 0 before the plan is known
	// SplitBytes holds the size of each split.
	SplitBytes []int64 `json:"-"`
	// Slowest lists up to five finished splits, the slowest first.
	Slowest       []Split `json:"slowest_splits,omitempty"`
	MedianSplitMS int64   `json:"median_split_ms"`
	// Partitions is empty until the shuffle has succeeded.
	Partitions []Partition `json:"partitions,omitempty"`
	// Skew is the largest partition's number of records divided by the mean: 1 is even, and 0 is
	// unknown.
	Skew float64 `json:"skew,omitempty"`
}

// Phase is a step of a map-reduce.
type Phase struct {
	Name  string `json:"name"`
	Step  string `json:"step"` // its name in the job; "" if it has none
	State string `json:"state"`
	Done  uint64 `json:"done"` // tasks
	Total uint64 `json:"total"`
	// ElapsedMS runs from the start of the first finished task to the end of the last. Only map and
	// reduce have it.
	ElapsedMS int64 `json:"elapsed_ms,omitempty"`
}

// Split is a finished map task.
type Split struct {
	N int `json:"n"` // its item in the map step
	Task
}

// Partition is a reduce task.
type Partition struct {
	N       int   `json:"n"`       // its item in the reduce step
	Records int64 `json:"records"` // that it receives
	Bytes   int64 `json:"bytes"`   // of those, as stored
	Done    bool  `json:"done"`
	Task          // zero until it is done
}

// item holds the fields that a report reads from the results of plan, map, shuffle and reduce.
type item struct {
	N       int   `json:"n"`
	Bytes   int64 `json:"bytes"`
	Records int64 `json:"records"`
	Split   struct {
		N int `json:"n"`
	} `json:"split"`
	Stats  *Task    `json:"stats"`
	Mapped Counters `json:"mapped"`
}

// Results returns the JSON result of a step that has a finished task, as ReadValue does. It must
// set Partial in that request if the step's kind is "map".
type Results func(step *apiv1.StepStatus) ([]byte, error)

// Report builds the report from up to four step results. It fails only if results does.
func (m MapReduce) Report(results Results) (Report, error) {
	r := Report{Name: m.Name}
	var lists [4][]item
	for i, s := range m.steps() {
		name := [...]string{"plan", "map", "shuffle", "reduce", "finish"}[i]
		r.Phases = append(r.Phases, Phase{Name: name, Step: s.GetName(), State: s.GetState(), Done: s.GetSucceeded(), Total: s.GetTotal()})
		if i == len(lists) || s.GetSucceeded() == 0 || (i < 2 && m.Map.GetTotal() > maxResults) {
			continue
		}
		doc, err := results(s)
		if err != nil {
			return r, err
		}
		if json.Unmarshal(doc, &lists[i]) != nil {
			lists[i], r.Incomplete = nil, true
		}
	}
	for _, split := range lists[0] {
		r.SplitBytes, r.InputBytes = append(r.SplitBytes, split.Bytes), r.InputBytes+split.Bytes
	}
	r.addSplits(lists[1])
	if m.Map.GetTotal() > maxResults {
		r.Incomplete = len(lists[2]) == 0
		if !r.Incomplete {
			r.Counters.Add(lists[2][0].Mapped)
		}
	}
	r.addPartitions(lists[2], lists[3])
	return r, nil
}

// addTasks adds a phase's counters to r, sets its elapsed time, and returns the items that have
// statistics.
func (r *Report) addTasks(phase *Phase, items []item) []item {
	all := len(items)
	items = slices.DeleteFunc(items, func(it item) bool { return it.Stats == nil })
	r.Incomplete = r.Incomplete || len(items) < all
	var first, last int64
	for _, it := range items {
		r.Counters.Add(it.Stats.Counters)
		first = min(cmp.Or(first, it.Stats.StartedMS), it.Stats.StartedMS)
		last = max(last, it.Stats.StartedMS+it.Stats.TookMS)
	}
	phase.ElapsedMS = last - first
	return items
}

func (r *Report) addSplits(runs []item) {
	runs = r.addTasks(&r.Phases[1], runs)
	for _, run := range runs {
		run.Stats.Readings = nil // they are for the job, not for display
	}
	slices.SortStableFunc(runs, func(a, b item) int { return cmp.Compare(b.Stats.TookMS, a.Stats.TookMS) })
	for _, run := range runs[:min(len(runs), slowestShown)] {
		r.Slowest = append(r.Slowest, Split{run.Split.N, *run.Stats})
	}
	if len(runs) > 0 {
		r.MedianSplitMS = runs[len(runs)/2].Stats.TookMS
	}
}

func (r *Report) addPartitions(shares, reduced []item) {
	var total, largest int64
	for n, share := range shares {
		r.Partitions = append(r.Partitions, Partition{N: n, Records: share.Records, Bytes: share.Bytes})
		total, largest = total+share.Records, max(largest, share.Records)
	}
	if total > 0 {
		r.Skew = float64(largest) * float64(len(shares)) / float64(total)
	}
	for _, it := range r.addTasks(&r.Phases[3], reduced) {
		if it.N >= 0 && it.N < len(shares) {
			r.Partitions[it.N].Done, r.Partitions[it.N].Task = true, *it.Stats
		}
	}
}
