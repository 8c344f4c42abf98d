package kernel_test

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

// TestAttempts_HowEachEndedIsKept ends the attempts of one task by an error, a lost worker, a
// release and a success, and checks the recorded history.
func TestAttempts_HowEachEndedIsKept(t *testing.T) {
	h := fsmtest.NewHarness(t)
	id := fsmtest.JobID("j")
	r := h.Apply(fsmtest.OpenWorker("a", 1, "t"),
		fsmtest.Submit("j", fsmtest.OneStep(t, dag.Options{Retry: dag.Retry{FirstMS: 100, JitterPercent: -1}}), `1`))
	h.Now += 7
	h.Apply(fsmtest.Failure(r.Grants[0], "boom", false))
	h.Now += 100
	h.Apply()
	h.Apply(fsmtest.CloseWorker(1, true))
	r = h.Apply(fsmtest.OpenWorker("b", 1, "t"))
	r = h.Apply(fsmtest.Release(r.Grants[0]))
	h.Now += 5
	h.Apply(fsmtest.Complete(r.Grants[0], `2`))
	want := `s/0 #1 ERROR by "a" of 1, 7 ms: test: boom
s/0 #2 WORKER_LOST by "a" of 1, 0 ms: fanfold.WorkerLost: the worker "a" was lost
s/0 #2 RELEASED by "b" of 2, 0 ms
s/0 #2 SUCCESS by "b" of 2, 5 ms
`
	for _, page := range []int{1, 2, 100} {
		if got := h.AttemptText(id, page); got != want {
			t.Errorf("pages of %d:\n%swant\n%s", page, got, want)
		}
	}
	h.Replay(3)
	h.Apply(fsmtest.Purge(id))
	if n := h.Count(record.TagData); n != 0 {
		t.Errorf("%d keys are left of a purged job", n)
	}
}

// Of a hundred attempts, the first one and the latest 31 are kept. A purge deletes all of them.
func TestAttempts_AreBounded(t *testing.T) {
	h := fsmtest.NewHarness(t)
	id := fsmtest.JobID("j")
	r := h.Apply(fsmtest.OpenWorker("a", 1, "t"),
		fsmtest.Submit("j", fsmtest.OneStep(t, dag.Options{
			Retry: dag.Retry{MaxAttempts: 100, FirstMS: 1, CapMS: 1, JitterPercent: -1},
		}), `1`))
	for n := range 100 {
		h.Apply(fsmtest.Failure(r.Grants[0], fmt.Sprint("no ", n+1), false))
		h.Now++
		r = h.Apply()
	}
	lines := strings.Split(strings.TrimSpace(h.AttemptText(id, 10)), "\n")
	if len(lines) != job.AttemptsKept || !strings.HasSuffix(lines[0], "no 1") ||
		!strings.HasSuffix(lines[1], "no 70") || !strings.HasSuffix(lines[31], "no 100") {
		t.Errorf("%d attempts:\n%s", len(lines), strings.Join(lines, "\n"))
	}
	if e := h.Job(id).Error; e == nil || e.Err.Message != "no 100" {
		t.Errorf("the job's error is %v", e)
	}
	h.Apply(fsmtest.Purge(id))
	if n := h.Count(record.TagData); n != 0 {
		t.Errorf("%d keys are left of a purged job", n)
	}
}

// The attempts of a map item outlive the item's record, and the list includes a running attempt.
func TestAttempts_ItemsOfAMap(t *testing.T) {
	h := fsmtest.NewHarness(t)
	id := fsmtest.JobID("j")
	b := dag.NewBuilder("map")
	b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Retry: dag.Retry{FirstMS: 1}}}))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	r := h.Apply(fsmtest.OpenWorker("a", 2, "t"), fsmtest.Submit("j", g, `[1,2]`))
	h.Apply(fsmtest.Failure(r.Grants[0], "boom", false), fsmtest.Complete(r.Grants[1], `2`))
	h.Now++
	h.Apply()
	want := `m/0 #1 ERROR by "a" of 1, 0 ms: test: boom
m/0 #2  by "a" of 1, 0 ms
m/1 #1 SUCCESS by "a" of 1, 0 ms
`
	for _, page := range []int{1, 2, 100} {
		if got := h.AttemptText(id, page); got != want {
			t.Errorf("pages of %d:\n%swant\n%s", page, got, want)
		}
	}
	v := h.M.View()
	defer v.Close()
	shard := uint64(1)
	if all, _, err := v.Attempts(id, view.AttemptFilter{Step: "m", Shard: &shard}, view.AttemptToken{},
		10); err != nil || len(all) != 1 || all[0].Why != job.EndSuccess {
		t.Errorf("attempts of item 1: %v, %v", all, err)
	}
	if _, _, err := v.Attempts(id, view.AttemptFilter{Step: "none"}, view.AttemptToken{}, 10); err != job.ErrNotFound {
		t.Errorf("attempts of an unknown step: %v", err)
	}
}

// A failure that is reported twice is recorded once.
func TestAttempts_ReportedAgain(t *testing.T) {
	h := fsmtest.NewHarness(t)
	r := h.Apply(fsmtest.OpenWorker("a", 1, "t"), fsmtest.Submit("j", fsmtest.OneStep(t, dag.Options{}), `1`))
	h.Apply(fsmtest.Failure(r.Grants[0], "boom", false), fsmtest.Failure(r.Grants[0], "boom", false))
	if got := h.AttemptText(fsmtest.JobID("j"), 10); strings.Count(got, "\n") != 1 {
		t.Errorf("kept:\n%s", got)
	}
}

// When a job times out, the interrupted attempt records the reason, and no further attempt is
// recorded.
func TestAttempts_AJobOutOfTimeSaysSo(t *testing.T) {
	h := fsmtest.NewHarness(t)
	id := fsmtest.JobID("j")
	r := h.Apply(fsmtest.OpenWorker("a", 1, "t"),
		fsmtest.WithOptions(fsmtest.Submit("j", fsmtest.OneStep(t, dag.Options{}), `1`), &fsmpb.JobOptions{TimeoutMs: 500}))
	g := r.Grants[0]
	h.Now += 500
	r = h.Apply()
	const why = "the job ran for 500ms, its limit; step s was not done"
	if len(r.Revokes) != 1 || r.Revokes[0].Reason != why {
		t.Errorf("the worker is told %+v", r.Revokes)
	}
	if got, want := h.AttemptText(id, 10), "s/0 #1 CANCELED by \"a\" of 1, 500 ms: fanfold.Timeout: "+why+"\n"; got != want {
		t.Errorf("attempts:\n%swant\n%s", got, want)
	}
	j := h.Job(id)
	if j.State != record.JobFailure || j.CancelReason != "" || j.Error == nil || j.Error.Err.GetMessage() != why {
		t.Errorf("the job is %+v", j)
	}
	v := h.M.View()
	defer v.Close()
	e, err := v.Explain(id, "", nil)
	if err != nil || len(e.Reasons) == 0 || !strings.HasSuffix(e.Reasons[0].Text, "the job exceeded its timeout of 500ms before step s finished") {
		t.Errorf("explained as %+v, %v", e.Reasons, err)
	}
	if a := h.Apply(fsmtest.Save(g, 0, "", 1, `1`)).Answers[0]; a.Refusal == nil ||
		a.Refusal.Code != refusal.CodeCanceled || !strings.Contains(a.Refusal.Message, why) {
		t.Errorf("a late checkpoint is answered %+v", a)
	}
	h.Apply(fsmtest.Retry(id))
	if j := h.Job(id); j.State != record.JobRunning {
		t.Errorf("retried, it is %v", j.State)
	}
	h.Replay(3)
}

// A checkpoint after a task timeout is rejected as timed out, and not as if the job had been
// canceled.
func TestSaveTask_AfterATimeLimitNamesIt(t *testing.T) {
	h := fsmtest.NewHarness(t)
	r := h.Apply(fsmtest.OpenWorker("a", 1, "t"), fsmtest.Submit("j", fsmtest.OneStep(t, dag.Options{HardTimeoutMS: 100}), `1`))
	h.Now += 100
	h.Apply()
	a := h.Apply(fsmtest.Save(r.Grants[0], 0, "", 1, `1`)).Answers[0]
	if a.Refusal == nil || a.Refusal.Code != refusal.CodeStale || !strings.Contains(a.Refusal.Message, "timed out") {
		t.Errorf("a checkpoint after the hard limit is answered %+v", a)
	}
}

// Each retry of a job starts a round, in which attempts are numbered from 1.
func TestAttempts_EachRetryOfTheJobIsARound(t *testing.T) {
	h := fsmtest.NewHarness(t)
	id := fsmtest.JobID("j")
	h.Apply(fsmtest.OpenWorker("a", 1, "t"))
	g := h.Apply(fsmtest.Submit("j", fsmtest.OneStep(t, dag.Options{}), `1`)).Grants[0]
	h.Apply(fsmtest.Failure(g, "no", true))
	g = h.Apply(fsmtest.Retry(id)).Grants[0]
	h.Apply(fsmtest.Failure(g, "no", true))
	g = h.Apply(fsmtest.Retry(id)).Grants[0]
	rounds := func() (got []string) {
		v := h.M.View()
		defer v.Close()
		all, _, err := v.Attempts(id, view.AttemptFilter{}, view.AttemptToken{}, 10)
		if err != nil {
			t.Fatal(err)
		}
		for _, a := range all {
			got = append(got, fmt.Sprintf("%d.%d %s", a.Round, a.Number, a.Why))
		}
		return got
	}
	if got, want := strings.Join(rounds(), ", "), "1.1 ERROR, 2.1 ERROR, 3.1 "; got != want {
		t.Errorf("attempts %q, want %q", got, want)
	}
	h.Apply(fsmtest.Complete(g, `2`))
	if got, want := strings.Join(rounds(), ", "), "1.1 ERROR, 2.1 ERROR, 3.1 SUCCESS"; got != want {
		t.Errorf("attempts %q, want %q", got, want)
	}
}

func TestFailTask_RetryInAThousandYearsIsNotAtOnce(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 2, "t"))
	c := fsmtest.Failure(h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`)).Grants[0], "later", false)
	c.GetFailTask().RetryAfterMs = math.MaxInt64
	h.Apply(c)
	h.Now += 1000
	if r := h.Apply(); len(r.Grants) != 0 {
		t.Error("the task was tried again at once")
	}
}

func TestReleases_OnlyAnUnbrokenRunIsNoted(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	r := h.Apply(fsmtest.Submit("job", fsmtest.Chain(t, 1), `1`))
	almost := func() {
		for range txn.RepeatedReleases - 1 {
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
	want := txn.ReleasedTask{Job: fsmtest.JobID("job"), Step: "s0", AtMS: h.Now}
	if got := h.M.ReleasedTasks(); len(got) != 1 || got[0] != want {
		t.Errorf("noted %v, want %v", got, want)
	}
}

func TestFailTask_RaisesTheLimitOnAttemptsFromVersion7(t *testing.T) {
	for version, want := range map[uint32]int{meta.Version6: 2, meta.Version7: 4} {
		h := fsmtest.NewHarness(t)
		h.Apply(kernel.FinishUpgrade(version), fsmtest.OpenWorker("w", 1, "t"))
		grants := h.Apply(fsmtest.Submit("j", oneTask(t, "t", dag.Options{Retry: dag.Retry{MaxAttempts: 2}}), `1`)).Grants
		attempts := 0
		for ; len(grants) > 0 && attempts < 10; attempts++ {
			failure := fsmtest.Failure(grants[0], "no", false)
			failure.GetFailTask().MaxAttempts = 4
			h.Apply(failure)
			h.Now += 100_000
			grants = h.Apply().Grants
		}
		if attempts != want || h.State("j") != record.JobFailure {
			t.Errorf("version %d: %d attempts, want %d; the job is %s", version, attempts, want, h.State("j"))
		}
		h.CheckColdReplica()
	}
}
