package journal_test

import (
	"fmt"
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
)

// bench is a machine with one worker, whose tasks the test takes by their kind.
type bench struct {
	*fsmtest.Harness
	running map[string][]txn.Grant
}

func newBench(t *testing.T) *bench {
	b := &bench{newHarness(t), map[string][]txn.Grant{}}
	b.do(fsmtest.OpenWorker("w", 10, "f", "t", "undo"))
	return b
}

func (b *bench) do(cmds ...*fsmpb.Command) {
	b.T.Helper()
	for _, g := range b.Accepted(b.Apply(cmds...)).Grants {
		b.running[g.Kind] = append(b.running[g.Kind], g)
	}
}

func (b *bench) take(kind string) *attempt {
	b.T.Helper()
	for i := 0; i < 50 && len(b.running[kind]) == 0; i++ {
		b.Now += 100
		b.do()
	}
	if len(b.running[kind]) == 0 {
		b.T.Fatalf("no task %s runs\n%s", kind, b.M.Dump())
	}
	g := b.running[kind][0]
	b.running[kind] = b.running[kind][1:]
	return &attempt{Grant: g}
}

func records(all ...*fsmpb.JournalRecord) *fsmpb.WriteJournal {
	return &fsmpb.WriteJournal{Records: all}
}

func recordOf(kind job.EntryKind, g *dag.Graph) *fsmpb.JournalRecord {
	rec := &fsmpb.JournalRecord{Kind: uint32(kind), Name: kind.String(), Occurrence: 1, Value: fsmtest.Inline("1")}
	if g != nil {
		rec.Graph = dag.Encode(g)
	}
	return rec
}

func TestPromote_AncestorsCompensateAFunctionThatTheyKnowByName(t *testing.T) {
	byName := single(t, "f", false)
	one := func(b *dag.Builder, g *dag.Graph) dag.Expr { return b.Job("child", g, dag.Step{Input: dag.Input()}) }
	list := func(b *dag.Builder, g *dag.Graph) dag.Expr {
		return b.Jobs("children", g, dag.Step{Input: dag.Input()})
	}
	for name, c := range map[string]struct {
		step      func(*dag.Builder, *dag.Graph) dag.Expr
		child     *dag.Graph
		functions int
	}{
		"job":    {one, byName, 1},
		"jobs":   {list, byName, 2},
		"nested": {one, fsmtest.Build(t, "middle", func(b *dag.Builder) { b.Output(list(b, byName)) }), 2},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t)
			b.do(fsmtest.Submit("a", fsmtest.Build(t, "top", func(b *dag.Builder) {
				b.Output(b.Task("last", dag.Step{Task: "t", Input: c.step(b, c.child)}))
			}), "[1,2]"))
			for range c.functions {
				f := b.take("f")
				b.do(f.write(records(recordOf(job.EntryCompensation, single(t, "undo", false)))))
				b.do(fsmtest.Complete(f.Grant, "1"))
			}
			b.do(fsmtest.Failure(b.take("t").Grant, "no", true))
			for range c.functions {
				b.do(fsmtest.Complete(b.take("undo").Grant, "1"))
			}
			for range 10 { // each level reports to the next in an entry of its own
				b.Now++
				b.do()
			}
			b.do(fsmtest.Retry(fsmtest.JobID("a")))
			b.take("f") // what was compensated runs again
			b.CheckColdReplica()
		})
	}
}

func TestScope_OfSubmitterAndWorkerBothLimitAFunction(t *testing.T) {
	in := func(queue string) *dag.Graph { return fsmtest.OneStep(t, dag.Options{Queue: queue}) }
	for _, c := range []struct {
		worker  []string
		queue   string
		allowed bool
	}{{nil, "a", true}, {nil, "b", false}, {[]string{"default", "b"}, "a", false}, {[]string{"default", "b"}, "b", false}, {[]string{"b"}, "b", false}} {
		b := newBench(t)
		b.do(fsmtest.With(fsmtest.Submit("a", single(t, "f", false), "1"), &fsmpb.JobOptions{CallScope: []string{"default", "a"}}))
		b.do(b.take("f").write(records(recordOf(job.EntryCall, single(t, "f", false)))))
		callee := b.take("f") // it has inherited the scope
		w := records(recordOf(job.EntryCall, in(c.queue)))
		w.Scope = c.worker
		b.do(callee.write(w))
		if e := job.ReadEntry(b.M.Stored(), callee.Task, 1); (e.Err == nil) != c.allowed {
			t.Errorf("%+v: the call has the error %v", c, e.Err)
		}
		callee.count, callee.sequence = 1, 1
		w.Records[0] = recordOf(job.EntryCompensation, in(c.queue))
		if r := b.Answer(callee.write(w)).Refusal; (r == nil) != c.allowed {
			t.Errorf("%+v: the compensation is answered with %v", c, r)
		}
	}
}

func TestWrite_CopiesALimitedAmountOfInput(t *testing.T) {
	b := newBench(t)
	b.do(fsmtest.Submit("a", single(t, "f", true), "1"))
	f, w := b.take("f"), records()
	doc := []byte(`"` + strings.Repeat("x", job.MaxBlob/2) + `"`)
	var uploads []*fsmpb.Command
	for i := range 3 {
		rec := recordOf(job.EntryCall, single(t, "t", false))
		if i < 2 {
			var chunks []*fsmpb.Command
			chunks, rec.Value = fsmtest.Upload(fmt.Sprint("blob", i), doc)
			uploads = append(uploads, chunks...)
		}
		w.Records = append(w.Records, rec)
	}
	b.do(uploads...)
	if r := b.Answer(f.write(w)).Refusal; r == nil || !strings.Contains(r.Message, "send it in another write") {
		t.Fatalf("the write is answered with %v", r)
	}
}

func TestChangeInput_IsRefusedWhileARetryKeepsTheJournal(t *testing.T) {
	b, id := newBench(t), fsmtest.JobID("a")
	b.do(fsmtest.Submit("a", single(t, "f", true), "1"))
	f := b.take("f")
	b.do(f.write(records(recordOf(job.EntryStep, nil), recordOf(job.EntryCompensation, single(t, "undo", false)))))
	b.do(fsmtest.Failure(f.Grant, "no", true))
	b.do(fsmtest.Complete(b.take("undo").Grant, "1"))
	b.do(fsmtest.CloseWorker(f.Session, false), fsmtest.Retry(id), fsmtest.Pause(id, ""))
	if n := job.ReadJournal(b.M.Stored(), f.Task).Count; n != 1 {
		t.Fatalf("the retry has kept %d entries", n)
	}
	b.Refused(fsmtest.ChangeInput(id, "", "2"), refusal.CodeConflict)
	b.Refused(fsmtest.ChangeInput(id, "f", "2"), refusal.CodeConflict)
}

func TestKey_IsHeldUntilTheCallsOfASuccessfulFunctionAreCanceled(t *testing.T) {
	budget := txn.EntryBudget
	txn.EntryBudget = 300
	t.Cleanup(func() { txn.EntryBudget = budget })
	b := newBench(t)
	key := &fsmpb.Unique{Key: "k", OnConflict: fsmpb.Unique_WAIT, SharedScope: "locks"}
	b.do(fsmtest.Unique(fsmtest.Submit("a", single(t, "f", true), "1"), key), fsmtest.Unique(fsmtest.Submit("b", single(t, "t", false), "1"), key))
	const items = 100
	call := recordOf(job.EntryCall, fsmtest.Build(t, "each", func(b *dag.Builder) {
		b.Output(b.Jobs("items", single(t, "unserved", false), dag.Step{Input: dag.Input(), Options: dag.Options{MaxParallel: items}}))
	}))
	call.Value = fsmtest.Inline("[" + strings.Repeat("0,", items-1) + "0]")
	f := b.take("f")
	b.do(f.write(records(call)))
	for i := 0; i < 100 && b.M.State.JobsSubmitted < items+3; i++ {
		b.Now++
		b.do()
	}
	each := job.ReadEntry(b.M.Stored(), f.Task, 1).Child
	unfinished := func() (n int) {
		disk := b.M.Stored()
		links := record.KeyData(each, record.PartChild)
		disk.Scan(links, record.PrefixEnd(links), func(_, id []byte) bool {
			if !job.ReadJob(disk, record.JobID(id)).State.Ended() {
				n++
			}
			return true
		})
		return n
	}
	b.do(fsmtest.Complete(f.Grant, "1"))
	if unfinished() == 0 {
		t.Fatal("one entry has canceled all items: the test needs more")
	}
	b.take("t")
	if n := unfinished(); n > 0 {
		t.Fatalf("the next job has the key while %d items are unfinished", n)
	}
}

func TestContinue_KeepsALimitedNumberOfUnansweredRequests(t *testing.T) {
	b, id := newBench(t), fsmtest.JobID("a")
	b.do(fsmtest.Submit("a", fsmtest.Build(t, "two", func(b *dag.Builder) {
		b.Output(b.Task("last", dag.Step{Task: "t", Input: b.Task("f", dag.Step{Task: "f", Input: dag.Input(), Options: dag.Options{Durable: true}})}))
	}), "1"))
	var requests []record.KeyHash
	for range 11 {
		f, w := b.take("f"), &fsmpb.WriteJournal{Suspend: true}
		f.count = job.ReadJournal(b.M.Stored(), f.Task).Count
		var sends []*fsmpb.Command
		for n := range uint64(100) {
			send := fsmtest.Signal(id, "", fmt.Sprint(len(requests), "-", n), "1")
			send.GetSendSignal().Request = true
			sends = append(sends, send)
			w.Records = append(w.Records, &fsmpb.JournalRecord{Kind: uint32(job.EntrySignal), Name: "go", Occurrence: n + 1})
			w.Await = append(w.Await, f.count+n+1)
		}
		for _, a := range b.Accepted(b.Apply(sends...)).Answers {
			requests = append(requests, a.Request)
		}
		b.do(f.write(w))
		next := b.take("f")
		next.count = f.count + 100
		b.do(next.write(&fsmpb.WriteJournal{NextInput: fsmtest.Inline("1")}))
	}
	v := b.M.View()
	defer v.Close()
	for n, want := range map[int]string{0: "UNANSWERED", 99: "UNANSWERED", 100: "PENDING", 1099: "PENDING"} {
		if r, err := v.Request("default", requests[n]); err != nil || r.State.String() != want {
			t.Errorf("request %d is %+v, %v; want %s", n, r, err, want)
		}
	}
}

func TestDefaults_OfVersion6AreIgnoredBelowIt(t *testing.T) {
	for defaults, acceptedBefore := range map[string]bool{
		`{"durable":"yes"}`: true, `{ "priority":2 , "Lock_By" : [1], "lock_scope":{"a":1} }`: true, `{"durable":"yes","priority":"high"}`: false,
	} {
		for _, version := range []uint32{5, 6} {
			h, open := fsmtest.NewHarness(t), fsmtest.OpenWorker("w", 1, "f")
			h.Apply(kernel.FinishUpgrade(version))
			open.GetOpenSession().Announce = &fsmpb.Announce{Defaults: []*fsmpb.TaskDefaults{{Task: "f", Options: []byte(defaults)}}}
			if r := h.Answer(open).Refusal; (r == nil) != (version == 5 && acceptedBefore) {
				t.Errorf("%s at version %d: %v", defaults, version, r)
			}
		}
	}
}

func TestHold_ANewWorkerIsOfferedEveryPage(t *testing.T) {
	const jobs = 230
	for version, want := range map[uint32]int{meta.Version6: 0, meta.Version: jobs} {
		h := fsmtest.NewHarness(t)
		cmds := []*fsmpb.Command{kernel.FinishUpgrade(version), fsmtest.OpenWorker("old", 1000, "f")}
		for i := range jobs {
			cmds = append(cmds, fsmtest.Submit(fmt.Sprint("j", i), single(t, "f", true), "1"))
		}
		for range 10 { // until the backoff is long
			h.Now += 60_000
			grants := h.Apply(cmds...).Grants
			var holds []*fsmpb.Command
			for _, g := range grants {
				c := fsmtest.Failure(g, "no", false)
				c.GetFailTask().Snooze, c.GetFailTask().RetryAfterMs, c.GetFailTask().HeldAt = true, 5000, 1
				holds = append(holds, c)
			}
			h.Apply(holds...)
			cmds = nil
		}
		h.CheckColdReplica()
		session, offered := h.Apply(fsmtest.OpenWorker("new", jobs, "f")).Answers[0].Session, 0
		for range 8 {
			h.Now += 500
			for _, g := range h.Apply().Grants {
				if g.Session == session && g.Attempt == 1 {
					offered++
				}
			}
		}
		if offered != want || h.Count(record.TagOffer) != want {
			t.Errorf("version %d: %d jobs were offered, and %d are listed", version, offered, h.Count(record.TagOffer))
		}
	}
}

func TestResume_StaysOnItsWorkerWhileNewFunctionsTakeTurns(t *testing.T) {
	b := newBench(t)
	b.do(fsmtest.OpenWorker("second", 10, "f"), fsmtest.OpenWorker("third", 10, "f"))
	for i, name := range []string{"a", "b", "c"} {
		b.do(fsmtest.Submit(name, single(t, "f", true), "1"))
		started := b.take("f")
		call := records(recordOf(job.EntryCall, single(t, "t", false)))
		call.Suspend = true
		call.Await = []uint64{1}
		b.do(started.write(call))
		b.do(fsmtest.Complete(b.take("t").Grant, "1"))
		resumed := b.take("f")
		if want := uint64(i + 1); started.Session != want || resumed.Session != want {
			t.Errorf("function %s starts on %d and resumes on %d, want %d", name, started.Session, resumed.Session, want)
		}
		b.do(fsmtest.Complete(resumed.Grant, "1"))
	}
}
