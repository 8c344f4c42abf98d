package fsm_test

import (
	"bytes"
	"fmt"
	"testing"
	"unicode/utf8"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/queues"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

func discarding(g txn.Grant) *fsmpb.Command {
	c := fsmtest.Failure(g, "unwanted", false)
	c.GetFailTask().Discard = true
	return c
}

// A map item whose failure was tolerated is not run again when the job fails for another reason and
// is retried (guarantee 5).
func TestRetryJob_ItemDeadWithinToleranceStaysDead(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t", "sum"))
	r := h.Apply(fsmtest.WithOptions(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{Tolerate: 1}), `[1,2,3]`),
		&fsmpb.JobOptions{TimeoutMs: 500}))
	r = h.Apply(fsmtest.Failure(r.Grants[0], "bad", true)) // item 0
	g := r.Grants[0]
	h.Now += 500
	h.Apply()
	if s := h.Job(fsmtest.JobID("a")).State; s != record.JobFailure {
		t.Fatal(s)
	}
	h.Apply(fsmtest.Complete(g, `1`))
	h.Run(t, h.Apply(fsmtest.Retry(fsmtest.JobID("a"))), func(g txn.Grant, in string) *fsmpb.Command {
		if g.Kind == "t" && g.Task.Shard == 0 {
			t.Fatal("the dead item ran again")
		}
		return fsmtest.Work(g, in)
	})
	if got := h.Result(fsmtest.JobID("a")); got != "5" {
		t.Fatal(got)
	}
	h.Replay(3)
}

// In a settled map, a discarded item counts as a result, so the job succeeds.
func TestDiscard_ItemOfASettledMap(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	g := fsmtest.Build(t, "settled", func(b *dag.Builder) {
		b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Settled: true}}))
	})
	h.Run(t, h.Apply(fsmtest.Submit("a", g, `[1,2]`)), func(g txn.Grant, in string) *fsmpb.Command {
		if g.Task.Shard == 0 {
			return discarding(g)
		}
		return fsmtest.Work(g, in)
	})
	if s := h.Job(fsmtest.JobID("a")).State; s != record.JobSuccess {
		t.Fatal(s)
	}
	h.Replay(3)
}

// The queue's counters stay correct when the only live item of a map fails the job.
func TestMap_LastLiveItemFailsTheJob(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t", "sum"))
	r := h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{MaxParallel: 1}), `[1,2,3]`))
	h.Apply(fsmtest.Failure(r.Grants[0], "bad", true))
	h.Run(t, h.Apply(fsmtest.Retry(fsmtest.JobID("a"))), fsmtest.Work)
	if got := h.Result(fsmtest.JobID("a")); got != "6" {
		t.Fatal(got)
	}
	h.Replay(3)
}

// A job that reuses the ID of a job purged in the same entry sees none of the old job's data.
func TestPurgeJob_SameIDInTheSameEntry(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t", "sum"))
	h.Run(t, h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{}), `[1,2,3]`)), fsmtest.Work)
	r := h.Apply(fsmtest.Purge(fsmtest.JobID("a")), fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{}), `[1,2]`))
	if s := h.Job(fsmtest.JobID("a")).State; s != record.JobRunning || len(r.Grants) != 1 {
		t.Fatalf("%s, %d leases", s, len(r.Grants))
	}
	h.Run(t, r, fsmtest.Work)
	if got := h.Result(fsmtest.JobID("a")); got != "3" {
		t.Fatal(got)
	}
	h.Replay(3)
}

// Truncate must not cut within a character, because a message with invalid UTF-8 could not be sent.
func TestTruncate_KeepsText(t *testing.T) {
	for n := range 8 {
		if s := refusal.Truncate("aé€𝄞", n); !utf8.ValidString(s) {
			t.Errorf("%d bytes: %q", n, s)
		}
	}
}

// A retry can fail the job again before one of its maps has resumed. That map has not been added to
// the queue's counters yet, so it must not be subtracted from them.
func TestRetryJob_FailsBeforeAMapGoesOn(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t", "u"))
	g := fsmtest.Build(t, "two", func(b *dag.Builder) {
		a := b.Task("a", dag.Step{Task: "u", Input: dag.Input()})
		m := b.Map("m", dag.Step{Task: "t", Input: a})
		n := b.Map("n", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{MaxParallel: 1}})
		b.Output(dag.Object(dag.Field{Name: "m", Of: m}, dag.Field{Name: "n", Of: n}))
	})
	r := h.Apply(fsmtest.Submit("a", g, `[1,2,3]`))
	for h.Job(fsmtest.JobID("a")).State == record.JobRunning {
		if len(r.Grants) == 0 {
			t.Fatal("nothing runs")
		}
		r = h.Apply(fsmtest.Complete(r.Grants[0], `{"no":"list"}`))
	}
	if a := h.Apply(fsmtest.Retry(fsmtest.JobID("a"))).Answers[0]; a.State != record.JobFailure {
		t.Fatalf("%v %v", a.State, a.Refusal)
	}
	h.Replay(3)
}

// When a debounce postpones a job, its start deadline and timeout move too, because they count from
// its start time.
func TestDebounce_TimeLimitsMoveWithTheStart(t *testing.T) {
	h := fsmtest.NewHarness(t)
	o := &fsmpb.JobOptions{
		Unique: &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_DEBOUNCE, PeriodMs: 1000}, StartWithinMs: 300, TimeoutMs: 400,
	}
	h.Apply(fsmtest.WithOptions(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), o))
	h.Now += 900
	h.Apply(fsmtest.WithOptions(fsmtest.Submit("b", fsmtest.Chain(t, 1), `2`), o))
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	h.Now += 900 // past the original deadlines
	h.Apply()
	h.Now += 200
	r := h.Apply()
	if len(r.Grants) != 1 {
		t.Fatalf("job is %s, and has no lease", h.Job(fsmtest.JobID("a")).State)
	}
	h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	if s := h.Job(fsmtest.JobID("a")).State; s != record.JobSuccess {
		t.Fatal(s)
	}
	h.Replay(2)
}

// A job that is canceled in the entry in which its start deadline is due can be retried. The due
// timer, which that entry had no room to fire, must be deleted.
func TestStartBy_TimerThatWasDueIsGone(t *testing.T) {
	h := fsmtest.NewHarness(t)
	by := h.Now + 100
	last := fsmtest.JobID("j0")
	var cmds []*fsmpb.Command
	for i := range txn.MaxTimersPerEntry + 1 {
		name := fmt.Sprint("j", i)
		if id := fsmtest.JobID(name); bytes.Compare(id[:], last[:]) > 0 {
			last = id
		}
		cmds = append(cmds, fsmtest.WithOptions(fsmtest.Submit(name, fsmtest.Chain(t, 1), `1`), &fsmpb.JobOptions{StartByMs: by}))
	}
	h.Apply(cmds...)
	h.Now = by
	h.Apply(fsmtest.Cancel(last))
	h.Apply(fsmtest.Retry(last))
	h.Apply()
	if s := h.Job(last).State; s != record.JobRunning {
		t.Fatal(s)
	}
}

// Many webhook senders never resend a message, so messages are accepted despite a drained queue or
// an exhausted quota, up to a fixed allowance.
func TestReceiveWebhook_AdmissionHasRoomToSpare(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version2))
	h.Accepted(h.Apply(fsmtest.SetSource("s", fsmtest.Chain(t, 1), "x")))
	h.Accepted(h.Apply(fsmtest.Receive("s", "m1", "a")))
	h.Apply(fsmtest.DrainQ("default"))
	h.Accepted(h.Apply(fsmtest.Receive("s", "m2", "b")))
	h.Apply(fsmtest.SetQ(&fsmpb.SetQueue{Queue: "default", Budget: &fsmpb.Budget{Jobs: 1, Bytes: 1}}))
	h.Apply(fsmtest.UndrainQ("default"))
	h.Accepted(h.Apply(fsmtest.Receive("s", "m3", "c")))
	h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{Budget: &fsmpb.Budget{Jobs: 1}}}})
	h.Accepted(h.Apply(fsmtest.Receive("s", "m4", "d")))
	if r := h.Apply(fsmtest.Submit("e", fsmtest.Chain(t, 1), `1`)).Answers[0].Refusal; r == nil || r.Code != refusal.CodeOverBudget {
		t.Fatalf("a plain job was answered %v", r)
	}
	h.Replay(2)

	for _, c := range []struct {
		b    dispatch.Quota
		n    dispatch.Usage
		want bool
	}{
		{dispatch.Quota{Jobs: 5}, dispatch.Usage{Jobs: 5 + queues.SpareJobs - 1, Bytes: 1 << 50}, true},
		{dispatch.Quota{Jobs: 5}, dispatch.Usage{Jobs: 5 + queues.SpareJobs, Bytes: 0}, false},
		{dispatch.Quota{Bytes: 5}, dispatch.Usage{Jobs: 1 << 50, Bytes: 5 + queues.SpareBytes - 1}, true},
		{dispatch.Quota{Jobs: 5, Bytes: 5}, dispatch.Usage{Jobs: 5, Bytes: 5 + queues.SpareBytes}, false},
	} {
		if got := queues.Spares(&c.b, c.n, txn.FromWebhook); got != c.want {
			t.Errorf("%+v with %+v: %v", c.b, c.n, got)
		}
	}
}

// At cluster version 1, where older binaries may be members, a drained queue rejects new webhook
// messages.
func TestReceiveWebhook_AdmissionOfVersion1(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Accepted(h.Apply(fsmtest.SetSource("s", fsmtest.Chain(t, 1), "x")))
	h.Accepted(h.Apply(fsmtest.Receive("s", "m1", "a")))
	h.Apply(fsmtest.DrainQ("default"))
	if r := h.Apply(fsmtest.Receive("s", "m2", "b")).Answers[0].Refusal; r == nil || r.Code != refusal.CodeQueueDraining {
		t.Fatalf("a drained queue answered %v", r)
	}
	if a := h.Apply(fsmtest.Receive("s", "m1", "c")).Answers[0]; !a.Existing || a.Job != fsmtest.JobID("a") {
		t.Fatalf("a message that had come before: %+v", a)
	}
}

// Purging a queue cancels all steps of its jobs, including the blocked ones.
func TestPurgeQueue_BlockedStepsAreCanceled(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 2), `1`))
	h.Apply(fsmtest.PurgeQ("default"))
	j := h.Job(fsmtest.JobID("a"))
	for _, s := range j.Steps {
		if s.State != record.TaskCanceled {
			t.Fatalf("job %s, step %s is %s", j.State, s.Name, s.State)
		}
	}
}

// A schedule that is deleted and created again in one entry does not inherit the running jobs of
// the old one.
func TestSetSchedule_TwiceInAnEntry(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Every(t, "s", 60_000, nil), fsmtest.Trigger("s", "a"), fsmtest.Unschedule("s"), fsmtest.Every(t, "s", 60_000, nil))
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a")))
	if n := h.Schedule("s").Running; n != 0 {
		t.Fatalf("%d jobs run", n)
	}
	h.Replay(1)
}

// A redrive counts the size of the jobs that it retries, and spreads large ones over several
// entries.
func TestRedrive_LargeJobsAreTakenInTurns(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 10, "t"))
	g := fsmtest.Chain(t, 9000)
	for i := range 5 {
		r := h.Apply(fsmtest.Submit(fmt.Sprint("j", i), g, `1`))
		h.Apply(fsmtest.Failure(r.Grants[0], "bad", true))
	}
	id := fsmtest.JobID("redrive")
	h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_StartRedrive{
		StartRedrive: &fsmpb.StartRedrive{Id: id[:], Namespace: "default", Jobs: 1000, PeriodMs: 100},
	}})
	for _, want := range []int{3, 2} {
		h.Now += 100
		if r := h.Apply(); len(r.Grants) != want {
			t.Fatalf("%d jobs in one turn, want %d", len(r.Grants), want)
		}
	}
}

// While a map runs, Explain describes the map and not the fold that waits for it.
func TestExplain_AMapThatRunsSaysMoreThanItsFold(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 1, "t", "sum"), fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{}), `[1,2,3]`))
	v := h.M.View()
	defer v.Close()
	e, err := v.Explain(fsmtest.JobID("a"), "", nil)
	if err != nil || e.State != record.TaskStarted {
		t.Fatalf("explained by step %s, %v, %v: %v", e.Step, e.State, e.Reasons, err)
	}
}

// After compensation has left steps UNDONE, Explain still describes the job by the step that
// failed.
func TestExplain_AnUndoneJobByTheStepThatDied(t *testing.T) {
	h := fsmtest.NewHarness(t)
	r := h.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 1, "t", "u", "sum"),
		fsmtest.Submit("a", fsmtest.Saga(t), `[3]`))
	for n := 0; len(r.Grants) > 0 || n == 0; n++ {
		g := r.Grants[0]
		c := fsmtest.Complete(g, `[1]`)
		if g.Step == "last" {
			c = fsmtest.Failure(g, "no", true)
		}
		r = h.Apply(c)
		if len(r.Grants) == 0 {
			h.Now += 1000 // compensation waits until no task of the job runs
			r = h.Apply()
		}
	}
	v := h.M.View()
	defer v.Close()
	for step, want := range map[string]string{"": "last DEAD JOB_ENDED JOB_ENDED DEAD",
		"a": "a UNDONE JOB_ENDED JOB_ENDED UNDONE", "m": "m UNDONE JOB_ENDED JOB_ENDED UNDONE"} {
		e, err := v.Explain(fsmtest.JobID("a"), step, nil)
		if err != nil {
			t.Fatal(err)
		}
		got := e.Step + " " + e.State.String()
		for _, r := range e.Reasons {
			got += " " + string(r.Why)
		}
		if got != want {
			t.Errorf("explained by %s, want %s", got, want)
		}
	}
}
