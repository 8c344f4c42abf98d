package journal_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

func quota(jobs uint64) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_SetNamespace{SetNamespace: &fsmpb.SetNamespace{Name: "default", Jobs: &jobs}}}
}

func TestWrite_ToAShorterJournalCostsNoAttempt(t *testing.T) {
	b := newBench(t)
	b.do(fsmtest.Submit("j", single(t, "f", true), "1"))
	f := b.take("f")
	f.count = 3
	res := b.Apply(f.write(records(recordOf(job.EntryStep, nil))))
	if r := res.Answers[0].Refusal; r == nil || r.Code != refusal.CodeStale || len(res.Grants) != 1 || res.Grants[0].Attempt != f.Attempt {
		t.Errorf("the answer is %v, with the grants %+v", r, res.Grants)
	}
}

func TestRetry_CutsALongJournalOverSeveralEntriesAndKeepsTheOrder(t *testing.T) {
	const signals = 12
	b, id := newBench(t), fsmtest.JobID("j")
	receive := func(f *attempt, n int) *attempt {
		t.Helper()
		rec := &fsmpb.JournalRecord{Kind: uint32(job.EntrySignal), Name: "go", Occurrence: uint64(n + 1)}
		f.count = uint64(n)
		b.do(f.write(&fsmpb.WriteJournal{Records: []*fsmpb.JournalRecord{rec}, Suspend: true, Await: []uint64{f.count + 1}}))
		if got := job.ReadEntry(b.M.Stored(), f.Task, f.count+1).Value.Inline; !strings.HasPrefix(string(got), fmt.Sprintf(`{"value":%d,`, n)) {
			t.Fatalf("signal %d is %s", n, got)
		}
		return b.take("f")
	}
	b.do(fsmtest.Submit("j", single(t, "f", true), "1"))
	f := b.take("f")
	for n := range signals {
		b.do(fsmtest.Signal(id, "", "", fmt.Sprint(n)))
		f = receive(f, n)
	}
	b.do(fsmtest.Failure(f.Grant, "no", true))

	defer func(was int) { txn.EntryBudget = was }(txn.EntryBudget)
	txn.EntryBudget = 40
	v, retry := b.M.View(), fsmtest.Retry(id)
	retry.GetRetryJob().From, _ = v.JournalCut(id, "f:1")
	v.Close()
	b.do(retry)
	if n := b.Count(record.TagBuffered); n > signals/2 {
		t.Fatalf("one entry has moved %d signals", n)
	}
	f = b.take("f")
	b.Refused(f.write(records(recordOf(job.EntryStep, nil))), refusal.CodeOverloaded)
	for range signals {
		b.Now++
		b.do()
	}
	for n := range signals {
		f = receive(f, n)
	}
}

func TestCall_GetsAnotherIDIfItsOwnIsTaken(t *testing.T) {
	b := newBench(t)
	b.do(fsmtest.Submit("j", single(t, "f", true), "1"))
	call := recordOf(job.EntryCall, single(t, "t", false))
	b.do(b.take("f").write(records(call, call)))
	if first, second := b.take("t"), b.take("t"); first.Task.Job == second.Task.Job {
		t.Error("two calls share a job")
	}
}
