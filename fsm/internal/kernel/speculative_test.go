package kernel_test

import (
	"slices"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// slowItem starts a map of four items and completes three. It returns both leases of the slow
// fourth item: the original and the speculative copy.
func slowItem(t *testing.T, o dag.Options) (h *fsmtest.Harness, first, second txn.Grant) {
	t.Helper()
	h = fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Apply(fsmtest.OpenWorker("w1", 4, "t"))
	o.CopySlow = true
	g := fsmtest.Build(t, "items", func(b *dag.Builder) { b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Options: o})) })
	r := h.Apply(fsmtest.Submit("a", g, `[1,2,3,4]`))
	h.Apply(fsmtest.OpenWorker("w2", 1, "t"))
	h.Now += 600
	for _, g := range r.Grants[:3] {
		h.Apply(fsmtest.Complete(g, h.Input(g)))
	}
	for _, after := range []int64{500, 99} { // at 1,100 and 1,199 ms; the threshold is twice the mean, 1,200 ms
		h.Now += after
		if g := h.Apply().Grants; len(g) != 0 {
			t.Fatalf("a copy after %d ms: %+v", h.Now-1_000_000, g)
		}
	}
	h.Now++
	again := h.Apply().Grants
	if len(again) != 1 || again[0].Task != r.Grants[3].Task || again[0].Session == r.Grants[3].Session || h.Input(again[0]) != "4" {
		t.Fatalf("the copy is %+v", again)
	}
	return h, r.Grants[3], again[0]
}

func TestCopySlow_TheFirstResultCounts(t *testing.T) {
	for _, copyWins := range []bool{false, true} {
		h, fast, late := slowItem(t, dag.Options{})
		if copyWins {
			fast, late = late, fast
		}
		r := h.Apply(fsmtest.Complete(fast, "4"))
		if len(r.Revokes) != 1 || r.Revokes[0].Fence != late.Fence || r.Revokes[0].Session != late.Session {
			t.Fatalf("the revokes are %+v", r.Revokes)
		}
		if a := h.Apply(fsmtest.Complete(late, "40")).Answers[0]; a.Refusal == nil || a.Refusal.Code != refusal.CodeCanceled {
			t.Errorf("the second result: %+v", a)
		}
		if a := h.Apply(fsmtest.Complete(fast, "4")).Answers[0]; !a.Duplicate {
			t.Errorf("the first result again: %+v", a)
		}
		if got := h.Result(fsmtest.JobID("a")); got != "[1,2,3,4]" {
			t.Errorf("the job returns %s", got)
		}
		if s := h.Job(fsmtest.JobID("a")).Steps[0]; s.Succeeded != 4 {
			t.Errorf("the map has %+v", s)
		}
		if copyWins {
			h.Replay(1)
		}
	}
}

func TestCopySlow_AnItemGoesOnWithItsOtherAttempt(t *testing.T) {
	lost := func(g txn.Grant) *fsmpb.Command { return fsmtest.CloseWorker(g.Session, true) }
	quick := dag.Retry{MaxAttempts: 1, CrashLimit: 2}
	for name, c := range map[string]struct {
		end  func(g txn.Grant) *fsmpb.Command
		stop bool // whether the other attempt is revoked
		job  record.JobState
	}{
		"fails":        {end: func(g txn.Grant) *fsmpb.Command { return fsmtest.Failure(g, "no", false) }},
		"is released":  {end: fsmtest.Release},
		"is too early": {end: func(g txn.Grant) *fsmpb.Command { return fsmtest.RateLimited(g, 100) }},
		"loses worker": {end: lost},
		"fails forever": {end: func(g txn.Grant) *fsmpb.Command {
			return fsmtest.Failure(g, "no", true)
		}, stop: true, job: record.JobFailure},
		"saves": {end: func(g txn.Grant) *fsmpb.Command {
			return fsmtest.Save(g, 0, "", 1, `1`)
		}, stop: true, job: record.JobRunning},
	} {
		for _, copyEnds := range []bool{false, true} {
			h, ends, stays := slowItem(t, dag.Options{Retry: quick})
			if copyEnds {
				ends, stays = stays, ends
			}
			r := h.Apply(c.end(ends))
			stopped := slices.ContainsFunc(r.Revokes, func(v txn.Revoke) bool { return v.Fence == stays.Fence })
			if stopped != c.stop || r.Answers[0].Refusal != nil {
				t.Fatalf("%s, the copy %v: the other one is stopped: %v; %+v", name, copyEnds, stopped, r.Answers[0])
			}
			if c.stop {
				if s := h.Job(fsmtest.JobID("a")).State; s != c.job {
					t.Errorf("%s, the copy %v: the job is %s", name, copyEnds, s)
				}
				continue
			}
			h.Reopen()
			if a := h.Apply(fsmtest.Complete(stays, "4")).Answers[0]; a.Refusal != nil {
				t.Errorf("%s, the copy %v: the other result is refused: %v", name, copyEnds, a.Refusal)
			}
			if s := h.Job(fsmtest.JobID("a")).Steps[0]; s.Succeeded != 4 {
				t.Errorf("%s, the copy %v: the map has %+v", name, copyEnds, s)
			}
			h.Replay(100)
		}
	}
}
