package kernel_test

import (
	"math"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
)

// A job that reuses a purged job's ID must not see cached data of the old job, such as its list.
func TestSubmitJob_IdOfAPurgedJobIsANewJob(t *testing.T) {
	for _, reopen := range []bool{false, true} {
		h := fsmtest.NewHarness(t)
		g := fsmtest.MapFold(t, 2, dag.Options{MaxParallel: 1})
		h.Apply(fsmtest.OpenWorker("w", 2, "t", "sum"))
		h.Apply(fsmtest.Submit("a", g, `[1,2,3]`))
		h.Apply(fsmtest.Cancel(fsmtest.JobID("a")), fsmtest.CloseWorker(1, false), fsmtest.Purge(fsmtest.JobID("a")))
		if reopen {
			h.Reopen()
		}
		h.Apply(fsmtest.Submit("a", g, `["x","yy","zzz"]`))
		r := h.Apply(fsmtest.OpenWorker("w2", 2, "t", "sum"))
		if got := h.Input(r.Grants[0]); got != `"x"` {
			t.Errorf("the item is %s", got)
		}
		h.Replay(100)
	}
}

func TestRetain_ForEverIsNotAtOnce(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.OpenWorker("w", 2, "t"))
	c := fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`)
	c.GetSubmitJob().RetainMs = math.MaxInt64
	r := h.Apply(fsmtest.Complete(h.Apply(c).Grants[0], `2`))
	if r.NextDueMS <= h.Now {
		t.Errorf("the job is removed at %d, now is %d", r.NextDueMS, h.Now)
	}
	h.Now += 1000
	h.Apply()
	if h.M.State.JobsPurged != 0 {
		t.Error("the job was removed")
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

func TestRetryJob_TypesThatHaveChangedAreRefused(t *testing.T) {
	h := fsmtest.NewHarness(t)
	typed := func(types string) *dag.Graph {
		return fsmtest.Build(t, "typed", func(b *dag.Builder) {
			b.Output(b.Task("s", dag.Step{Task: "t", Types: types, Input: dag.Input()}))
		})
	}
	h.Apply(fsmtest.Submit("a", typed("old"), `1`), fsmtest.Cancel(fsmtest.JobID("a")))
	h.Apply(fsmtest.Submit("b", typed("new"), `1`))
	if a := h.Apply(fsmtest.Retry(fsmtest.JobID("a"))).Answers[0]; a.Refusal == nil || a.Refusal.Code != kernel.CodeTypeMismatch {
		t.Errorf("%+v", a)
	}
	h.Apply(fsmtest.Cancel(fsmtest.JobID("b")))
	if a := h.Apply(fsmtest.Retry(fsmtest.JobID("a"))).Answers[0]; a.Refusal != nil {
		t.Errorf("%+v", a)
	}
	h.Replay(3)
}

func TestSubmitJob_AnotherBlobUnderTheSameIdIsAConflict(t *testing.T) {
	h := fsmtest.NewHarness(t)
	doc := append([]byte("["), largeNumber()...)
	up, v := fsmtest.Upload("one", append(doc, ']'))
	c := fsmtest.Submit("a", fsmtest.Chain(t, 1), "")
	c.GetSubmitJob().Input = v
	h.Apply(append(up, c)...)
	if a := h.Apply(c).Answers[0]; !a.Existing {
		t.Errorf("the same again: %+v", a)
	}
	_, other := fsmtest.Upload("two", []byte(`[1]`)) // not uploaded
	d := fsmtest.Submit("a", fsmtest.Chain(t, 1), "")
	d.GetSubmitJob().Input = other
	if a := h.Apply(d).Answers[0]; a.Refusal == nil || a.Refusal.Code != kernel.CodeConflict {
		t.Errorf("another blob: %+v", a)
	}
}

func TestNames_AreBounded(t *testing.T) {
	defer func(n int) { kernel.NamesMax = n }(kernel.NamesMax)
	kernel.NamesMax = 3
	h := &fsmtest.Harness{T: t, Fs: vfs.NewMem(), Now: 1_000_000, Hash: make(map[uint64]string)}
	h.M = h.Open(h.Fs, "state")
	defer h.M.Close()
	if a := h.Apply(fsmtest.OpenWorker("w", 1, "t", "u", "v", "w")).Answers[0]; a.Refusal == nil || a.Refusal.Code != kernel.CodeTooLarge {
		t.Errorf("%+v", a)
	}
	if a := h.Apply(fsmtest.OpenWorker("w", 1, "t")).Answers[0]; a.Refusal != nil {
		t.Errorf("%+v", a)
	}
	if a := h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 1), `1`)).Answers[0]; a.Refusal != nil {
		t.Errorf("%+v", a)
	}
}
