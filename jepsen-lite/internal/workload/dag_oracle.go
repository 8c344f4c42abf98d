package workload

import (
	"math/rand/v2"
	"slices"
	"strconv"

	"github.com/fanfold/fanfold/sdk"
)

// expected is the required outcome of a graph.
type expected struct {
	value uint64
	// killers are the steps that die although all their dependencies succeed. The job must fail at
	// one of them. If there are none, it must succeed with value.
	killers []string
	// failures is the number of failed attempts of each task in a successful job, by step and item.
	// It omits folds.
	failures map[string]map[uint64]int
}

// oracle evaluates a graph without a cluster.
type oracle struct {
	seed uint64
	expected
}

// number is the result of a line. dead is set if the line or one of its dependencies failed.
type number struct {
	value uint64
	dead  bool
}

func (s sketch) expect() expected {
	o := &oracle{seed: s.seed, failures: map[string]map[uint64]int{}}
	values := []number{{value: firstValue(s.seed)}}
	for i, l := range s.lines[1:] {
		values = append(values, o.line(i+1, l, values))
	}
	o.value = values[len(values)-1].value
	return o.expected
}

// live records the failures of a task whose dependencies succeeded, and reports whether it
// succeeds.
func (o *oracle) live(step string, shard, mortal uint64) bool {
	f := failurePlanOf(o.seed, step, shard, mortal)
	if o.failures[step] == nil {
		o.failures[step] = map[uint64]int{}
	}
	o.failures[step][shard] = f.failures()
	return !f.dies
}

// step evaluates a single-task step with the function f. dead says that a dependency failed.
func (o *oracle) step(step string, dead bool, f func(step, shard uint64) uint64) number {
	if dead {
		return number{dead: true}
	}
	if !o.live(step, 0, mortalSteps) {
		o.killers = append(o.killers, step)
		return number{dead: true}
	}
	return number{value: f(nameHash(step), 0)}
}

// each evaluates a map step. It returns each item's outcome, and whether any item died.
func each[In, Out any](o *oracle, step string, in []In, pure func(step, shard uint64, in In) Out) (out []sdk.Settled[Out], died bool) {
	for i, x := range in {
		s := sdk.Settled[Out]{Error: &sdk.SettledError{}}
		if o.live(step, uint64(i), mortalItems) {
			s = sdk.Settled[Out]{Value: pure(nameHash(step), uint64(i), x)}
		}
		died = died || s.Error != nil
		out = append(out, s)
	}
	return out, died
}

// living returns the values of the items that succeeded.
func living[T any](in []sdk.Settled[T]) (out []T) {
	for _, s := range in {
		if s.Error == nil {
			out = append(out, s.Value)
		}
	}
	return out
}

func (o *oracle) line(i int, l line, values []number) number {
	name := l.name(i)
	a, b, c := values[l.args[0]], number{}, number{}
	if len(l.args) > 2 {
		b, c = values[l.args[1]], values[l.args[2]]
	}
	waits := slices.ContainsFunc(l.after, func(n int) bool { return values[n].dead })
	switch l.verb {
	case thenVerb:
		return o.step(name, a.dead || waits, func(step, _ uint64) uint64 { return stepOf(step, 0, a.value) })
	case nestedVerb:
		left := o.step(name+"/left", a.dead, func(step, _ uint64) uint64 { return stepOf(step, 0, a.value) })
		right := o.step(name+"/right", a.dead, func(step, _ uint64) uint64 { return stepOf(step, 0, a.value) })
		return o.step(name+"/both", left.dead || right.dead, func(step, _ uint64) uint64 {
			return pairOf(step, 0, sdk.Pair[uint64, uint64]{First: left.value, Second: right.value})
		})
	case zipVerb:
		return o.step(name, a.dead || b.dead || waits, func(step, _ uint64) uint64 {
			return pairOf(step, 0, sdk.Pair[uint64, uint64]{First: a.value, Second: b.value})
		})
	case joinVerb:
		return o.step(name, a.dead || b.dead || c.dead || waits, func(step, _ uint64) uint64 { return trioOf(step, 0, trio{a.value, b.value, c.value}) })
	case constVerb:
		return o.spread(l, name, a.dead, constOf(o.seed, l.n))
	}
	var list []uint64
	fan := o.step(name, a.dead || waits, func(step, _ uint64) uint64 {
		list = fanOf(step, 0, a.value)
		return 0
	})
	return o.spread(l, name, fan.dead, list)
}

// spread evaluates the map over a line's list, and the steps after it.
func (o *oracle) spread(l line, name string, dead bool, list []uint64) number {
	if dead {
		return number{dead: true}
	}
	var died bool
	var end func(step, _ uint64) uint64
	if l.verb == chunkVerb {
		var bunches []sdk.Settled[[]uint64]
		bunches, died = each(o, name+".each", slices.Collect(slices.Chunk(list, l.n)), bunchOf)
		end = func(step, _ uint64) uint64 { return listOf(step, 0, slices.Concat(living(bunches)...)) }
	} else {
		var items []sdk.Settled[uint64]
		items, died = each(o, name+".each", list, itemOf)
		switch l.verb {
		case tolerantVerb:
			return number{value: sumOf(0, 0, living(items))}
		case settledVerb:
			died = false
			end = func(step, _ uint64) uint64 { return settledOf(step, 0, items) }
		default:
			end = func(step, _ uint64) uint64 { return closeOf(step, 0, leafOf(0, 0, living(items))) }
		}
	}
	if died {
		o.killers = append(o.killers, name+".each")
		return number{dead: true}
	}
	return o.step(name+".close", false, end)
}

// verb is the SDK construct that a line uses.
type verb int

const (
	thenVerb     verb = iota // number -> number
	nestedVerb               // number -> number
	zipVerb                  // two numbers -> number
	joinVerb                 // three numbers -> number
	eachVerb                 // number -> list -> number: fan, each, fold
	tolerantVerb             // like eachVerb, but failed items are dropped
	settledVerb              // like eachVerb, but failed items become values
	chunkVerb                // like eachVerb, over chunks of the list
	constVerb                // a constant list, each, and a fold to another type
	verbs        = int(constVerb) + 1
)

// line is a group of steps that produces one number. The steps' names start with the line's name.
type line struct {
	verb  verb
	args  []int // earlier lines that are its inputs; 0 is the job's input
	after []int // earlier lines that it waits for
	n     int   // parallelism, chunk size or fan-in
}

func (l line) name(i int) string { return "s" + strconv.Itoa(i) }

// sketch describes a random graph. Both the workflow and its expected outcome derive from it.
type sketch struct {
	seed  uint64
	lines []line // the first is the input, and the last waits for all others
}

func sketchOf(seed uint64) sketch {
	r := rand.New(rand.NewPCG(seed, 4<<32))
	s := sketch{seed: seed, lines: []line{{}}}
	for range 2 + r.IntN(6) {
		l := line{verb: verb(r.IntN(verbs)), n: 1 + r.IntN(5)}
		for range 3 {
			l.args = append(l.args, r.IntN(len(s.lines)))
		}
		if r.IntN(4) == 0 {
			l.after = []int{r.IntN(len(s.lines))}
		}
		s.lines = append(s.lines, l)
	}
	last := len(s.lines) - 1
	end := line{verb: joinVerb, args: []int{last, r.IntN(last + 1), r.IntN(last + 1)}}
	for i := range s.lines[1:] {
		end.after = append(end.after, i+1) // the SDK rejects a step that nothing waits for
	}
	s.lines = append(s.lines, end)
	return s
}

// workflow builds the sketch with the SDK.
func (s sketch) workflow() *sdk.Workflow[uint64, uint64] {
	return sdk.NewWorkflow("chaos.dag", func(in sdk.Ref[uint64]) sdk.Ref[uint64] {
		refs := []sdk.Ref[uint64]{in}
		for i, l := range s.lines[1:] {
			refs = append(refs, l.build(i+1, refs, s.seed))
		}
		return refs[len(refs)-1]
	})
}

func (l line) build(i int, refs []sdk.Ref[uint64], seed uint64) sdk.Ref[uint64] {
	name, a := l.name(i), refs[l.args[0]]
	first := []sdk.StepOption{sdk.StepName(name)}
	for _, n := range l.after {
		if n > 0 { // the input is always available
			first = append(first, sdk.After(refs[n]))
		}
	}
	part := func(p string) sdk.StepOnly { return sdk.StepName(name + "." + p) }
	width := sdk.MaxParallel(l.n)
	switch l.verb {
	case thenVerb:
		return sdk.Then(a, dagStep, first...)
	case nestedVerb:
		return sdk.Then(a, dagNested, sdk.StepName(name))
	case zipVerb:
		return sdk.Then(sdk.Zip(a, refs[l.args[1]]), dagPair, first...)
	case joinVerb:
		return sdk.Then(sdk.Join(
			sdk.Into(a, func(t *trio) *uint64 { return &t.A }),
			sdk.Into(refs[l.args[1]], func(t *trio) *uint64 { return &t.B }),
			sdk.Into(refs[l.args[2]], func(t *trio) *uint64 { return &t.C }),
		), dagTrio, first...)
	case eachVerb:
		items := sdk.Each(sdk.Then(a, dagFan, first...), dagItem, part("each"), width)
		return sdk.Then(sdk.FoldTo(items, dagLeaf, dagMerge, part("fold"), sdk.FanIn(l.n+1)), dagClose, part("close"))
	case tolerantVerb:
		items := sdk.Each(sdk.Then(a, dagFan, first...), dagItem, part("each"), sdk.Tolerate(1000))
		return sdk.Fold(items, dagSum, part("fold"), sdk.FanIn(l.n+1))
	case settledVerb:
		return sdk.Then(sdk.EachSettled(sdk.Then(a, dagFan, first...), dagItem, part("each")), dagSettled, part("close"))
	case chunkVerb:
		bunches := sdk.Each(sdk.Chunk(sdk.Then(a, dagFan, first...), l.n), dagBunch, part("each"), width)
		return sdk.Then(sdk.Flatten(bunches), dagList, part("close"))
	default:
		items := sdk.Each(sdk.Const(a, constOf(seed, l.n)), dagItem, part("each"), width, sdk.After(a))
		return sdk.Then(sdk.FoldTo(items, dagLeaf, dagMerge, part("fold"), sdk.FanIn(2)), dagClose, part("close"))
	}
}

func constOf(seed uint64, n int) []uint64 {
	all := make([]uint64, n)
	for i := range all {
		all[i] = mix(seed, uint64(i))
	}
	return all
}
