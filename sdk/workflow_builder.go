package sdk

import (
	"errors"
	"fmt"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"sync/atomic"

	"github.com/fanfold/fanfold/dag"
)

// builder collects the steps of one workflow while its build function runs, on one goroutine. It
// records each error with its source line, so that all can be reported at once.
type builder struct {
	name     string
	at       string   // file:line of its workflow
	serial   uint64   // a builder that starts inside another's build function has a greater one
	defaults settings // from the workflow's options
	steps    []dag.Step
	where    []string        // per step: file:line
	names    map[string]bool // steps, and prefixes of nested workflows with a slash at the end
	numbered map[string]int  // per name, the number at which freeName resumes
	tasks    []*taskCore
	when     []dag.Condition // conditions of the enclosing branches
	again    *dag.Again
	errs     []error
	done     bool // build has returned, so this builder's Refs are invalid
}

func newBuilder(name string, opts []WorkflowOption, at string) *builder {
	b := &builder{name: name, at: at, serial: serials.Add(1), names: map[string]bool{}, numbered: map[string]int{}}
	if !validName(name) {
		b.fail(at, "workflow name %q: %s", name, nameRule)
	}
	for _, o := range opts {
		o.workflowOption(&b.defaults)
	}
	if b.defaults.namesUncertain { // it would not reach the steps of child jobs
		b.fail(at, "UndoUncertain and KeepUncertain are not options of a workflow: give them to a task or step")
	}
	b.failAll(at, b.defaults.errs)
	b.defaults.errs = nil
	return b
}

// input returns the workflow's input.
//
//go:noinline
func (b *builder) input() anchor { return anchor{b: b, expr: dag.Expr{Op: dag.OpInput}} }

func (b *builder) fail(at, format string, args ...any) {
	b.errs = append(b.errs, fmt.Errorf("%s: %s", at, fmt.Sprintf(format, args...)))
}

func (b *builder) failAll(at string, errs []error) {
	for _, err := range errs {
		b.errs = append(b.errs, fmt.Errorf("%s: %w", at, err))
	}
}

// failed returns the value of a step that could not be added. Its error is already recorded, so
// steps that use the value report no further errors.
func (b *builder) failed() anchor { return anchor{b: b, err: &reportedError{b, len(b.errs)}} }

// reportedError marks a value whose error a builder has already recorded.
type reportedError struct {
	by   *builder
	errs int // how many it had then
}

func (*reportedError) Error() string { return "sdk: reported" }

// report records the error of a value, unless it has already. Another builder has recorded it if a
// nested workflow used a Ref of the enclosing one.
func (b *builder) report(err error) {
	var reported *reportedError
	switch {
	case !errors.As(err, &reported):
		b.errs = append(b.errs, err)
	case reported.by != b && reported.errs > 0:
		b.errs = append(b.errs, fmt.Errorf("a Ref belongs to workflow %s: %w", reported.by.name, reported.by.errs[reported.errs-1]))
	}
}

// passAsInput is the advice for a workflow that uses a Ref of another.
const passAsInput = "a nested workflow can use only its own input, so pass the value in with Zip or Join"

// serials orders the creation of builders and tasks.
var serials atomic.Uint64

// stepSpec describes a step that runs a task, before it has its defaults and its name.
type stepSpec struct {
	kind  dag.StepKind
	core  *taskCore
	merge *taskCore     // FoldTo
	undo  *compensation // WithUndo
	list  error         // why the input cannot be used as a list
	task  func(*settings)
	step  func(*settings)
}

func applyTask(opts []TaskOption) func(*settings) {
	return func(s *settings) {
		for _, o := range opts {
			o.taskOption(s)
		}
	}
}

func applyStep(opts []StepOption) func(*settings) {
	return func(s *settings) {
		for _, o := range opts {
			o.stepOption(s)
		}
	}
}

// addStep appends a step that reads the given value, and returns the step's result.
func addStep(in anchor, at string, spec stepSpec) anchor {
	b, err := in.live(at)
	if err != nil {
		return anchor{b: in.b, err: err}
	}
	s := settings{options: b.defaults.options}
	s.options.CopySlow = s.options.CopySlow && spec.kind == dag.StepMap
	spec.task(&s)
	spec.step(&s)
	if spec.list != nil {
		s.errs = append(s.errs, spec.list)
	}
	s.checkUncertain(spec.core.name, spec.undo != nil)
	s.resolvePartition(spec.core.in)
	b.failAll(at, s.errs)
	s.options.UndoUncertain = s.undoesUncertain(spec.undo != nil)
	s.options.Durable = spec.core.function || (spec.merge != nil && spec.merge.function)
	b.defaults.unset = append(b.defaults.unset, s.unset...)
	step := dag.Step{
		Name: b.stepName(at, s.name, spec.core.name), Kind: spec.kind,
		Task: spec.core.name, Types: spec.core.types,
		Input: in.expr, Options: s.options, After: b.afterNames(at, s.after), Until: b.untilExpr(at, &s),
	}
	b.addTask(spec.core)
	if spec.merge != nil {
		step.Merge, step.MergeTypes = spec.merge.name, spec.merge.types
		b.addTask(spec.merge)
	}
	if spec.undo != nil {
		step.Undo = spec.undo.step()
		b.addTask(spec.undo.core)
	}
	return b.addStep(at, step)
}

// untilExpr returns the date given by DelayUntil, or nil.
func (b *builder) untilExpr(at string, s *settings) *dag.Expr {
	if s.until == nil {
		return nil
	}
	if owner, err := s.until.live(at); err != nil || owner != b {
		b.fail(at, "DelayUntil: the Ref does not belong to this workflow")
		return nil
	}
	if s.options.DelayMS > 0 {
		b.fail(at, "a step cannot have both Delay and DelayUntil")
	}
	return &s.until.expr
}

// addStep appends a step under the conditions of the enclosing branches, and returns its result.
func (b *builder) addStep(at string, step dag.Step) anchor {
	step.When = append(slices.Clone(b.when), step.When...)
	b.steps = append(b.steps, step)
	b.where = append(b.where, at)
	return anchor{b: b, expr: dag.Result(step.Name)}
}

func (b *builder) addTask(core *taskCore) {
	if !slices.Contains(b.tasks, core) {
		b.tasks = append(b.tasks, core)
	}
}

// stepName reserves and returns the requested name or, without one, a name derived from fallback.
func (b *builder) stepName(at, asked, fallback string) string {
	return b.reserve(at, asked, fallback, "")
}

// reserve is stepName for a name that ends with suffix.
func (b *builder) reserve(at, asked, fallback, suffix string) string {
	if asked != "" && b.names[asked+suffix] {
		b.fail(at, "step name %s is taken", asked)
	}
	name := asked
	if name == "" {
		name = b.freeName(fallback, suffix)
	}
	b.names[name+suffix] = true
	return name + suffix
}

// freeName returns the first of fallback, fallback-2, fallback-3 and so on that, with suffix
// appended, is not in b.names. A task may be used thousands of times, and names are never released,
// so each search resumes where the previous one ended.
func (b *builder) freeName(fallback, suffix string) string {
	n := max(1, b.numbered[fallback+suffix])
	numbered := func() string {
		if n == 1 {
			return fallback
		}
		return fallback + "-" + strconv.Itoa(n)
	}
	for b.names[numbered()+suffix] {
		n++
	}
	b.numbered[fallback+suffix] = n
	return numbered()
}

func (b *builder) afterNames(at string, after []anchor) []string {
	var names []string
	named := map[string]bool{}
	for _, a := range after {
		switch other, err := a.live(at); {
		case err != nil:
			b.report(err)
		case other != b:
			b.fail(at, "After has a Ref of workflow %s", other.name)
		default:
			walkSteps(&a.expr, func(name string) {
				if !named[name] {
					named[name] = true
					names = append(names, name)
				}
			})
		}
	}
	slices.Sort(names)
	return names
}

// finish validates the workflow and returns its graph and the graph's encoding.
func (b *builder) finish(out anchor) (*dag.Graph, []byte, error) {
	switch owner, err := out.live("result"); {
	case err != nil:
		b.report(err)
	case owner != b:
		b.fail(b.at, "the returned Ref belongs to workflow %s: %s", owner.name, passAsInput)
	default:
		b.findUnused(&out.expr)
		b.inheritQueue()
		b.markConditions()
	}
	for _, core := range b.defaults.former {
		b.addTask(core)
	}
	b.done = true
	if len(b.errs) > 0 {
		return nil, nil, errors.Join(b.errs...)
	}
	return encodeGraph(&dag.Graph{Name: b.name, Steps: b.steps, Output: out.expr, Again: b.again})
}

// findUnused reports steps that the output does not depend on, which usually indicate a forgotten
// line.
func (b *builder) findUnused(out *dag.Expr) {
	used := map[string]bool{}
	mark := func(name string) { used[name] = true }
	walkSteps(out, mark)
	if b.again != nil {
		walkSteps(&b.again.Input, mark)
		for i := range b.again.When {
			walkSteps(&b.again.When[i].Of, mark)
		}
	}
	for i := len(b.steps) - 1; i >= 0; i-- {
		if s := &b.steps[i]; used[s.Name] || s.Finally {
			used[s.Name] = true
			walkSteps(&s.Input, mark)
			for c := range s.When {
				walkSteps(&s.When[c].Of, mark)
			}
			if s.Until != nil {
				walkSteps(s.Until, mark)
			}
			for _, name := range s.After {
				used[name] = true
			}
		}
	}
	for i, s := range b.steps {
		what := "step " + s.Name
		if s.Kind == dag.StepSome { // the user has not named it
			what = "the result of FirstOf or SomeOf"
		}
		if !used[s.Name] {
			b.fail(b.where[i], "%s is not used: return its value, pass it to another step, or make a later step wait for it with After", what)
		}
	}
}

// walkSteps calls f for every step that e refers to.
func walkSteps(e *dag.Expr, f func(name string)) {
	if e.Op == dag.OpStep {
		f(e.Step)
	}
	for i := range e.Fields {
		walkSteps(&e.Fields[i].Of, f)
	}
	if e.Of != nil {
		walkSteps(e.Of, f)
	}
	for i := range e.Any {
		walkSteps(&e.Any[i], f)
	}
}

// caller returns a source position as dir/file.go:line. skip is as for runtime.Caller, so caller(1)
// in an exported function is the line of the application that called it.
func caller(skip int) string {
	_, file, line, ok := runtime.Caller(skip + 1)
	if !ok {
		return "unknown place"
	}
	dir, base := filepath.Split(file)
	return filepath.Base(dir) + "/" + base + ":" + strconv.Itoa(line)
}

// Queue inheritance is written into the graph. A rule in the cluster would also move the tasks of
// jobs that are already running, possibly to a queue whose workers do not have them.

// inheritQueue gives the workflow's queue to the compensation tasks, child workflows and plans
// that name none.
func (b *builder) inheritQueue() {
	queue := b.defaults.options.Queue
	if queue == "" {
		return
	}
	for i := range b.steps {
		if err := b.steps[i].InheritQueue(queue); err != nil {
			b.failAll(b.where[i], []error{err})
		}
	}
}

// moveQueue applies a Queue option that overrides a whole workflow to one of its steps. used lists
// the queues of that workflow's steps. A compensation task or child workflow moves with the step
// unless it has a separate queue, which may have dedicated workers.
func moveQueue(s *dag.Step, queue string, used []string) error {
	if s.Waits() { // its queue is the one that its children inherited
		return s.InheritQueue(queue, s.Options.Queue)
	}
	return s.InheritQueue(queue, used...)
}

// queuesOf lists the queues that the steps of a graph name.
func queuesOf(g *dag.Graph) []string {
	queues := make([]string, len(g.Steps))
	for i := range g.Steps {
		queues[i] = g.Steps[i].Options.Queue
	}
	slices.Sort(queues)
	return slices.Compact(queues)
}
