package dag

// Builder collects the steps of a graph. Nothing fails before Build, which reports every problem
// together, so that a workflow is mended in one go. The zero value is not usable; see NewBuilder.
//
// Steps may be added in any order: a step may name one that is added later.
type Builder struct {
	name   string
	steps  []Step
	output Expr
	again  *Again
}

// NewBuilder starts a graph of the name, 1-255 bytes of [A-Za-z0-9._/-].
func NewBuilder(name string) *Builder {
	return &Builder{name: name}
}

// Task adds a step of one task and returns the expression of its result. s.Name and s.Kind are set
// from the call.
func (b *Builder) Task(name string, s Step) Expr {
	return b.add(name, StepTask, s)
}

// Map adds a step with one task for each item of s.Input, and returns the list of their results in
// item order.
func (b *Builder) Map(name string, s Step) Expr {
	return b.add(name, StepMap, s)
}

// Fold adds a step that reduces the list s.Input to one value by a tree of tasks, and returns it.
func (b *Builder) Fold(name string, s Step) Expr {
	return b.add(name, StepFold, s)
}

// Signal adds a step that waits for a signal of the name s.Task, and returns what came.
func (b *Builder) Signal(name string, s Step) Expr {
	return b.add(name, StepSignal, s)
}

// Job adds a step that is a job of another workflow, and returns its result. s.Task is set from that.
func (b *Builder) Job(name string, g *Graph, s Step) Expr {
	s.Task, s.Graph = g.Name, Encode(g)
	return b.add(name, StepJob, s)
}

// Jobs is Job for each item of the list s.Input, and returns the list of their results.
func (b *Builder) Jobs(name string, g *Graph, s Step) Expr {
	s.Task, s.Graph = g.Name, Encode(g)
	return b.add(name, StepJobs, s)
}

// Compensate adds a step of the kind StepCompensate. Only the cluster can submit such a graph.
func (b *Builder) Compensate(name string, s Step) Expr { return b.add(name, StepCompensate, s) }

// Expand adds a step that runs the graph which is in its input.
func (b *Builder) Expand(name string, s Step) Expr { return b.add(name, StepExpand, s) }

// Some adds a step that goes on with the first of its values that are there, and returns {"values": [...], "of": [...]}.
func (b *Builder) Some(name string, values []Expr, o Options) Expr {
	return b.add(name, StepSome, Step{Input: First(values...), Options: o})
}

func (b *Builder) add(name string, kind StepKind, s Step) Expr {
	s.Name, s.Kind = name, kind
	b.steps = append(b.steps, s)
	return Result(name)
}

// Output says what the job returns. The last call counts; without one, Build reports it.
func (b *Builder) Output(e Expr) {
	b.output = e
}

// Build checks everything that was added and returns the graph with its steps in order: each step
// after those that it needs, and otherwise as early as it was added. The error joins all problems.
// The graph shares no memory with the builder, which may be used on.
func (b *Builder) Build() (*Graph, error) {
	var p problems
	g := &Graph{Name: b.name, Steps: make([]Step, len(b.steps))}
	for i, s := range b.steps {
		s.Input = copyExpr(s.Input, &p, &s)
		s.When = copyConditions(s.When, &p, &s)
		s.Until = copyMoment(s.Until, &p, &s)
		s.After = append([]string(nil), s.After...)
		g.Steps[i] = s
	}
	g.Output, g.Again = copyExpr(b.output, &p, output), copyAgain(b.again, &p)
	if err := p.join(); err != nil {
		return nil, err // expressions that cannot even be walked
	}
	validate(g, &p, 0)
	order, cycle := sortSteps(needs(g))
	if cycle != nil {
		p.addf(nil, "%s", cycleText(g, cycle))
		return nil, p.join()
	}
	if err := p.join(); err != nil {
		return nil, err
	}
	sorted := make([]Step, len(order))
	for at, i := range order {
		sorted[at] = g.Steps[i]
	}
	g.Steps = sorted
	g.link()
	if size := len(Encode(g)); size > MaxEncoded {
		return nil, sizeError{size, len(g.Steps)}
	}
	return g, nil
}
