package featuretest

import (
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/batches"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

func inBatch(batch string, c *fsmpb.Command) *fsmpb.Command {
	id := fsmtest.JobID(batch)
	return fsmtest.With(c, &fsmpb.JobOptions{Batch: id[:]})
}

func batchHarness(t testing.TB) *fsmtest.Harness {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 20, "t", "success", "complete", "death"))
	return h
}

// Each callback runs exactly once, even if commands are repeated (docs/internals/rationale.md,
// section 6).
func TestBatch_CallbacksAreCreatedOnceAndAtomically(t *testing.T) {
	h := batchHarness(t)
	h.Created(fsmtest.CreateBatchCmd(fsmtest.NewBatch(t, "B")))
	h.Existing(fsmtest.CreateBatchCmd(fsmtest.NewBatch(t, "B")), "B")
	a := h.Created(inBatch("B", fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`))).Grants[0]
	b := h.Created(inBatch("B", fsmtest.Submit("b", fsmtest.Chain(t, 1), `2`))).Grants[0]
	h.Existing(inBatch("B", fsmtest.Submit("b", fsmtest.Chain(t, 1), `2`)), "b") // counted once
	h.Apply(fsmtest.Complete(a, `1`))
	h.Apply(fsmtest.CloseBatchCmd("B"))
	h.Called()
	h.Apply(fsmtest.Complete(b, `1`), fsmtest.Complete(b, `1`))
	h.Called("complete:2/0/0 of 2", "success:2/0/0 of 2")
	h.Apply(fsmtest.Complete(b, `1`), fsmtest.CloseBatchCmd("B"))
	h.Called()
	if v := h.Batch("B"); v.State != record.BatchSuccess || v.Total != 2 || v.SuccessJob.IsZero() || v.CompleteJob.IsZero() || !v.DeathJob.IsZero() {
		t.Fatalf("%+v", v)
	}
	h.Refused(inBatch("B", fsmtest.Submit("c", fsmtest.Chain(t, 1), `2`)), refusal.CodeConflict)
	h.Refused(fsmtest.ReopenBatchCmd("B"), refusal.CodeConflict)
	h.Replay(1)
}

func TestBatch_AnEmptyOneSucceedsWhenItIsClosed(t *testing.T) {
	h := batchHarness(t)
	h.Apply(fsmtest.CreateBatchCmd(fsmtest.NewBatch(t, "B")))
	h.Apply(fsmtest.CloseBatchCmd("B"))
	h.Called("complete:0/0/0 of 0", "success:0/0/0 of 0")
}

// The death callback runs on the first failure, the completion callback runs once, and the success
// callback runs when the failed jobs have been retried successfully.
func TestBatch_SucceedsAfterAFailedJobIsRetried(t *testing.T) {
	h := batchHarness(t)
	h.Apply(fsmtest.CreateBatchCmd(fsmtest.NewBatch(t, "B")))
	var g []txn.Grant
	for _, name := range []string{"a", "b", "c"} {
		g = append(g, h.Created(inBatch("B", fsmtest.Submit(name, fsmtest.Chain(t, 1), `1`))).Grants[0])
	}
	h.Apply(fsmtest.Failure(g[0], "x", true))
	h.Called("death:0/1/0 of 3")
	h.Apply(fsmtest.Failure(g[1], "x", true), fsmtest.CloseBatchCmd("B"))
	h.Called()
	h.Apply(fsmtest.Complete(g[2], `1`))
	h.Called("complete:1/2/0 of 3")
	if h.Batch("B").State != record.BatchComplete {
		t.Fatal(h.Batch("B").State)
	}
	h.Reopen()
	ra := h.Apply(fsmtest.Retry(fsmtest.JobID("a"))).Grants[0]
	if v := h.Batch("B"); v.State != record.BatchClosed || v.Live != 1 {
		t.Fatalf("%+v", v)
	}
	h.Apply(fsmtest.Complete(ra, `1`))
	h.Called()
	rb := h.Apply(fsmtest.Retry(fsmtest.JobID("b"))).Grants[0]
	h.Apply(fsmtest.Complete(rb, `1`))
	h.Called("success:3/0/0 of 3")
	h.Replay(3)
}

func TestBatch_ACanceledJobIsCompleteAndNoSuccess(t *testing.T) {
	h := batchHarness(t)
	h.Apply(fsmtest.CreateBatchCmd(fsmtest.NewBatch(t, "B")))
	h.Apply(inBatch("B", fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`)), fsmtest.CloseBatchCmd("B"))
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a")))
	h.Called("complete:0/0/1 of 1")
}

func TestBatch_ItsOwnJobsMayAddSomeAndOthersReopenIt(t *testing.T) {
	h := batchHarness(t)
	h.Apply(fsmtest.CreateBatchCmd(fsmtest.NewBatch(t, "B")))
	a := h.Apply(inBatch("B", fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`)), fsmtest.CloseBatchCmd("B")).Grants[0]
	b := h.Created(inBatch("B", fsmtest.Submit("b", fsmtest.Chain(t, 1), `1`))).Grants[0]
	h.Apply(fsmtest.Complete(a, `1`))
	h.Called()
	h.Apply(fsmtest.ReopenBatchCmd("B"), fsmtest.Complete(b, `1`))
	h.Called()
	h.Apply(inBatch("B", fsmtest.Submit("c", fsmtest.Chain(t, 1), `1`)))
	h.Apply(fsmtest.CloseBatchCmd("B"))
	h.Apply(fsmtest.Cancel(fsmtest.JobID("c")))
	h.Called("complete:2/0/1 of 3")
}

// Canceling a large batch takes several entries. Members that had already ended keep their states.
func TestBatch_CancelEndsManyJobsPieceByPiece(t *testing.T) {
	h := batchHarness(t)
	h.Apply(fsmtest.CreateBatchCmd(fsmtest.NewBatch(t, "B")))
	var cmds []*fsmpb.Command
	for i := range 3*batches.SweepMax + 7 {
		cmds = append(cmds, inBatch("B", fsmtest.Submit(fmt.Sprint("j", i), fsmtest.Chain(t, 1), `1`)))
	}
	g := h.Apply(cmds...).Grants
	h.Apply(fsmtest.Complete(g[0], `1`))
	r := h.Apply(fsmtest.CancelBatchCmd("B"))
	if v := h.Batch("B"); v.Canceled > batches.SweepMax || v.State.Ended() || r.NextDueMS > h.Now {
		t.Fatalf("%+v, due %d", v, r.NextDueMS)
	}
	h.Refused(inBatch("B", fsmtest.Submit("late", fsmtest.Chain(t, 1), `1`)), refusal.CodeConflict)
	h.Refused(fsmtest.ReopenBatchCmd("B"), refusal.CodeConflict)
	for n := 0; !h.Batch("B").State.Ended(); n++ {
		if n > 10 {
			t.Fatal("it does not end")
		}
		h.Apply()
	}
	v := h.Batch("B")
	if v.State != record.BatchCanceled || v.Succeeded != 1 || v.Canceled != uint64(len(cmds)-1) || v.CompleteJob.IsZero() || !v.SuccessJob.IsZero() {
		t.Fatalf("%+v", v)
	}
	h.Replay(2)
}

func TestBatch_ExpiryCancelsWhatHasNotEnded(t *testing.T) {
	h := batchHarness(t)
	c := fsmtest.NewBatch(t, "B")
	c.ExpiresMs = h.Now + 1000
	h.Apply(fsmtest.CreateBatchCmd(c), inBatch("B", fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`)))
	h.Now += 999
	h.Apply()
	if h.State("a") != record.JobRunning {
		t.Fatal("too early")
	}
	h.Now++
	h.Apply()
	h.Called("complete:0/0/1 of 1")
	if h.Batch("B").State != record.BatchExpired || h.State("a") != record.JobCanceled {
		t.Fatalf("%s, a is %s", h.Batch("B").State, h.State("a"))
	}
	// Retrying a job changes the counters, but not the batch's state.
	h.Apply(fsmtest.Retry(fsmtest.JobID("a")))
	if v := h.Batch("B"); v.State != record.BatchExpired || v.Live != 1 {
		t.Fatalf("%+v", v)
	}
	// After its retention the batch is deleted, and its jobs continue.
	h.Now += batches.BatchRetainMS
	h.Apply()
	h.Refused(fsmtest.CloseBatchCmd("B"), refusal.CodeNotFound)
	h.Apply(fsmtest.Cancel(fsmtest.JobID("a")))
}

func TestBatch_AReplacedJobDoesNotEndTheBatchOfItsSuccessor(t *testing.T) {
	h := batchHarness(t)
	h.Apply(fsmtest.CreateBatchCmd(fsmtest.NewBatch(t, "B")))
	id := fsmtest.JobID("B")
	o := &fsmpb.JobOptions{Batch: id[:], Unique: &fsmpb.Unique{Key: "k", OnConflict: fsmpb.Unique_REPLACE}}
	h.Apply(fsmtest.With(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`), o), fsmtest.CloseBatchCmd("B"))
	r := h.Created(fsmtest.With(fsmtest.Submit("b", fsmtest.Chain(t, 1), `1`), o))
	for _, g := range r.Grants {
		if g.Kind != "t" {
			t.Fatal("the batch was decided while b joined it")
		}
	}
	h.Apply(fsmtest.Complete(r.Grants[0], `1`))
	h.Called("complete:1/0/1 of 2")
}

// A callback that is rejected, here because its task is in use with other types, is retried.
func TestBatch_ARefusedCallbackIsMadeLater(t *testing.T) {
	typed := func(name, types string) *dag.Graph {
		return fsmtest.Build(t, name, func(b *dag.Builder) { b.Output(b.Task("s", dag.Step{Task: "typed", Types: types, Input: dag.Input()})) })
	}
	h := fsmtest.NewHarness(t)
	c := &fsmpb.CreateBatch{Batch: fsmtest.NewBatch(t, "B").Batch, Namespace: "default",
		OnSuccess: &fsmpb.BatchCallback{Graph: dag.Encode(typed("cb", "one")), Data: []byte("null")}}
	h.Created(fsmtest.CreateBatchCmd(c))
	h.Created(fsmtest.Submit("other", typed("other", "two"), `1`))
	h.Apply(fsmtest.CloseBatchCmd("B"))
	if v := h.Batch("B"); v.State != record.BatchSuccess || v.CallbackError == "" || !v.SuccessJob.IsZero() {
		t.Fatalf("%+v", v)
	}
	h.Apply(fsmtest.Cancel(fsmtest.JobID("other")))
	h.Now += batches.CallbackRetryMS
	h.Apply()
	if v := h.Batch("B"); v.CallbackError != "" || v.SuccessJob.IsZero() || h.M.State.BatchCallbacks != 1 {
		t.Fatalf("%+v", v)
	}
}

func TestPurgeBatch_ManyMembersGoPieceByPiece(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.CreateBatchCmd(&fsmpb.CreateBatch{Batch: fsmtest.NewBatch(t, "B").Batch, Namespace: "default"}))
	h.Refused(fsmtest.PurgeBatchCmd("B"), refusal.CodeNotEnded)
	var cmds []*fsmpb.Command
	for i := range batches.ForgetMax + 5 {
		c := fsmtest.Submit(fmt.Sprint("j", i), fsmtest.Chain(t, 1), `1`)
		cmds = append(cmds, inBatch("B", c), fsmtest.Cancel(fsmtest.JobID(fmt.Sprint("j", i))))
	}
	h.M.Opts.CheckInvariants = false
	h.Apply(cmds...)
	h.M.Opts.CheckInvariants = true
	h.Apply(fsmtest.CloseBatchCmd("B"))
	h.Apply(fsmtest.PurgeBatchCmd("B"))
	h.Refused(fsmtest.PurgeBatchCmd("B"), refusal.CodeNotFound)
	h.Apply()
	left := 0
	h.M.Disk.Scan([]byte{record.TagBatch}, []byte{record.TagMember + 1}, func(_, _ []byte) bool { left++; return true })
	if left != 0 {
		t.Fatalf("%d keys are left", left)
	}
	if h.State("j3") != record.JobCanceled {
		t.Fatal("its jobs went with it")
	}
}

func TestCreateBatch_BadInputIsRefused(t *testing.T) {
	h := fsmtest.NewHarness(t)
	for name, change := range map[string]func(*fsmpb.CreateBatch){
		"id":        func(c *fsmpb.CreateBatch) { c.Batch = nil },
		"namespace": func(c *fsmpb.CreateBatch) { c.Namespace = "" },
		"name":      func(c *fsmpb.CreateBatch) { c.Name = "\x01" },
		"graph":     func(c *fsmpb.CreateBatch) { c.OnDeath.Graph = []byte("{") },
		"data":      func(c *fsmpb.CreateBatch) { c.OnSuccess.Data = []byte("{") },
		"expired":   func(c *fsmpb.CreateBatch) { c.ExpiresMs = h.Now },
		"retain":    func(c *fsmpb.CreateBatch) { c.RetainMs = -1 },
	} {
		c := fsmtest.NewBatch(t, "B")
		change(c)
		if a := h.Answer(fsmtest.CreateBatchCmd(c)); a.Refusal == nil || a.Refusal.Code != refusal.CodeInvalid {
			t.Errorf("%s: %+v", name, a)
		}
	}
	h.Refused(inBatch("B", fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`)), refusal.CodeNotFound)
	h.Created(fsmtest.CreateBatchCmd(fsmtest.NewBatch(t, "B")))
	c := fsmtest.NewBatch(t, "B")
	c.Name = "other"
	h.Refused(fsmtest.CreateBatchCmd(c), refusal.CodeConflict)
	other := inBatch("B", fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`))
	other.GetSubmitJob().Namespace = "elsewhere"
	h.Refused(other, refusal.CodeNotFound)
}
