package dag

// Again is continue-as-new: when its steps are done, the job restarts with a new input instead of
// finishing, which suits long-lived jobs such as subscriptions. The job keeps its ID, its keys and
// its unconsumed signals. It requires cluster version 3.
type Again struct {
	// When lists conditions that must all hold for the job to restart. Otherwise it finishes.
	When []Condition `json:"when,omitempty"`
	// Input is the input of the next run.
	Input Expr `json:"input"`
}

// againPlace stands for Graph.Again in problem reports, which take a *Step.
var againPlace = &Step{Name: "again"}

// Again makes the job continue as new when its steps are done.
func (b *Builder) Again(a Again) { b.again = &a }

func copyAgain(a *Again, p *problems) *Again {
	if a == nil {
		return nil
	}
	return &Again{When: copyConditions(a.When, p, againPlace), Input: copyExpr(a.Input, p, againPlace)}
}

func (c *checker) again(a *Again) {
	if a.Input.Op == "" {
		c.addf("has no input: say what the job starts anew with")
		return
	}
	c.expr(&a.Input)
	c.conditions(&Step{When: a.When})
	c.refs()
}

// walkFinal visits the expressions that are evaluated after all steps are done: the output, and
// those of Again.
func (g *Graph) walkFinal(visit func(*Expr)) {
	g.Output.walk(visit)
	if g.Again == nil {
		return
	}
	g.Again.Input.walk(visit)
	for i := range g.Again.When {
		g.Again.When[i].Of.walk(visit)
	}
}
