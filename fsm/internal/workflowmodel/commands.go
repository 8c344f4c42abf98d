package workflowmodel

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
)

// apply applies a command. Where the manual says that it must be accepted or rejected, apply checks
// the cluster's answer. Otherwise the model does what the cluster did.
func (w *world) apply(c *Command) {
	accepted := func(must, may bool) bool {
		if c.Accepted && !may {
			differ(c.Verb+" %s %s is accepted, but must be rejected", c.Job, c.Step)
		}
		if !c.Accepted && must && may {
			differ(c.Verb+" %s %s is rejected, but must be accepted", c.Job, c.Step)
		}
		return c.Accepted
	}
	switch c.Verb {
	case "ok", "fail", "die", "timeout", "discard", "snooze", "release", "lost", "silent", "save", "append", "note":
		l := w.leases[c.Lease]
		live := l.live()
		accepted(live, live || (c.Verb != "ok" && c.Verb != "save" && c.Verb != "append"))
		switch c.Verb {
		case "note":
		case "save", "append":
			if t := l.task; c.Accepted { // a checkpoint revokes the item's other, speculative attempt
				t.saved = t.saved || c.Verb == "save"
				t.unknown = t.unknown || len(t.leases) > 1
				t.leases = []*lease{l}
			}
		default:
			l.returned = c.Verb != "silent"
			if live {
				w.attemptEnded(l, c)
			}
		}
		return
	case "pause-queue", "resume-queue":
		w.pausedQueues[c.Name] = c.Verb == "pause-queue"
		return
	case "submit":
		accepted(true, true)
		w.submit(c.Submit, c.Value)
		return
	case "submit-signal":
		j, valid := w.holder(), waitsFor(c.Submit.Graph, c.Name)
		isNew := j == nil && valid
		if isNew {
			j = w.submit(c.Submit, c.Value)
			w.settle(true) // it may end before it gets the signal
		}
		if accepted(j != nil && !j.ended() && valid && (!isNew || j.listens(c.Name)), j != nil) {
			w.send(j, &Command{Name: c.Name, Value: c.Signal})
			j.entity, j.progressed = c, !isNew
		} else if isNew {
			j.entity = c
		}
		return
	case "publish":
		accepted(true, true)
		w.send(nil, c)
		return
	}
	j := w.byName[c.Job]
	if j == nil || j.purged {
		accepted(false, false)
		return
	}
	s := j.step(c.Step)
	switch c.Verb {
	case "cancel":
		if accepted(!j.ended(), true) {
			w.end(j, "CANCELED")
		}
	case "retry":
		may := j.ended() && j.state != "SUCCESS" && !j.compensating() && !j.stuck() && (j.entity == nil || w.holder() == nil || w.holder() == j)
		for a := j; a.parent != nil && !a.parent.Options.Detached && !a.parent.job.purged; a = a.parent.job {
			p := a.parent.job
			current := slices.ContainsFunc(a.parent.tasks, func(t *task) bool { return t.child == a })
			may = may && current && !(p.unwind && (p.compensating() || p.stuck())) && (p.unwind || a.parent.state != dropped)
			// It would revive one part of a saga that was rolled back.
			compensated := func(t *task) bool { return t.child != nil && t.child != a && t.child.reverted }
			may = may && !(p.ended() && slices.ContainsFunc(a.parent.tasks, compensated))
		}
		if top := j.topLevel(); top != j && top.entity != nil && top.ended() && !top.compensating() && !w.hasRetried(top) {
			may = may && w.holder() == nil
		}
		if accepted(j.parent == nil && (j.compensates == nil || j.compensates.parent == nil), may) {
			w.retry(j)
			j.alone = j.topLevel() != j
		}
	case "fork":
		if accepted(c.Step == "" && c.Results == nil && j.compensates == nil, true) {
			w.fork(j, c)
		}
	case "purge":
		j.purged = accepted(false, j.ended())
		if j.purged && (j.parent != nil || j.compensates != nil || slices.ContainsFunc(w.jobs, func(o *job) bool {
			return o.partOf(j) && (!o.ended() || o.compensating() || o.stuck())
		})) {
			panic(unspecified{})
		}
	case "pause":
		if accepted(!j.ended(), !j.ended()) {
			w.pause(j)
		}
	case "hold":
		// A retried job skips a step at once if it is certain not to run, so a pause before it may
		// be rejected.
		mayRun := s != nil && (!j.retried || (s.When == nil && j.allPossible(s.reads())))
		if accepted(!j.ended() && mayRun && s.state == blocked && !s.inherited && s.Kind != dag.StepSome,
			!j.ended()) && !slices.Contains(j.pauseBefore, c.Step) {
			if s.state == active && w.choose(j, 2) == 0 == !s.began { // the step is queued, and may count as not yet begun
				w.pause(j)
			} else {
				j.pauseBefore = append(j.pauseBefore, c.Step)
			}
		}
	case "resume":
		if accepted(j.paused, true) {
			w.resume(j)
		}
	case "start":
		if accepted(!j.ended() && j.startAt != 0, true) && !j.ended() && j.startAt != 0 {
			j.startAt = w.now + c.N
			if j.startBy != 0 {
				j.startBy = j.startAt + j.startWithin
			}
			w.startClock(j)
			if c.N == 0 {
				j.startAt = 0
			}
		}
	case "bind":
		if accepted(!j.ended(), true) {
			j.bind(c.Name)
		}
	case "change":
		untouched := !slices.ContainsFunc(j.steps, func(s *step) bool { return s.state != blocked || s.tasks != nil })
		isRead := slices.ContainsFunc(j.steps, func(s *step) bool {
			return s.ownInput == nil && slices.ContainsFunc(s.reads(), readsJobInput)
		})
		if accepted(untouched && isRead && !j.ended() && c.Step == "" && j.compensates == nil, !j.ended()) {
			w.changeInput(j, s, c.Value)
		}
	case "set-parallel":
		if accepted(false, s != nil) {
			s.maxParallel = uint32(c.N)
		}
	case "set-tolerate":
		if accepted(false, s != nil) {
			s.tolerate = new(int(c.N))
		}
	case "signal", "answer":
		if accepted(j.listens(c.Name) && c.Verb == "signal", (!j.ended() && waitsFor(j.graph, c.Name)) || c.Key != "") {
			w.send(j, c)
		}
	default:
		panic("model: unknown verb " + c.Verb)
	}
}

// topLevel returns the job that holds the unique key for j: its furthest attached ancestor, or that
// of the job that it compensates.
func (j *job) topLevel() *job {
	switch {
	case j.compensates != nil && !j.compensates.purged:
		return j.compensates.topLevel()
	case j.parent != nil && !j.parent.Options.Detached && !j.parent.job.purged:
		return j.parent.job.topLevel()
	}
	return j
}

// hasRetried reports whether a job below top was retried alone, and still runs or is compensated.
func (w *world) hasRetried(top *job) bool {
	return slices.ContainsFunc(w.jobs, func(j *job) bool {
		return j.alone && !j.purged && (!j.ended() || j.compensating()) && j.topLevel() == top
	})
}

func (w *world) submit(o *Submission, input any) *job {
	j := w.newJob(w.unused("A"), o.Graph, input)
	j.version = o.Version
	j.timeout = o.TimeoutMS
	j.startWithin = o.StartWithinMS
	if o.StartInMS > 0 {
		j.startAt = w.now + o.StartInMS
	}
	if o.StartWithinMS > 0 {
		j.startBy = w.now + o.StartInMS + o.StartWithinMS
	}
	w.startClock(j)
	return j
}

func (w *world) pause(j *job) {
	if !j.paused {
		j.paused, j.pausedAt = true, w.now
	}
}

func (w *world) resume(j *job) {
	if !j.paused {
		j.pauseBefore = nil
		return
	}
	j.paused = false
	if j.deadline != 0 {
		j.deadline += max(0, w.now-max(j.pausedAt, j.clockStart))
	}
	for _, s := range j.steps {
		if s.Options.QueueWaitMS > 0 && s.tasks != nil && s.tasks[0].queueLimit != 0 && w.choose(j, 2) == 0 {
			s.tasks[0].queueLimit = w.now + s.Options.QueueWaitMS
		}
	}
}

// bind pins a job, with its child jobs and its compensation, to a version.
func (j *job) bind(version string) {
	j.version = version
	if j.compensation != nil {
		j.compensation.bind(version)
	}
	for _, s := range j.steps {
		for _, t := range s.tasks {
			if t.child != nil && s.undoes == nil {
				t.child.bind(version)
			}
		}
	}
}

func (w *world) changeInput(j *job, only *step, input any) {
	if only != nil {
		only.ownInput = &input
	} else {
		j.input = input
	}
	for _, s := range j.steps {
		if s.Undo != nil && s.Kind == dag.StepTask && s.owed() != nil && !equal(s.inputOf(s.tasks[0]), s.tasks[0].input) {
			differ("the input of %s %s is changed, but its compensation needs it", j.name, s.Name)
		}
		changed := s == only || (only == nil && s.ownInput == nil && slices.ContainsFunc(s.reads(), readsJobInput))
		if changed && s.Kind == dag.StepTask && len(s.tasks) > 0 {
			s.tasks[0].saved = false // a checkpoint belongs to the old input
		}
		if s.Until != nil && s.state == delayed {
			s.state, s.dueAt = blocked, 0
		}
		if (!s.hasItems() && s.Kind != dag.StepFold) || s.streamsFrom() != nil || s.tasks == nil || s.done() || s.undoes != nil {
			continue
		}
		if list, _ := j.eval(s.Input).([]any); !slices.EqualFunc(list, s.items, equal) {
			if s.began {
				differ("the list of %s %s is changed, but the step has begun", j.name, s.Name)
			}
			s.state, s.tasks = blocked, nil
			for _, fold := range j.dependents(s) {
				if fold.streamsFrom() == s {
					fold.state, fold.tasks = blocked, nil
				}
			}
		}
	}
}
