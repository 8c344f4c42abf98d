package workflowmodel

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/dag"
)

func (w *world) finish(s *step, state stepState, result any) {
	w.stop(s)
	s.state = state
	s.result = result
	w.changed = true
}

func (w *world) advanceStep(s *step) {
	j := s.job
	if s.Kind == dag.StepSome {
		w.advanceRace(s)
		return
	}
	if s.state == blocked {
		needs := s.needs
		if m := s.streamsFrom(); m != nil && m.state == active {
			needs = nil
		}
		if !allDone(needs) || (s.Finally &&
			(j.compensating() || slices.ContainsFunc(j.steps, func(d *step) bool { return !d.Finally && !d.done() }))) {
			return
		}
		if slices.ContainsFunc(s.reads(), j.lacks) || !s.decide() {
			w.finish(s, skipped, nil)
			return
		}
		if w.yields(s) {
			return
		}
		if s.dueAt == 0 {
			s.dueAt = w.now + s.Options.DelayMS
			if s.Until != nil {
				date, _ := j.eval(*s.Until).(string)
				at, _ := time.Parse(time.RFC3339, date) // null parses as the zero time, which is in the past
				s.dueAt = max(w.now, at.UnixMilli())
			}
		}
		s.state, w.changed = delayed, true
		if s.dueAt <= w.now {
			w.activate(s)
		}
	}
	if s.state == heldBack && !j.paused {
		w.activate(s)
	}
	if s.state != active || j.ended() {
		return
	}
	switch s.Kind {
	case dag.StepSignal:
	case dag.StepFold:
		w.advanceFold(s)
	default:
		if s.Kind == dag.StepJobs && len(s.tasks) == 0 && !w.soon(j, s, true) {
			return
		}
		if s.hasChildren() {
			w.advanceChildren(s)
		}
		if s.state == active && !j.ended() {
			w.collect(s)
		}
	}
}

// reads lists the expressions that a step needs. The step is skipped if one of them has no value.
func (s *step) reads() []dag.Expr {
	exprs := append(s.openSubjects(), s.Input)
	if s.Until != nil {
		exprs = append(exprs, *s.Until)
	}
	return exprs
}

// openSubjects lists what the step's conditions test, except where a fork has fixed the decision.
func (s *step) openSubjects() []dag.Expr {
	return slices.DeleteFunc(subjects(s.When), func(e dag.Expr) bool {
		if len(s.job.fixed) == 0 {
			return false
		}
		_, fixed := s.job.fixed[string(text(e))]
		return fixed
	})
}

// decide reports whether the step's conditions hold. It records the value that each condition
// tests, and later calls reuse that value.
func (s *step) decide() bool {
	for _, c := range s.When {
		key := string(text(c.Of))
		if value, fixed := s.job.fixed[key]; fixed {
			s.job.decisions[key] = value
		} else if _, decided := s.job.decisions[key]; !decided {
			s.job.decisions[key] = s.job.eval(c.Of)
		}
		if !holds(c, s.job.decisions[key]) {
			return false
		}
	}
	return true
}

// streamsFrom is the map whose results a fold takes as they come, if there is one.
func (s *step) streamsFrom() *step {
	if s.Kind != dag.StepFold || s.inherited || s.afterMap || s.Input.Op != dag.OpStep ||
		slices.ContainsFunc(s.needs, func(d *step) bool { return d != s.needs[0] }) ||
		len(s.When) > 0 || s.Until != nil || s.Options.DelayMS > 0 {
		return nil
	}
	if m := s.needs[0]; m.Kind == dag.StepMap && m.Options.Need == 0 && m.Options.NeedMilli == 0 && !m.inherited {
		return m
	}
	return nil
}

// pauseIfRequested pauses the job if it was told to pause before this step.
func (w *world) pauseIfRequested(s *step) {
	if j := s.job; slices.Contains(j.pauseBefore, s.Name) {
		j.pauseBefore = slices.DeleteFunc(j.pauseBefore, func(name string) bool { return name == s.Name })
		w.pause(j)
	}
}

// activate begins a step, or resumes it with the tasks that it has.
func (w *world) activate(s *step) {
	s.state, w.changed = active, true
	w.pauseIfRequested(s)
	if s.hasChildren() {
		if s.job.paused {
			s.state = heldBack
			return
		}
		s.job.startBy = 0
	}
	switch {
	case s.Kind == dag.StepSignal:
		s.waitingSince, s.waitLimit = w.sequence, 0
		if s.Options.WithinMS > 0 {
			s.waitLimit = w.now + s.Options.WithinMS
		}
	case s.tasks != nil:
	case s.hasItems() || s.Kind == dag.StepFold:
		w.makeItems(s)
	default:
		s.tasks = []*task{{name: s.Task}}
	}
	if s.Options.QueueWaitMS > 0 && !s.began {
		s.tasks[0].queueLimit = w.now + s.Options.QueueWaitMS
	}
}

func (w *world) makeItems(s *step) {
	v := s.job.eval(s.Input)
	list, isList := v.([]any)
	if !isList && v != nil {
		s.began = true
		w.fail(s)
		return
	}
	s.items, s.tasks = list, nil
	for i, item := range list {
		s.tasks = append(s.tasks, &task{name: s.Task, shard: uint64(i), input: item})
	}
	if s.Kind != dag.StepFold {
		return
	}
	level := s.tasks
	for _, t := range level {
		t.state, t.result = ok, t.input
	}
	if m := s.streamsFrom(); m != nil {
		level = m.tasks
	}
	s.tasks = nil
	for n, name := uint64(1), s.Task; n == 1 || len(level) > 1; n, name = n+1, cmp.Or(s.Merge, s.Task) {
		var nodes []*task
		for fanIn := int(cmp.Or(s.Options.FanIn, 16)); nodes == nil || len(level) > 0; level = level[min(fanIn, len(level)):] {
			nodes = append(nodes, &task{
				state: waiting, name: name, shard: n<<48 | uint64(len(nodes)), parts: level[:min(fanIn, len(level))],
			})
		}
		s.tasks, level = append(s.tasks, nodes...), nodes
	}
	for _, old := range s.earlier {
		for _, t := range s.tasks {
			if t.shard == old.shard {
				t.key = cmp.Or(t.key, old.key)
			}
		}
	}
}

// results lists what tasks contribute to the list of their step.
func results(tasks []*task, settled bool) []any {
	list := []any{}
	for _, t := range tasks {
		switch {
		case settled && t.state == ok:
			list = append(list, map[string]any{"value": t.result})
		case settled && t.state > ok:
			list = append(list, map[string]any{"error": true})
		case t.state == ok:
			list = append(list, t.result)
		}
	}
	return list
}

func (w *world) advanceFold(s *step) {
	if s.job.lacks(s.Input) {
		w.finish(s, skipped, nil)
		return
	}
	m := s.streamsFrom()
	for _, t := range s.tasks {
		leaf := m != nil && t.shard>>48 == 1
		missing := func(p *task) bool {
			return p.state < ok || (p.state == discarded && !leaf) || (p.state == dead && (!leaf || p.fatal || m.Options.RunAll))
		}
		if t.state == waiting && !slices.ContainsFunc(t.parts, missing) {
			t.state = ready
			t.input = results(t.parts, leaf && m.Options.Settled)
			w.changed = true
		}
	}
	if root := s.tasks[len(s.tasks)-1]; s.count(dead) > 0 {
		w.fail(s)
	} else if root.state == ok {
		w.finish(s, succeeded, root.result)
	}
}

// collect finishes or fails a step once the outcomes of its tasks or child jobs determine its own.
func (w *world) collect(s *step) {
	o, n := s.Options, len(s.tasks)
	need := n
	if o.Need > 0 {
		need = min(n, int(o.Need))
	} else if o.NeedMilli > 0 {
		need = (n*int(o.NeedMilli) + 999) / 1000
	}
	mayDie := max(int(o.Tolerate), n*int(o.TolerateMilli)/1000, n-need)
	if s.tolerate != nil {
		mayDie = *s.tolerate
	}
	if o.Need > 0 || o.NeedMilli > 0 {
		mayDie = max(0, mayDie-s.discardedThen)
	}
	if o.RunAll {
		mayDie = 0
	}
	over := s.count(ok)+s.count(dead)+s.count(discarded) == n
	switch {
	case s.count(ok) < need && !o.Settled && s.count(dead) > mayDie && (over || !o.RunAll):
		w.fail(s)
	case s.count(ok) < need && !over:
	case s.hasChildren() && ((s.job.paused && s.undoes == nil) || s.unsettled() > 0):
	case s.Kind == dag.StepJobs && n > 0 && !w.soon(s.job, &s.tasks, true):
	case s.hasItems() || s.undoes != nil:
		w.finish(s, succeeded, results(s.tasks, o.Settled))
	default:
		w.finish(s, succeeded, results(s.tasks, o.Settled)[0])
	}
}

// die marks t as dead and records it as the step's latest dead task, which is the cause if the step
// then fails.
func (s *step) die(t *task) {
	t.state = dead
	s.last, s.discardedThen = t, s.count(discarded)
}

// fail fails a step, and with it the job unless an enclosing race can do without the step.
func (w *world) fail(s *step) {
	if s.last != nil {
		s.last.fatal = true
	}
	w.stop(s)
	if !w.dropInRace(s) {
		w.end(s.job, "FAILURE")
	}
	w.changed = true
}

// unsettled counts the failed child jobs that are still being compensated.
func (s *step) unsettled() (n int) {
	for _, t := range s.tasks {
		if t.settling {
			n++
		}
	}
	return n
}

// advanceChildren starts the child jobs of a step and takes their results.
func (w *world) advanceChildren(s *step) {
	for _, t := range s.tasks {
		c := t.child
		switch {
		case t.settling:
			if !s.job.paused && (!c.compensating() || c.wasStuck) && w.soon(s.job, &t.settling, true) {
				t.settling, w.changed = false, true
			}
		case t.state != running:
		case s.undoes != nil:
			if earlier := slices.IndexFunc(s.tasks,
				func(o *task) bool { return o.state == running }); s.tasks[earlier] == t && !c.compensating() && w.soon(s.job, s.tasks[0], true) {
				t.state = ok
				if c.stuck() {
					s.die(t)
				}
				w.changed = true
			}
		case !c.ended() || s.job.paused || !w.soon(s.job, t, false):
		case c.state == "SUCCESS":
			t.state = ok
			t.result = c.result
			w.changed = true
		default:
			s.die(t)
			t.settling, w.changed = c.compensating() && !c.wasStuck, true
			return
		}
	}
	for _, t := range s.tasks {
		if s.state != active || s.job.ended() {
			return
		}
		if t.state == ready && !s.job.paused && s.count(running)+s.unsettled() < s.parallel() &&
			w.soon(s.job, s, s.Kind == dag.StepJobs || s.undoes != nil) {
			w.startChild(s, t)
			if s.state == active && !s.job.ended() && s.undoes == nil && t.child.ended() && w.choose(s.job, 2) == 0 {
				w.advanceChildren(s) // the child has already ended: collect it before starting the next
				return
			}
		}
	}
}

func (w *world) startChild(s *step, t *task) {
	j, c := s.job, t.child
	t.state = running
	s.began = true
	j.startBy = 0
	w.changed = true
	switch {
	case s.undoes != nil:
		w.end(c, "CANCELED")
		c.unwind = true
		if c.stuck() && j.retried {
			w.retry(c.compensation)
		}
		return
	case c != nil && c.unwind && (c.compensating() || c.stuck()): // it cannot be retried yet
		s.die(t)
		w.fail(s)
		return
	case c != nil && !c.purged:
		if c.ended() && (c.state != "SUCCESS" || t.reopen) {
			w.retry(c)
			w.advanceJob(c)
		}
		t.reopen = false
		return
	}
	name, graph, input := j.name+"/"+s.Name, s.Graph, t.input
	if s.Kind == dag.StepJobs {
		name += fmt.Sprintf("[%d]", t.shard)
	} else {
		input = j.eval(s.Input)
	}
	if s.Kind == dag.StepExpand {
		plan := input.(map[string]any)
		graph, input = text(plan["graph"]), plan["input"]
	}
	t.child = w.newJob(w.unused(name), w.graph(graph), input)
	c = t.child
	c.parent = s
	c.version = j.version
	c.queue = cmp.Or(s.Options.PlanQueue, j.queue)
	c.timeout = s.Options.JobTimeoutMS
	w.startClock(c)
	w.advanceJob(c)
}

// attemptEnded applies the end of an attempt: a worker's report, its loss, or a timeout.
func (w *world) attemptEnded(l *lease, c *Command) {
	s, t, policy := l.step, l.task, l.step.Options.Retry
	t.leases = slices.DeleteFunc(t.leases, func(x *lease) bool { return x == l })
	t.unknown = t.unknown || c.Verb == "lost" || c.Verb == "silent" || c.Verb == "timeout" || c.Verb == "release"
	if c.Verb == "ok" {
		t.state = ok
		t.result = c.Value
		t.leases = nil
		t.saved = false
		if t.undoes != nil {
			delete(w.standing, t.undoes.key)
		}
		return
	}
	permanent := c.Verb == "die" || s.Options.AtMostOnce || slices.Contains(policy.PermanentOn, c.Name)
	discard := c.Verb == "discard" || slices.Contains(policy.DiscardOn, c.Name)
	if len(t.leases) > 0 && !permanent && !discard {
		return // the item's other attempt continues
	}
	t.unknown, t.leases = t.unknown || len(t.leases) > 0, nil
	switch {
	case s.Options.AtMostOnce && (c.Verb == "release" || c.Verb == "lost"):
		s.die(t)
	case c.Verb == "release":
		t.state = ready
		if t.firstAt == l.grantedAt {
			t.firstAt = 0
		}
	case c.Verb == "snooze":
		t.state, t.dueAt = backoff, w.now+c.N
		if policy.DeadlineMS > 0 && t.dueAt > t.firstAt+policy.DeadlineMS {
			t.attempts++
			t.unknown = t.unknown || s.Undo != nil
			s.die(t)
		}
	case c.Verb == "lost":
		t.crashes++
		t.state = ready
		if t.crashes >= cmp.Or(policy.CrashLimit, 3) {
			s.die(t)
		}
	case discard:
		t.state = discarded
		if s.Kind != dag.StepMap {
			w.stop(s)
			if !w.dropInRace(s) {
				w.end(s.job, "CANCELED")
			}
		}
	default:
		delay := policy.FirstMS
		for range t.attempts {
			delay = delay * int64(cmp.Or(policy.FactorMilli, 2000)) / 1000
		}
		t.attempts++
		t.state, t.dueAt = backoff, w.now+cmp.Or(c.N, min(delay, cmp.Or(policy.CapMS, delay)))
		if permanent || t.attempts >= cmp.Or(policy.MaxAttempts, 25) ||
			(policy.DeadlineMS > 0 && t.dueAt > t.firstAt+policy.DeadlineMS) {
			s.die(t)
		}
	}
}
