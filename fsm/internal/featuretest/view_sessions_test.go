package featuretest

import (
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A worker that reconnects, or that polls, gets its grants from Leases instead of from Apply.
func TestLeases_RepeatTheGrantsOfApply(t *testing.T) {
	inputs := []string{"Input", "InputKey", "Items", "Large"}
	// These need schedules, sagas, functions, failures or conditions on a result.
	unset := []string{"Schedule", "TickMS", "TickZone", "Undone", "Paired", "StepUndone",
		"Journal", "Parked", "Crashes", "Saved", "Open"}
	seen := map[string]bool{}
	h := fsmtest.NewHarness(t)
	open := fsmtest.OpenWorker("w", 100, "t", "u")
	open.GetOpenSession().Kinds[1].Types = "newer"
	h.Apply(kernel.FinishUpgrade(meta.Version), open)
	graphs := append(fsmtest.Graphs(t), fsmtest.Choosing(t), fsmtest.OneStep(t, dag.Options{HardTimeoutMS: 200, AtMostOnce: true}))
	typed := fsmtest.OneStep(t, dag.Options{})
	typed.Steps[0].Task = "u"
	typed.Steps[0].Types = "older"
	graphs = append(graphs, typed)
	for i, g := range graphs {
		submit := fsmtest.With(fsmtest.Submit(fmt.Sprint(i), g, `[1,2]`), &fsmpb.JobOptions{Headers: map[string]string{"a": "b"}})
		for grants := h.Apply(submit).Grants; len(grants) > 0; {
			first := grants[0]
			held := h.GrantsOf(t, first.Session)
			at := slices.IndexFunc(held, func(g txn.Grant) bool { return g.Fence == first.Fence })
			if at < 0 { // it has lost a race
				grants = grants[1:]
				continue
			}
			if diff := cmp.Diff(first, held[at], cmpopts.IgnoreFields(txn.Grant{}, inputs...)); diff != "" {
				t.Errorf("%s, step %s (-Apply +Leases):\n%s", g.Name, first.Step, diff)
			}
			for field, value := range reflect.ValueOf(first).Fields() {
				seen[field.Name] = seen[field.Name] || !value.IsZero()
			}
			grants = append(grants[1:], h.Apply(fsmtest.Complete(first, `[1,2]`)).Grants...)
		}
	}
	for field := range reflect.TypeFor[txn.Grant]().Fields() {
		if !seen[field.Name] && !slices.Contains(inputs, field.Name) && !slices.Contains(unset, field.Name) {
			t.Errorf("no grant had %s, so it was not compared", field.Name)
		}
	}
}
