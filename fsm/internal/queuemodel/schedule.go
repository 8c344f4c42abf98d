package queuemodel

import "slices"

// Run is the job of one scheduled run. Whether its task is its own or a child's makes no difference.
type Run struct {
	AtMS     int64
	finished bool
	held     bool // a worker has its task, even if the job has finished
}

// Schedule is one schedule whose jobs have one task each, under a rate limit of one start in RateMS.
type Schedule struct {
	Overlap        string // skip, queue-one, cancel-old or allow
	RateMS         int64
	Paused         bool // the queue
	Runs           []*Run
	Fired, Skipped uint64

	waiting, nextStart int64
}

func (s *Schedule) busy() bool {
	return slices.ContainsFunc(s.Runs, func(r *Run) bool { return !r.finished || r.held })
}

// Due decides on a scheduled run.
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

// Finish ends a run's job. Its worker, if any, has not let go yet.
func (r *Run) Finish() { r.finished = true }

// LetGo ends a run's attempt.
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
