package queuemodel

import "slices"

// Run is the job of one scheduled run. Its task may be its own or that of a child job.
type Run struct {
	AtMS     int64
	finished bool
	held     bool // a worker has its task, even if the job has finished
}

// Schedule is one schedule whose jobs have one task each, under a rate limit of one start in
// RateMS.
type Schedule struct {
	Overlap        string // skip, queue-one, cancel-old or allow
	RateMS         int64
	Paused         bool // the queue is paused
	Runs           []*Run
	Fired, Skipped uint64

	waiting, nextStart int64
}

func (s *Schedule) busy() bool {
	return slices.ContainsFunc(s.Runs, func(r *Run) bool { return !r.finished || r.held })
}

// Due applies the overlap policy to a run that has become due.
func (s *Schedule) Due(atMS int64) {
	if s.Overlap == "cancel-old" {
		for _, r := range s.Runs {
			r.finished = true
		}
		if s.waiting != 0 {
			s.waiting = 0
			s.Skipped++
		}
	}
	switch {
	case s.Overlap == "allow" || !s.busy():
		s.fire(atMS)
	case s.Overlap != "skip" && s.waiting == 0:
		s.waiting = atMS
	default:
		s.Skipped++
	}
}

func (s *Schedule) fire(atMS int64) {
	s.Runs = append(s.Runs, &Run{AtMS: atMS})
	s.Fired++
}

// Finish ends a run's job. A worker may still hold its task.
func (r *Run) Finish() { r.finished = true }

// LetGo records that the worker has returned the run's task.
func (r *Run) LetGo() { r.held = false }

// Dispatch returns the runs whose tasks start once the cluster is idle, in order.
func (s *Schedule) Dispatch(nowMS int64) (started []*Run) {
	if s.waiting != 0 && !s.busy() {
		s.fire(s.waiting)
		s.waiting = 0
	}
	for _, r := range s.Runs {
		if !r.finished && !r.held && !s.Paused && nowMS >= s.nextStart {
			r.held, s.nextStart = true, nowMS+s.RateMS
			started = append(started, r)
		}
	}
	return started
}
