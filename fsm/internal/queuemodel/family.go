package queuemodel

import "slices"

// Outcome is the state of a parent or a child job.
type Outcome int

const (
	Unfinished Outcome = iota
	Succeeded
	Failed // or canceled
)

// Family is a parent job with one child job, which has one task.
type Family struct {
	AtMS          int64 // when it was submitted or due
	Parent, Child Outcome
	Leased        bool // a worker runs the task
	Stopping      bool // a worker runs an attempt that was canceled
}

func (f *Family) atWork() bool { return f.Parent == Unfinished || f.Child == Unfinished }

// End ends the child with the given outcome, and the parent if it waits for the child.
func (f *Family) End(o Outcome) {
	f.Child, f.Leased = o, false
	if f.Parent == Unfinished {
		f.Parent = o
	}
}

// Cancel cancels the child, or the parent and with it the child. An ended job ignores that.
func (f *Family) Cancel(child bool) {
	if (child && f.Child == Unfinished) || (!child && f.Parent == Unfinished) {
		f.Stopping = f.Stopping || f.Leased
		f.End(Failed)
	}
}

// Families are the families of one unique key or one schedule.
type Families struct {
	// Policy is existing, keep-latest or replace for a key, or the overlap policy of a schedule.
	Policy string
	All    []*Family

	waiting *Family
}

// Scheduled reports whether the families belong to a schedule.
func (m *Families) Scheduled() bool {
	return !slices.Contains([]string{"existing", "keep-latest", "replace"}, m.Policy)
}

// busy reports whether a family other than f stands in the way of one that wants to run.
func (m *Families) busy(f *Family) bool {
	return m.Policy != "allow" && slices.ContainsFunc(m.All, func(o *Family) bool {
		return o != f && (o.atWork() || (o.Stopping && m.Policy != "existing"))
	})
}

// Add handles a submission, or a run that has become due.
func (m *Families) Add(atMS int64) {
	f := &Family{AtMS: atMS}
	if m.Policy == "replace" || m.Policy == "cancel-old" {
		for _, old := range m.All {
			old.Cancel(true)
		}
	}
	switch {
	case m.Policy == "existing" || m.Policy == "skip":
		if !m.busy(nil) {
			m.waiting = f
		}
	case m.Policy != "queue-one" || m.waiting == nil:
		m.waiting = f
	}
}

// Retry retries the parent or the child of a family, and reports whether that is accepted.
func (m *Families) Retry(f *Family, child bool) bool {
	if (child && f.Child != Failed) || (!child && f.Parent != Failed) || m.busy(f) || (m.waiting != nil && !m.Scheduled()) {
		return false
	}
	if f.Child == Failed {
		f.Child = Unfinished
	}
	if !child {
		f.Parent = f.Child
	}
	return true
}

// Dispatch returns the families whose task starts once the cluster is idle.
func (m *Families) Dispatch() (started []*Family) {
	if m.waiting != nil && !m.busy(nil) {
		m.All, m.waiting = append(m.All, m.waiting), nil
	}
	for _, f := range m.All {
		if f.Child == Unfinished && !f.Leased {
			f.Leased, started = true, append(started, f)
		}
	}
	return started
}
