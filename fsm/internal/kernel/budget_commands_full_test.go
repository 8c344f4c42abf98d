//go:build full

package kernel_test

import (
	"slices"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// TestBudget_EveryCommand runs the scenario of each command on its own machine.
func TestBudget_EveryCommand(t *testing.T) {
	kinds := new(fsmpb.Command).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		kind := kinds.Get(i)
		t.Run(string(kind.Name()), func(t *testing.T) {
			set := scenarios[string(kind.Name())]
			if set == nil {
				t.Fatal("the command has no scenario: give its row in fsm/internal/samplecommands a Target, or write one")
			}
			w := newFixture(t)
			cmds := set(w)
			if !slices.ContainsFunc(cmds, func(c *fsmpb.Command) bool { return c.ProtoReflect().Has(kind) }) {
				t.Fatal("the scenario is of another command")
			}
			w.M.Forget()
			w.all(cmds...)
			w.finish(w)
			w.checkCost()
		})
	}
}
