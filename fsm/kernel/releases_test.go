package kernel_test

import (
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
)

func TestReleases_OnlyAnUnbrokenRunIsNoted(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	r := h.Apply(fsmtest.Submit("job", fsmtest.Chain(t, 1), `1`))
	almost := func() {
		for range kernel.RepeatedReleases - 1 {
			r = h.Apply(fsmtest.Release(r.Grants[0]))
		}
	}
	almost()
	h.Apply(fsmtest.Failure(r.Grants[0], "it ran", false))
	h.Now += 3_600_000
	r = h.Apply()
	almost()
	if got := h.M.ReleasedTasks(); len(got) > 0 {
		t.Fatalf("noted too early: %v", got)
	}
	r = h.Apply(fsmtest.Release(r.Grants[0]))
	h.Apply(fsmtest.Release(r.Grants[0]))
	want := kernel.ReleasedTask{Job: fsmtest.JobID("job"), Step: "s0", AtMS: h.Now}
	if got := h.M.ReleasedTasks(); len(got) != 1 || got[0] != want {
		t.Errorf("noted %v, want %v", got, want)
	}
}
