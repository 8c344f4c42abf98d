package workflowmodel_test

import (
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
)

// play draws actions, and has the driver perform each log entry before it draws the next. It looks
// only at what the driver has seen of the cluster, never at the model.
func (g *generator) play(d *driver) {
	first := action{Verb: "submit", Job: "A", Flag: g.IntN(2) == 0, N: 1 + g.Int64N(4)}
	if g.maybe("start", 10) {
		first.Start = 1 + g.Int64N(2)
	}
	if g.maybe("start within", 5) {
		first.Within = 1
	}
	if g.maybe("job timeout", 12) {
		first.Timeout = 1 + g.Int64N(3)
	}
	if g.maybe("bind", 10) {
		first.Name = pick(g, "v1", "v0")
	}
	if name := g.signalName(d.script.Workflows[0]); name != "" && g.maybe("entity", 40) {
		first = action{Verb: "submit-signal", Name: name, Flag: first.Flag, N: first.N}
	}
	entry := []action{first}
	for n := 6 + g.IntN(24); ; n-- {
		g.script.Actions = append(g.script.Actions, entry...)
		d.perform(entry)
		if n == 0 || (!slices.ContainsFunc(d.jobs, func(j *trackedJob) bool { return j.state != "SUCCESS" && !j.purged }) && g.IntN(3) > 0) {
			return
		}
		entry = []action{g.action(d)}
		for !alone[entry[len(entry)-1].Verb] && g.maybe("joined", 25) {
			a := g.action(d)
			a.Joined = true
			if !alone[a.Verb] {
				entry = append(entry, a)
			}
		}
	}
}

func (g *generator) signalName(w *dag.Graph) (name string) {
	for _, s := range w.Steps {
		if s.Kind == dag.StepSignal && (name == "" || g.IntN(2) == 0) {
			name = s.Task
		}
	}
	return name
}

func (g *generator) action(d *driver) action {
	for {
		if held := d.held(); len(held) > 0 && g.IntN(10) < 6 {
			return g.report(pick(g, held...))
		}
		if a := g.command(d, pick(g, d.jobs...)); a.Verb != "" {
			return a
		}
	}
}

func (g *generator) report(l *lease) action {
	a := action{Verb: "ok", Job: l.Job, Step: l.Step, Item: l.Shard}
	if g.IntN(100) < 32 {
		verb := pick(g, "die", "die", "die", "die", "die", "die", "fail", "fail", "timeout", "silent", "discard",
			"snooze", "release", "lose", "save", "tell", "log", "ok-items")
		if verb == "timeout" && l.grant.HeartbeatMS > 0 { // few tasks have a heartbeat timeout that they can miss
			verb = "silent"
		}
		if verb == "die" || g.uses(verb) {
			a.Verb = verb
		}
	}
	if strings.HasPrefix(a.Verb, "ok") {
		a.Flag, a.N = g.IntN(2) == 0, pick[int64](g, 0, 1, 2, 2, 3, 3, 4, 5)
	} else if a.Verb == "fail" {
		a.Name = pick(g, "", "", "Fatal", "Unwanted")
	}
	return a
}

// command draws an operator's action on a job, usually one that fits the job's state. It may return
// the zero action.
func (g *generator) command(d *driver, j *trackedJob) action {
	verbs := []string{"wait", "wait", "wait", "signal", "signal", "signal", "signal",
		"cancel", "cancel", "pause", "hold", "change", "change-step",
		"set-parallel", "set-tolerate", "bind", "fork", "start", "pause-queue", "resume-queue",
		"publish", "answer", "submit-signal", "maintain"}
	switch {
	case g.IntN(20) == 0:
		verbs = append(verbs, "retry", "resume", "purge", "discard-job")
	case j.state == "SUCCESS":
		verbs = []string{"fork", "wait", "submit-signal", "", "", "", "", "", ""}
	case j.state == "PAUSED":
		verbs = append(verbs, slices.Repeat([]string{"resume"}, 10)...)
	case j.state != "RUNNING":
		verbs = []string{
			"retry", "retry", "retry", "retry", "retry", "retry", "retry", "redrive", "fork",
			"fork", "wait", "maintain", "set-tolerate", "submit-signal",
		}
	}
	a := action{Verb: pick(g, verbs...), Job: j.name}
	if a.Verb != "wait" && !g.uses(a.Verb) && (a.Verb != "retry" || !g.uses("more retry")) {
		return action{}
	}
	step := pick(g, j.workflow.Steps...)
	withValue := func() { a.Flag, a.N = g.IntN(2) == 0, 1+g.Int64N(3) }
	switch a.Verb {
	case "wait":
		a.Job = ""
	case "maintain":
		return action{Verb: pick(g, "restart", "snapshot", "drop-caches", "drop-caches", "wait", "wait")}
	case "pause-queue", "resume-queue":
		a.Job, a.Name = "", pick(g, "default", "other")
	case "signal", "publish", "answer", "submit-signal":
		a.Name = g.signalName(j.workflow)
		if a.Name == "" || (a.Verb == "submit-signal" && d.script.Actions[0].Verb != a.Verb) {
			return action{}
		}
		withValue()
		if a.Verb == "signal" && g.IntN(4) == 0 {
			a.Key = "k"
		}
	case "hold":
		a.Step = step.Name
	case "change":
		withValue()
	case "change-step":
		a.Step = step.Name
	case "set-parallel", "set-tolerate":
		a.Step, a.N = step.Name, 1+g.Int64N(3)
		if step.Kind != dag.StepMap {
			return action{}
		}
	case "bind":
		a.Name = pick(g, "", "", "v1", "v0")
	case "start":
		a.N = g.Int64N(2)
	case "fork":
		if g.IntN(6) > 0 {
			a.Step = step.Name
		}
		if g.IntN(3) == 0 {
			withValue()
		}
		if given := pick(g, j.workflow.Steps...); given.Kind == dag.StepTask && a.Step > given.Name && g.maybe("fork result", 25) {
			a.Name = given.Name
		}
	}
	if j.compensates != nil && !slices.Contains([]string{"", "retry", "cancel", "pause", "resume", "redrive", "bind"},
		a.Verb) && a.Job != "" {
		return action{} // the steps of a compensation job are not specified
	}
	return a
}
