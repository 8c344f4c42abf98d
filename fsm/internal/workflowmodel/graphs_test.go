package workflowmodel_test

import (
	"fmt"
	"math/rand/v2"
	"slices"

	"github.com/fanfold/fanfold/dag"
)

// unit is the step by which a history's time passes, in milliseconds. Every duration is a multiple
// of it, and the cluster's own short delays add up to much less, so the model can ignore them.
const unit = 10 * 60 * 1000

// generator draws workflows and actions. Each history leaves out a random part of the features, so
// that the others meet more often (swarm testing).
type generator struct {
	*rand.Rand
	script *script
	on     map[string]bool
}

func newGenerator(seed uint64) *generator {
	g := &generator{Rand: rand.New(rand.NewPCG(seed, 0)), script: &script{Seed: seed}, on: map[string]bool{}}
	g.workflow(0)
	return g
}

// uses reports whether this history uses a feature. Two of three histories do.
func (g *generator) uses(feature string) bool {
	on, drawn := g.on[feature]
	if !drawn {
		on = g.IntN(3) > 0
		g.on[feature] = on
	}
	return on
}

func (g *generator) maybe(feature string, percent int) bool {
	return g.uses(feature) && g.IntN(100) < percent
}

func pick[T any](g *generator, all ...T) T { return all[g.IntN(len(all))] }

func (g *generator) duration() int64 { return unit * (1 + g.Int64N(2)) }

func (g *generator) workflow(depth int) *dag.Graph {
	w := &dag.Graph{Name: fmt.Sprint("w", len(g.script.Workflows))}
	g.script.Workflows = append(g.script.Workflows, w)
	for n := 1 + g.IntN([]int{6, 3, 2}[depth]); len(w.Steps) < n; {
		if g.maybe("some", 20) {
			g.race(w, depth, true)
		} else {
			g.step(w, depth, g.kind(depth), w.Steps)
		}
	}
	w.Output = dag.Result(w.Steps[len(w.Steps)-1].Name)
	if g.IntN(3) == 0 {
		w.Output = dag.Object(dag.Field{Name: "x", Of: w.Output}, dag.Field{Name: "y", Of: g.value(w.Steps)})
	}
	if s := pick(g, w.Steps...); (s.Kind == dag.StepTask || s.Kind == dag.StepSignal) && g.maybe("again", 15) {
		w.Again = &dag.Again{When: []dag.Condition{{Of: field(&s, "/b"), Is: []dag.Raw{dag.Raw("true")}}}, Input: g.value(w.Steps)}
	}
	for others := slices.Clip(w.Steps); g.maybe("finally", 20); {
		g.step(w, depth, dag.StepTask, others)
		s := &w.Steps[len(w.Steps)-1]
		s.Finally = true
		s.Task = "do"
		s.Undo = nil
		s.Until = nil
		s.Options.DelayMS = 0
	}
	return w
}

func (g *generator) kind(depth int) dag.StepKind {
	kind := pick(g, dag.StepTask, dag.StepTask, dag.StepTask, dag.StepTask, dag.StepMap, dag.StepMap, dag.StepFold,
		dag.StepSignal, dag.StepJob, dag.StepJob, dag.StepJobs, dag.StepExpand)
	if !g.uses(string(kind)) || (hasChildren(&dag.Step{Kind: kind}) && (depth == 2 || len(g.script.Workflows) > 3)) {
		return dag.StepTask
	}
	return kind
}

// race adds branches that nothing else reads, and a step that takes the first of them.
func (g *generator) race(w *dag.Graph, depth int, outermost bool) {
	before := slices.Clip(w.Steps)
	first := g.kind(depth)
	var values []dag.Expr
	for range 2 + g.IntN(4)/3 {
		start := len(w.Steps)
		switch {
		case outermost && g.IntN(10) == 0:
			g.race(w, depth, false)
		case first == dag.StepSignal && g.IntN(4) > 0:
			g.step(w, depth, first, before)
		case g.IntN(6) == 0:
			g.step(w, depth, g.kind(depth), w.Steps)
		default:
			g.step(w, depth, g.kind(depth), before)
		}
		if g.IntN(2) == 0 {
			g.step(w, depth, g.kind(depth), w.Steps[start:])
		}
		values = append(values, dag.Result(w.Steps[len(w.Steps)-1].Name))
	}
	s := dag.Step{Name: nextName(w), Kind: dag.StepSome, Input: dag.First(values...)}
	s.Options.LetRun = g.maybe("let_run", 25)
	if g.maybe("need", 25) {
		s.Options.Need = 2
	}
	if g.maybe("when", 8) {
		s.When = g.conditions(before)
	}
	w.Steps = append(w.Steps, s)
}

func nextName(w *dag.Graph) string { return string(rune('a' + len(w.Steps))) }

// field returns an expression for a member of a step's value, or of the job's input if s is nil.
// See driver.value for the members.
func field(s *dag.Step, pointer string) dag.Expr {
	switch {
	case s == nil:
		return dag.Pick(dag.Input(), pointer)
	case s.Kind == dag.StepSignal || s.Options.Settled:
		pointer = "/value" + pointer
	}
	return dag.Pick(dag.Result(s.Name), pointer)
}

// source picks one of the steps, most often the last, or nil for the job's input.
func (g *generator) source(steps []dag.Step) *dag.Step {
	switch n := g.IntN(10); {
	case len(steps) == 0 || n < 2:
		return nil
	case n < 7:
		return &steps[len(steps)-1]
	}
	return &steps[g.IntN(len(steps))]
}

func (g *generator) value(steps []dag.Step) dag.Expr {
	switch s := g.source(steps); {
	case g.IntN(10) == 0:
		return dag.Object(dag.Field{Name: "x", Of: g.value(steps)}, dag.Field{Name: "y", Of: g.value(steps)})
	case g.maybe("when", 8):
		return dag.First(g.value(steps), g.value(steps))
	case s != nil:
		return dag.Result(s.Name)
	}
	return dag.Input()
}

func (g *generator) list(steps []dag.Step) dag.Expr {
	switch s := g.source(steps); {
	case s != nil && (s.Kind == dag.StepMap || s.Kind == dag.StepJobs):
		return dag.Result(s.Name)
	case g.IntN(12) == 0:
		return dag.Const([]byte(`["x","y","z"]`))
	case g.IntN(15) == 0:
		chunks := dag.Chunk(field(s, "/l"), 2)
		return pick(g, chunks, dag.Flatten(chunks))
	case g.maybe("no list", 3):
		return field(s, "/v")
	default:
		return field(s, "/l")
	}
}

func (g *generator) conditions(steps []dag.Step) []dag.Condition {
	return []dag.Condition{{Of: field(g.source(steps), "/b"), Is: []dag.Raw{dag.Raw("true")}, Not: g.IntN(2) == 0}}
}

// step adds a step that refers to some of the given ones.
func (g *generator) step(w *dag.Graph, depth int, kind dag.StepKind, from []dag.Step) {
	s := dag.Step{Name: nextName(w), Kind: kind, Task: "do"}
	o := &s.Options
	if kind == dag.StepMap || kind == dag.StepFold || kind == dag.StepJobs {
		s.Input = g.list(from)
		if g.maybe("max_parallel", 40) {
			o.MaxParallel = 1 + g.Uint32N(2)
		}
	} else {
		s.Input = g.value(from)
	}
	if len(from) > 0 && g.maybe("after", 25) {
		s.After = []string{pick(g, from...).Name}
	}
	if g.maybe("when", 20) {
		s.When = g.conditions(from)
		if n := len(w.Steps); n > 0 && w.Steps[n-1].When != nil && g.IntN(2) == 0 { // the other branch of an If
			s.When = slices.Clone(w.Steps[n-1].When)
			s.When[0].Not = !s.When[0].Not
		}
	}
	if g.maybe("delay", 12) {
		o.DelayMS = g.duration()
	} else if g.maybe("until", 5) {
		s.Until = new(field(g.source(from), "/t"))
	}
	switch kind {
	case dag.StepTask:
		o.Settled = g.maybe("settled", 12)
		if g.maybe("queue_wait", 5) {
			o.QueueWaitMS = g.duration()
		}
		if g.maybe("partition_by", 5) {
			o.PartitionBy = "/b"
		}
	case dag.StepMap:
		g.mapOptions(o)
	case dag.StepFold:
		if n := len(w.Steps); n > 0 && w.Steps[n-1].Kind == dag.StepMap && g.IntN(2) == 0 {
			s.Input = dag.Result(w.Steps[n-1].Name)
		}
		o.FanIn = pick[uint32](g, 2, 2, 3, 0)
		if g.IntN(2) == 0 {
			s.Merge, s.MergeTypes = "merge", "types"
		}
	case dag.StepSignal:
		s.Task = pick(g, "x", "y")
		if g.maybe("within", 35) {
			o.WithinMS, o.LateFails = g.duration(), g.IntN(3) == 0
		}
		if g.maybe("subject", 20) {
			s.Input, o.Subject = dag.Object(dag.Field{Name: "id", Of: dag.Const(encode(g.script.subject()))},
				dag.Field{Name: "of", Of: s.Input}), "/id"
		}
	default:
		s.Task, o.Detached = g.workflow(depth+1).Name, g.maybe("detached", 15)
		o.Settled = g.maybe("settled", 15)
		if !o.Settled && kind == dag.StepJobs && g.maybe("tolerate", 25) {
			o.Tolerate, o.TolerateMilli = g.Uint64N(2), 400
		}
		if g.maybe("job timeout", 12) {
			o.JobTimeoutMS = g.duration()
		}
		if kind == dag.StepExpand && g.maybe("queue", 30) {
			o.PlanQueue = "other"
		}
	}
	if !s.Waits() {
		s.Types = pick(g, "", "", "", "types")
		g.attemptOptions(o)
	}
	if (kind == dag.StepTask || kind == dag.StepMap) && (g.uses("undo") || g.uses("more undo")) && g.IntN(2) == 0 {
		s.Task, s.Undo = "book", &dag.Undo{Task: "unbook", Types: s.Types}
		g.attemptOptions(&s.Undo.Options)
	}
	w.Steps = append(w.Steps, s)
}

// subject is unique to a history, because the cluster keeps signals for it after its jobs are gone.
func (s *script) subject() string { return fmt.Sprint("s", s.Seed) }

func (g *generator) mapOptions(o *dag.Options) {
	o.CopySlow = g.maybe("copy_slow", 10)
	switch {
	case g.maybe("settled", 12):
		o.Settled = true
	case g.maybe("run_all", 15):
		o.RunAll = true
	case g.maybe("tolerate", 20):
		o.Tolerate = 1
		return
	case g.maybe("tolerate", 8):
		o.TolerateMilli = 500
		return
	}
	if g.maybe("need", 12) {
		o.Need = 1 + g.Uint32N(2)
	} else if g.maybe("need", 6) {
		o.NeedMilli = 600
	}
}

func (g *generator) attemptOptions(o *dag.Options) {
	if g.maybe("queue", 15) {
		o.Queue, o.Priority = "other", uint8(g.IntN(11))
	}
	if !g.maybe("retry policy", 30) {
		return // the actions then supply the retry delay
	}
	o.Retry = dag.Retry{FirstMS: unit, MaxAttempts: 1 + g.Uint32N(3), CrashLimit: g.Uint32N(3)}
	switch r := &o.Retry; g.IntN(9) {
	case 0:
		o.TimeoutMS = g.duration() - 20_000 // the hard timeout is 20 s later
	case 1:
		o.HardTimeoutMS = g.duration()
	case 2, 3:
		o.HeartbeatMS = unit
	case 4:
		r.FactorMilli = 3000
		r.CapMS = 2 * unit
		r.JitterPercent = -1
	case 5:
		r.DeadlineMS, r.JitterPercent = unit*3/2, -1
	case 6:
		r.PermanentOn, r.DiscardOn = []string{"Fatal"}, []string{"Unwanted"}
	case 7:
		o.AtMostOnce = true
	}
	if o.Retry.CapMS == 0 && o.Retry.MaxAttempts == 3 {
		o.Retry.FactorMilli = 1000
	}
}
