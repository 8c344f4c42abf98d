package kernel_test

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmtest"
)

func TestCheck_FindsAChangeThatWasNotMarkedAsDirty(t *testing.T) {
	long, mapped := fsmtest.JobID("long"), fsmtest.JobID("mapped")
	for what, change := range map[string]func(*fsm.Machine){
		"job":            func(m *fsm.Machine) { m.Jobs[long].RetainMS++ },
		"block of steps": func(m *fsm.Machine) { m.Jobs[long].Steps[39].Attempts++ },
		"group":          func(m *fsm.Machine) { m.Jobs[mapped].Groups[0].Total++ },
		"task": func(m *fsm.Machine) {
			for _, tk := range m.CommittedTasks {
				tk.Attempts++
			}
		},
		"queue":     func(m *fsm.Machine) { m.Names.Queues[1].Paused = true },
		"task kind": func(m *fsm.Machine) { m.Names.Kinds[1].Types = "other" },
		"session":   func(m *fsm.Machine) { m.Session(1).Worker = "other" },
	} {
		h := fsmtest.NewHarness(t)
		h.Accepted(h.Apply(fsmtest.OpenWorker("w", 4, "t"), fsmtest.Submit("long", fsmtest.Chain(t, 40), "1"),
			fsmtest.Submit("mapped", fsmtest.Build(t, "map", func(b *dag.Builder) {
				b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input()}))
			}), "[1,2]")))
		change(h.M)
		if err := h.M.Check(); err == nil || !strings.Contains(err.Error(), "the cached "+what+" ") {
			t.Errorf("a changed %s gives %v", what, err)
		}
	}
}
