package jobindex

import (
	"slices"

	"github.com/fanfold/fanfold/fsm"
)

// Filter selects jobs of a namespace. Other fields select all when they are empty.
type Filter struct {
	Namespace, Workflow string
	State               fsm.JobState
	// Activity selects jobs by what their steps are doing. If Queue or Task is set, only the steps
	// that match them count.
	Activity               fsm.Activity
	Queue, Task, Partition string
	Errors                 bool
	SinceMS, UntilMS       int64
	Time                   Time
}

// Time says what must lie between Filter.SinceMS and Filter.UntilMS.
type Time uint8

const (
	Created  Time = iota
	Finished      // the job's end
	Active        // any time from the job's creation to its end
)

var (
	unfinishedStates   = []fsm.JobState{fsm.JobRunning, fsm.JobPaused}
	unsuccessfulStates = []fsm.JobState{fsm.JobRunning, fsm.JobPaused, fsm.JobFailure, fsm.JobCanceled}
)

// states returns the states that a selected job can have, or nil if those include SUCCESS.
func (f *Filter) states() []fsm.JobState {
	switch {
	case f.State != 0 && f.State != fsm.JobSuccess:
		return []fsm.JobState{f.State}
	case f.Activity != 0 && f.Activity != fsm.ActivityCompensating: // a successful job can be compensated
		return unfinishedStates
	}
	return nil
}

func (f *Filter) inTime(createdMS, finishedMS int64) bool {
	first, last := createdMS, createdMS
	switch {
	case f.Time == Finished && finishedMS == 0:
		return false
	case f.Time == Finished:
		first, last = finishedMS, finishedMS
	case f.Time == Active && finishedMS == 0:
		last = f.SinceMS
	case f.Time == Active:
		last = finishedMS
	}
	return last >= f.SinceMS && (f.UntilMS == 0 || first < f.UntilMS)
}

// Matcher applies a filter during one query. It caches the state of limits, so that it looks each
// one up only once.
type Matcher struct {
	Filter
	m         *fsm.Machine
	throttles map[lane]fsm.Throttle
	askedKey  bool // a result of Matcher.held depended on the fairness key
}

type lane struct {
	fsm.Route
	partition string
}

// maxThrottles limits what a Matcher remembers.
const maxThrottles = 1 << 16

// NewMatcher returns a Matcher for the jobs of a machine.
func NewMatcher(m *fsm.Machine, f Filter) *Matcher {
	return &Matcher{Filter: f, m: m, throttles: map[lane]fsm.Throttle{}}
}

func (q *Matcher) held(d *fsm.StepActivity) bool {
	t := q.throttle(lane{Route: d.Route})
	if t.PerPartition {
		t, q.askedKey = q.throttle(lane{d.Route, d.Partition}), true
	}
	return t.Held
}

func (q *Matcher) throttle(l lane) fsm.Throttle {
	t, ok := q.throttles[l]
	if !ok {
		if len(q.throttles) == maxThrottles {
			clear(q.throttles)
		}
		t = q.m.ThrottleOf(l.Route, l.partition)
		q.throttles[l] = t
	}
	return t
}

// Selects reports whether the filter selects a job.
func (q *Matcher) Selects(s *fsm.Summary) bool {
	return q.inTime(s.CreatedMS, s.FinishedMS) && q.selectsTimeless(s)
}

func (q *Matcher) selectsTimeless(s *fsm.Summary) bool {
	switch {
	case s.Namespace != q.Namespace, q.Workflow != "" && s.Workflow != q.Workflow, q.State != 0 && s.State != q.State, q.Errors && !s.Errors:
		return false
	case (q.Queue != "" || q.Task != "") && !slices.ContainsFunc(s.Routes, q.selectsRoute):
		return false
	case q.Partition != "" && s.Partition != q.Partition &&
		!slices.ContainsFunc(s.Steps, func(d fsm.StepActivity) bool { return d.Partition == q.Partition }):
		return false
	case q.Activity == 0:
		return true
	}
	activity, _ := s.Current(q.Queue, q.Task, q.held)
	return activity == q.Activity
}

func (q *Matcher) selectsRoute(r fsm.Route) bool {
	return (q.Queue == "" || r.Queue == q.Queue) && (q.Task == "" || r.Task == q.Task)
}
