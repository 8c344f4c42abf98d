package kernel_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A delayed task, map or fold starts at the exact millisecond, even across restarts. The test
// records the granted steps by the milliseconds since submission.
func TestDelay_BeginsToTheMillisecond(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t", "u", "sum"))
	r := h.Apply(fsmtest.Submit("a", fsmtest.Delayed(t), `1`))
	begin, got := h.Now, map[int64][]uint32{}
	for range 20 {
		for len(r.Grants) > 0 {
			grants := r.Grants
			r = &txn.Result{NextDueMS: r.NextDueMS}
			for _, g := range grants {
				got[h.Now-begin] = append(got[h.Now-begin], g.Task.Step)
				next := h.Apply(fsmtest.Complete(g, `[1]`))
				r.Grants, r.NextDueMS = append(r.Grants, next.Grants...), next.NextDueMS
			}
		}
		if j := h.Job(fsmtest.JobID("a")); j.State.Ended() {
			break
		}
		h.Reopen()
		h.Now = r.NextDueMS - 1
		if early := h.Apply(); len(early.Grants) > 0 {
			t.Fatalf("%d ms: granted early", h.Now-begin)
		}
		h.Now++
		r = h.Apply()
	}
	want := map[int64][]uint32{300: {0, 3}, 800: {1, 1, 1}, 1000: {2, 2, 2}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	h.Replay(100)
}

func TestDelay_ACanceledJobLeavesNothing_AndARetryDoesNotWaitAgain(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t", "u", "sum"))
	h.Apply(fsmtest.Submit("a", fsmtest.Delayed(t), `1`))
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a"))) // the invariants check that no timer outlives its step
	h.Now += 300
	if r := h.Apply(); len(r.Grants) > 0 {
		t.Errorf("%v is granted of a canceled job", r.Grants)
	}
	r := h.Apply(fsmtest.Retry(fsmtest.JobID("a")))
	if len(r.Grants) != 1 || r.Grants[0].Task.Step != 0 {
		t.Fatalf("a retry grants %v, want the first step at once", r.Grants)
	}
	h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	if s := h.Job(fsmtest.JobID("a")).Steps[1].State; s != record.TaskScheduled {
		t.Errorf("the step after it is %s: what becomes possible later has its delay", s)
	}
	h.Replay(100)
}

// A step with a date waits until the wall clock reaches it. A past date causes no delay, and an
// invalid one fails the job.
func TestDelay_UntilADate(t *testing.T) {
	until := func(date string) *dag.Graph {
		return fsmtest.Build(t, "until", func(b *dag.Builder) {
			at := dag.Pick(dag.Input(), "/at")
			b.Output(b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Until: &at}))
		})
	}
	for date, want := range map[string]int64{"+1h": 3_600_000, "-1h": 0, "null": 0,
		"7": -1, `"soon"`: -1, `"9999-01-01T00:00:00Z"`: -1} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 9, "t"))
		begin := h.Now
		if d, err := time.ParseDuration(date); err == nil && date != "7" {
			date = time.UnixMilli(h.Now).Add(d).UTC().Format(`"2006-01-02T15:04:05.000Z"`)
		}
		r := h.Apply(fsmtest.Submit("a", until(date), `{"at":`+date+`}`))
		if want < 0 {
			if j := h.Job(fsmtest.JobID("a")); j.State != record.JobFailure || j.Error.Err.Type != "fanfold.BadDate" {
				t.Errorf("%s: %s, %+v", date, j.State, j.Error)
			}
			continue
		}
		if want > 0 {
			h.Reopen()
			h.Apply(fsmtest.Cancel(fsmtest.JobID("a")))
			r = h.Apply(fsmtest.Retry(fsmtest.JobID("a")))
			if len(r.Grants) > 0 {
				t.Errorf("%s: a retry does not wait for the date", date)
			}
			h.Now = r.NextDueMS
			r = h.Apply()
		}
		if len(r.Grants) != 1 || h.Now-begin != want {
			t.Errorf("%s: %d grants after %d ms, want one after %d", date, len(r.Grants), h.Now-begin, want)
		}
		h.Replay(100)
	}
}
