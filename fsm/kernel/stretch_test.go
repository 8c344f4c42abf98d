package kernel_test

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// When a lease range completes, later commands of the same entry must not see its items, although
// the store still has them. The outcome must be the same on a restarted replica.
func TestStretch_ItemsThatHaveEndedAreGoneBeforeTheDiskKnows(t *testing.T) {
	job := fsmtest.JobID("a")
	for name, then := range map[string][]*fsmpb.Command{
		"pause":  {fsmtest.Pause(job, ""), fsmtest.Resume(job)},
		"cancel": {fsmtest.Cancel(job), fsmtest.Retry(job)},
	} {
		hashes := map[string]bool{}
		for _, restart := range []bool{false, true} {
			h := fsmtest.NewHarness(t)
			h.Apply(kernel.FinishUpgrade(kernel.Version))
			h.Apply(fsmtest.Prefetch(h.Apply(fsmtest.OpenWorker("w", 1, "t", "sum")).Answers[0].Session, "default", 24))
			first := h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 4, dag.Options{RunAll: true}), `[1,2,3,4,5,6,7]`)).Grants[1]
			if h.Stretches[first.Fence] != 3 {
				t.Fatalf("stretches: %v", h.Stretches)
			}
			if restart {
				h.Reopen()
			}
			for i, a := range h.Apply(append([]*fsmpb.Command{fsmtest.Together(first, "2", "3", "4")}, then...)...).Answers {
				if a.Refusal != nil {
					t.Errorf("%s, command %d: %v", name, i, a.Refusal)
				}
			}
			hash, err := h.M.Hash()
			if err != nil {
				t.Fatal(err)
			}
			hashes[hash] = true
		}
		if len(hashes) != 1 {
			t.Errorf("%s: a restart has changed what the entry does", name)
		}
	}
}
