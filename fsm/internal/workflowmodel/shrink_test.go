package workflowmodel_test

import (
	"slices"

	"github.com/fanfold/fanfold/dag"
)

const maxShrinkTries = 150

// shrink returns a smaller script that fails by the same rule.
func shrink(s *script, rule string, invariants bool) *script {
	tries := 0
	try := func(edit func(c *script)) bool {
		if tries > maxShrinkTries {
			return false
		}
		c := must(parseScript(s.String()))
		edit(c)
		c.dropUnusedWorkflows()
		if len(c.String()) >= len(s.String()) {
			return false
		}
		for _, g := range c.Workflows { // Decode does not look into the plan of an expand step
			if _, err := dag.Decode(dag.Encode(c.link(g))); err != nil {
				return false
			}
		}
		tries++
		if _, d := replay(c, invariants, 30); d == nil || d.Rule != rule {
			return false
		}
		s = c
		return true
	}
	for before := ""; before != s.String(); {
		before = s.String()
		for size := len(s.Actions) / 2; size > 0; size /= 2 {
			for end := len(s.Actions); end-size >= 1; end -= size {
				try(func(c *script) { c.Actions = slices.Delete(c.Actions, end-size, end) })
			}
		}
		for w := 0; w < len(s.Workflows); w++ {
			try(func(c *script) { c.Workflows[w].Again = nil })
			for i := len(s.Workflows[w].Steps) - 1; i >= 0; i-- {
				if len(s.Workflows[w].Steps) > 1 && try(func(c *script) { removeStep(c.Workflows[w], i) }) {
					continue
				}
				for _, simplify := range simplerSteps {
					try(func(c *script) { simplify(&c.Workflows[w].Steps[i]) })
				}
			}
			try(func(c *script) { g := c.Workflows[w]; g.Output = dag.Result(g.Steps[len(g.Steps)-1].Name) })
		}
		for i := range s.Actions {
			try(func(c *script) { c.Actions[i].Joined = false })
			try(func(c *script) { a := &c.Actions[i]; a.Start, a.Within, a.Timeout = 0, 0, 0 })
			try(func(c *script) { c.Actions[i].Flag = false })
			try(func(c *script) { c.Actions[i].Name = "" })
		}
	}
	return s
}

var simplerSteps = []func(s *dag.Step){
	func(s *dag.Step) {
		if s.Kind != dag.StepTask {
			*s = dag.Step{Name: s.Name, Kind: dag.StepTask, Task: "do", Input: s.Input, After: s.After, When: s.When}
		}
	},
	func(s *dag.Step) { s.Options, s.Types = dag.Options{}, "" },
	func(s *dag.Step) {
		o := &s.Options
		o.Queue = ""
		o.Priority = 0
		o.Retry = dag.Retry{}
		o.TimeoutMS = 0
		o.HardTimeoutMS = 0
		o.HeartbeatMS = 0
	},
	func(s *dag.Step) { s.Options.DelayMS, s.Until = 0, nil },
	func(s *dag.Step) { s.Options.MaxParallel, s.Types, s.Merge, s.MergeTypes = 0, "", "", "" },
	func(s *dag.Step) { s.After = nil },
	func(s *dag.Step) { s.Finally = false },
	func(s *dag.Step) { s.When = nil },
	func(s *dag.Step) {
		if s.Undo != nil {
			s.Task, s.Undo = "do", nil
		}
	},
	func(s *dag.Step) {
		if s.Undo != nil {
			s.Undo = &dag.Undo{Task: s.Undo.Task}
		}
	},
	func(s *dag.Step) { s.Input = dag.Input() },
	func(s *dag.Step) { s.Input = field(nil, "/l") },
	func(s *dag.Step) {
		if n := len(s.Input.Any); n > 1 {
			s.Input.Any = s.Input.Any[:n-1]
		} else if n := len(s.Input.Fields); n > 0 {
			s.Input = s.Input.Fields[n-1].Of
		}
	},
	func(s *dag.Step) {
		if len(s.Input.Any) > 1 {
			s.Input.Any = s.Input.Any[1:]
		} else if len(s.Input.Fields) > 0 {
			s.Input = s.Input.Fields[0].Of
		}
	},
}

// removeStep puts the step's input in the place of its result.
func removeStep(g *dag.Graph, i int) {
	gone := g.Steps[i]
	g.Steps = slices.Delete(g.Steps, i, i+1)
	var replace func(e *dag.Expr)
	replace = func(e *dag.Expr) {
		if e == nil {
			return
		}
		if e.Step == gone.Name {
			*e = gone.Input
			return
		}
		replace(e.Of)
		for n := range e.Any {
			replace(&e.Any[n])
		}
		for n := range e.Fields {
			replace(&e.Fields[n].Of)
		}
	}
	replace(&g.Output)
	if g.Again != nil {
		replace(&g.Again.Input)
	}
	for n := range g.Steps {
		s := &g.Steps[n]
		if s.Kind == dag.StepSome && gone.Input.Op != dag.OpStep {
			s.Input.Any = slices.DeleteFunc(s.Input.Any, func(e dag.Expr) bool { return e.Step == gone.Name })
		}
		replace(&s.Input)
		replace(s.Until)
		for c := range s.When {
			replace(&s.When[c].Of)
		}
		s.After = slices.DeleteFunc(s.After, func(name string) bool { return name == gone.Name })
	}
}

func (s *script) dropUnusedWorkflows() {
	used := map[string]bool{s.Workflows[0].Name: true}
	for _, g := range s.Workflows {
		for _, step := range g.Steps {
			used[step.Task] = used[step.Task] || used[g.Name]
		}
	}
	s.Workflows = slices.DeleteFunc(s.Workflows, func(g *dag.Graph) bool { return !used[g.Name] })
}
