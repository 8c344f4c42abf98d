package dag

// Builder collects the steps of a graph. Only Build fails, and it reports all problems together so
// that they can be fixed at once. The zero value is not usable; see NewBuilder.
//
// Steps may be added in any order: a step may refer to one that is added later.
type Builder struct {
	name   string
	steps  []Step
	output Expr
	again  *Again
}

// NewBuilder starts a graph with the given name, 1-255 bytes of [A-Za-z0-9._/-].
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

// Signal adds a step that waits for the signal named s.Task, and returns the step's result.
func (b *Builder) Signal(name string, s Step) Expr {
	return b.add(name, StepSignal, s)
}

// Job adds a step that runs g as a child job, and returns its result. It sets s.Task and s.Graph
// from g.
func (b *Builder) Job(name string, g *Graph, s Step) Expr {
	s.Task, s.Graph = g.Name, Encode(g)
	return b.add(name, StepJob, s)
}

// Jobs is like Job, but runs one child job for each item of the list s.Input, and returns the list
// of their results.
func (b *Builder) Jobs(name string, g *Graph, s Step) Expr {
	s.Task, s.Graph = g.Name, Encode(g)
	return b.add(name, StepJobs, s)
}

// Compensate adds a step of the kind StepCompensate. Only the cluster can submit such a graph.
func (b *Builder) Compensate(name string, s Step) Expr { return b.add(name, StepCompensate, s) }

// Expand adds a step that runs the graph in its input as a child job.
func (b *Builder) Expand(name string, s Step) Expr { return b.add(name, StepExpand, s) }

// Some adds a race: a step that finishes as soon as enough of the values are available. Its result
// is {"values": [...], "of": [...]}; see StepSome.
func (b *Builder) Some(name string, values []Expr, o Options) Expr {
	return b.add(name, StepSome, Step{Input: First(values...), Options: o})
}

func (b *Builder) add(name string, kind StepKind, s Step) Expr {
	s.Name, s.Kind = name, kind
	b.steps = append(b.steps, s)
	return Result(name)
}

// Output sets the job's result. The last call wins. Build fails if there was none.
func (b *Builder) Output(e Expr) {
	b.output = e
}

// Build validates the graph and returns it with its steps in topological order, with ties in the
// order of addition. The error joins all problems. The graph shares no memory with the builder,
// which remains usable.
func (b *Builder) Build() (*Graph, error) {
	var p problems
	g := &Graph{Name: b.name, Steps: make([]Step, len(b.steps))}
	for i, s := range b.steps {
		s.Input = copyExpr(s.Input, &p, &s)
		s.When = copyConditions(s.When, &p, &s)
		s.Until = copyUntil(s.Until, &p, &s)
		s.After = append([]string(nil), s.After...)
		g.Steps[i] = s
	}
	g.Output, g.Again = copyExpr(b.output, &p, outputPlace), copyAgain(b.again, &p)
	// Stop here if an expression is too large or cyclic, because validate could not walk it.
	if err := p.join(); err != nil {
		return nil, err
	}
	validate(g, &p, 0)
	order, cycle := sortSteps(dependencies(g))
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
