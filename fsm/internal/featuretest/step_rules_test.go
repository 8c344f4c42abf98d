package featuretest

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
)

// Workers that disagreed about the rules would give one effect two keys.
func TestStepRules_WaitForTheLastOlderWorker(t *testing.T) {
	goWorker := func(slots uint32, labels map[string]string) *fsmpb.Command {
		c := fsmtest.OpenWorker("w"+labels[dispatch.RulesLabel], slots, "do")
		c.GetOpenSession().Kinds[0].Types = "int"
		c.GetOpenSession().Labels = labels
		return c
	}
	newer := goWorker(1, map[string]string{dispatch.RulesLabel: "12"})
	older := goWorker(1, nil)
	submit := fsmtest.Submit("a", plainGraph(t), "1")
	upgrade := kernel.FinishUpgrade(meta.Version12)
	before := kernel.FinishUpgrade(meta.Version11)
	for name, test := range map[string]struct {
		commands []*fsmpb.Command
		want     bool
	}{
		"a newer worker":           {[]*fsmpb.Command{upgrade, newer, submit}, true},
		"a newer one comes later":  {[]*fsmpb.Command{upgrade, submit, newer}, true},
		"both":                     {[]*fsmpb.Command{upgrade, newer, older, submit}, false},
		"an older one comes later": {[]*fsmpb.Command{upgrade, submit, older}, false},
		"a job in flight":          {[]*fsmpb.Command{before, submit, upgrade, newer}, false},
	} {
		h := fsmtest.NewHarness(t)
		var rules []bool
		for _, c := range test.commands {
			for _, g := range h.Apply(c).Grants {
				rules = append(rules, g.V12Rules)
			}
		}
		if len(rules) != 1 || rules[0] != test.want {
			t.Errorf("%s: the leases have the rules %v, want %v", name, rules, test.want)
		}
	}
}
