package jobtree

import (
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// OfGraph returns the tree of a workflow without a job. Its steps have no state and no links.
func OfGraph(g *dag.Graph) *Tree {
	t := new(Tree)
	t.Root = &Node{tree: t, Open: true}
	for i := range g.Steps {
		s := &g.Steps[i]
		step := &apiv1.StepStatus{Name: s.Name, Kind: string(s.Kind), Task: s.What(), Function: s.Function(), State: "BLOCKED"}
		t.Root.Inner = append(t.Root.Inner, &Node{tree: t, Parent: t.Root, Step: step})
	}
	for i, n := range t.Root.Inner {
		for _, before := range g.Dependencies(dag.StepID(i)) {
			n.After = append(n.After, t.Root.Inner[before])
		}
	}
	return t
}
