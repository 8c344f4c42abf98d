package journal_test

import (
	"cmp"
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

var histories = flag.Uint64("histories", 0, "how many random histories to run; 0: a few")

func newHarness(t *testing.T) *fsmtest.Harness {
	h := fsmtest.NewHarness(t)
	h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_FinishUpgrade{FinishUpgrade: &fsmpb.FinishUpgrade{Version: meta.Version}}})
	return h
}

func single(t *testing.T, task string, durable bool) *dag.Graph {
	return fsmtest.Build(t, task, func(b *dag.Builder) {
		b.Output(b.Task(task, dag.Step{Task: task, Input: dag.Input(), Options: dag.Options{Durable: durable, Retry: dag.Retry{MaxAttempts: 2, FirstMS: 5}}}))
	})
}

// graphs returns the ways in which a function can be part of a job. The first is a plain task.
func graphs(t *testing.T) []*dag.Graph {
	function := dag.Step{Task: "f", Input: dag.Input(), Options: dag.Options{Durable: true}}
	return []*dag.Graph{
		single(t, "t", false), single(t, "f", true), single(t, "f", false),
		fsmtest.Build(t, "saga", func(b *dag.Builder) {
			first := b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Undo: &dag.Undo{Task: "t"}})
			second := b.Task("f", dag.Step{Task: "f", Input: first, Options: function.Options})
			b.Output(b.Task("z", dag.Step{Task: "t", Input: second}))
		}),
		fsmtest.Build(t, "race", func(b *dag.Builder) {
			b.Output(b.Some("first", []dag.Expr{b.Task("f", function), b.Task("g", function)}, dag.Options{}))
		}),
	}
}

// attempt is a lease as its worker knows it.
type attempt struct {
	txn.Grant
	count, sequence uint64
	appends         uint64
	cases           []uint64 // its calls and timers
}

func (a *attempt) write(c *fsmpb.WriteJournal) *fsmpb.Command {
	c.Session, c.Fence, c.Task, c.Sequence, c.After = a.Session, a.Fence.Proto(), a.Task.Proto(), a.sequence+1, a.count
	return &fsmpb.Command{Kind: &fsmpb.Command_WriteJournal{WriteJournal: c}}
}

// history drives functions with arbitrary writes, between the commands of operators.
type history struct {
	*fsmtest.Harness
	r        *rand.Rand
	graphs   []*dag.Graph
	attempts []*attempt
	jobs     []record.JobID
	accepted int // writes
}

func (h *history) apply(cmds ...*fsmpb.Command) *txn.Result {
	res := h.Apply(cmds...)
	for _, a := range res.Answers {
		if a.Refusal != nil && a.Refusal.Code == refusal.CodeInternal {
			h.T.Fatalf("%v: %v", cmds, a.Refusal)
		}
	}
	for _, g := range res.Grants {
		a := &attempt{Grant: g}
		if g.Journal != nil {
			a.count = g.Journal.Count
		}
		h.attempts = append(h.attempts, a)
	}
	for _, id := range res.Touched {
		if !slices.Contains(h.jobs, id) {
			h.jobs = append(h.jobs, id)
		}
	}
	return res
}

// callIntoSecondQueue moves the task that most calls run into another started-first queue.
func (h *history) callIntoSecondQueue(t *testing.T) {
	h.graphs[0] = fsmtest.Build(t, "t", func(b *dag.Builder) {
		b.Output(b.Task("t", dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{Queue: "second"}}))
	})
	worker := fsmtest.OpenWorker("second", 100, "t")
	worker.GetOpenSession().Queues[0].Queue = "second"
	h.apply(worker, fsmtest.SetQ(&fsmpb.SetQueue{Queue: "second", StartedFirst: new(true)}))
}

func (h *history) value() *fsmpb.Value {
	if h.r.IntN(40) > 0 {
		return fsmtest.Inline(`"v"`)
	}
	chunks, v := fsmtest.Upload(fmt.Sprint("blob", h.Index), []byte(`"`+strings.Repeat("x", job.MaxInline)+`"`))
	h.apply(chunks...)
	return v
}

func (h *history) record(a *attempt, number uint64) *fsmpb.JournalRecord {
	kind := []uint32{1, 2, 2, 3, 4, 5, 6, 8, 9, 10}[h.r.IntN(10)]
	if old := h.hiddenEntry(a, number); old != nil && h.r.IntN(8) > 0 { // mostly, the code follows its journal
		kind = uint32(old.Kind)
	}
	rec := &fsmpb.JournalRecord{Kind: kind, TookMs: 3, Name: "go", Occurrence: number, DelayMs: h.r.Int64N(3) * 20}
	if number > 1 && h.r.IntN(2) == 0 {
		rec.Handles = []uint64{1 + h.r.Uint64N(number-1)}
	}
	switch job.EntryKind(rec.Kind) {
	case job.EntryStep:
		rec.Name = "request go" // so that a rewind keeps a receipt
		if rec.Value = h.value(); h.r.IntN(3) == 0 {
			rec.Error = &fsmpb.Error{Message: "no"}
		}
	case job.EntryCall:
		rec.Value, rec.Graph = h.value(), dag.Encode(h.graphs[max(0, h.r.IntN(2*len(h.graphs))-len(h.graphs))])
		a.cases = append(a.cases, number)
	case job.EntryTimer:
		a.cases = append(a.cases, number)
	case job.EntryQuestion:
		rec.Question = questionID[:]
		rec.DelayMs = 20 + 100*rec.DelayMs
		a.cases = append(a.cases, number)
	case job.EntryFirst:
		rec.Cases = []*fsmpb.JournalCase{{Signal: "go"}}
		for _, n := range a.cases {
			rec.Cases = append(rec.Cases, &fsmpb.JournalCase{Entry: n})
		}
	case job.EntryCompensation:
		rec.Value, rec.Graph, rec.Undoes = h.value(), dag.Encode(h.graphs[0]), h.r.Uint64N(number)
	}
	return rec
}

// appendValues adds to the streams of an attempt's job and of its top-level job.
func (h *history) appendValues(a *attempt) {
	a.appends++
	c := fsmtest.Append(a.Grant, a.appends, "[1]", "[2]")
	c.GetAppendStream().Batches[0].TopLevel = false
	h.apply(c)
}

// work lets one attempt do something.
func (h *history) work() {
	i := h.r.IntN(len(h.attempts))
	a := h.attempts[i]
	ends := true
	h.appendValues(a)
	switch n := h.r.IntN(12); {
	case n == 0:
		h.apply(fsmtest.Failure(a.Grant, "no", true))
	case n == 1 || a.Kind == "t":
		done := fsmtest.Complete(a.Grant, "1")
		done.GetCompleteTask().Result = h.value()
		h.apply(done)
	case n == 2:
		failure := fsmtest.Failure(a.Grant, "no", h.r.IntN(2) == 0)
		failure.GetFailTask().Step = &fsmpb.JournalRecord{Name: "s", Occurrence: 1, Retry: [][]byte{nil, []byte(`{"retry":{"first_ms":5,"deadline_ms":20}}`)}[h.r.IntN(2)]}
		h.apply(failure)
	case n == 4:
		hold := fsmtest.Failure(a.Grant, "no", false)
		hold.GetFailTask().Snooze, hold.GetFailTask().HeldAt = true, 1
		if h.r.IntN(3) == 0 {
			hold.GetFailTask().HeldAt = 0
			details := fmt.Sprintf(`{"inbox":"%s"}`, h.jobs[h.r.IntN(len(h.jobs))])
			hold.GetFailTask().Error = &fsmpb.Error{Type: "fanfold.MessageWaits", Details: details}
		}
		h.apply(hold)
		if all := h.fromEntry(a.Task.Job); len(all) > 0 && h.r.IntN(2) == 0 {
			h.apply(all[0])
		}
	case n == 3 && h.r.IntN(2) == 0:
		h.apply(a.write(&fsmpb.WriteJournal{NextInput: h.value()}), fsmtest.Release(a.Grant))
	default:
		ends = h.write(a)
	}
	if ends {
		h.attempts = slices.DeleteFunc(h.attempts, func(other *attempt) bool { return other == a })
	}
}

func (h *history) write(a *attempt) (ends bool) {
	c := &fsmpb.WriteJournal{Suspend: h.r.IntN(2) == 0}
	last := a.count
	for range 1 + h.r.IntN(3) {
		last++
		c.Records = append(c.Records, h.record(a, last))
	}
	c.Await = []uint64{last, 1 + h.r.Uint64N(last)}[:1+h.r.IntN(2)]
	if h.r.IntN(4) == 0 {
		c.Cancel = []uint64{1 + h.r.Uint64N(last)}
	}
	for n := uint64(1); n <= min(a.count, job.MaxWriteRecords); n++ { // only successful calls count
		if h.r.IntN(2) == 0 {
			c.Compensate = append(c.Compensate, n)
		}
	}
	if c.Strict = h.r.IntN(2) == 0; h.r.IntN(8) == 0 {
		c.Await, c.CallsBelow = []uint64{0}, 1+h.r.Uint64N(2)
	}
	c.MoreCases = []*fsmpb.JournalCase{{Signal: "more"}}
	cmd := a.write(c)
	answers := h.apply(cmd, cmd).Answers
	if r := answers[0].Refusal; r != nil {
		if r.Code != refusal.CodeStale && r.Code != refusal.CodeCanceled && r.Code != refusal.CodeOverloaded {
			h.T.Fatalf("%v: %v", cmd, r)
		}
		h.apply(fsmtest.Release(a.Grant))
		return true
	}
	if repeat := answers[1]; repeat.Refusal == nil && !repeat.Duplicate {
		h.T.Fatalf("%v was applied twice", cmd)
	}
	a.count, a.sequence, h.accepted = last, a.sequence+1, h.accepted+1
	for _, n := range a.cases {
		if secret := fmt.Sprint(h.Index); h.r.IntN(3) == 0 { // rejected unless entry n is an open question
			h.apply(linkTo(a.Task, n, secret), fsmtest.UseLink(a.Task.Job, secret, 1))
		}
	}
	return c.Suspend
}

func (h *history) operate() {
	id := h.jobs[h.r.IntN(len(h.jobs))]
	if h.r.IntN(4) == 0 {
		h.repair(id)
		return
	}
	all := []*fsmpb.Command{
		fsmtest.Cancel(id), fsmtest.Retry(id), fsmtest.Retry(id), fsmtest.Retry(id), fsmtest.Pause(id, ""), fsmtest.Resume(id), fsmtest.Resume(id),
		fsmtest.Purge(id), fsmtest.Signal(id, "", "", "1"), fsmtest.Signal(id, "", "", "2"),
	}
	other := fsmtest.Signal(id, "", "", "1")
	other.GetSendSignal().Name = "other"
	all = append(all, other, other, fsmtest.OpenWorker(fmt.Sprint("w", h.Index), 100, "f", "t"))
	all = append(all, quota(h.r.Uint64N(3)))
	all = append(all, h.fromEntry(id)...)
	h.apply(all[h.r.IntN(len(all))])
}

// fromEntry returns a retry and a fork from a random entry, as far as they are possible.
func (h *history) fromEntry(id record.JobID) (all []*fsmpb.Command) {
	v, from := h.M.View(), fmt.Sprint("f:", 1+h.r.IntN(5))
	defer v.Close()
	if cut, err := v.JournalCut(id, from); err == nil {
		retry := fsmtest.Retry(id)
		retry.GetRetryJob().From = cut
		all = append(all, retry, retry)
	}
	if f, err := v.Fork(id, from, nil, nil); err == nil && len(f.Input) < job.MaxInline {
		fork := fsmtest.Submit(fmt.Sprint("fork", h.Index), h.graphs[0], string(f.Input))
		fork.GetSubmitJob().Graph = f.Graph
		fork.GetSubmitJob().Options, _ = proto.Marshal(f.Options)
		all = append(all, fork)
	}
	return all
}

// settleRemovedCalls returns what the manual prescribes if a rewound function waits for a stuck
// compensation: a retry of the compensation job, or, if that has not helped, deleting the call's job.
func (h *history) settleRemovedCalls(id record.JobID, retried map[record.JobID]bool) (cmds []*fsmpb.Command) {
	v := h.M.View()
	defer v.Close()
	explanation, err := v.Explain(id, "", nil)
	if err != nil {
		h.T.Fatal(err)
	}
	for _, reason := range explanation.Reasons {
		if !strings.Contains(reason.Text, "whose call a rewind has removed") {
			continue
		}
		switch u := job.ReadCompensation(v.Disk, reason.Job); {
		case u == nil || u.State != job.CompensationStuck:
		case retried[u.By]:
			cmds = append(cmds, fsmtest.Purge(reason.Job))
		default:
			retried[u.By] = true
			cmds = append(cmds, fsmtest.Retry(u.By))
		}
	}
	return cmds
}

// finish gives every job what it may wait for, and checks that all of them end.
func (h *history) finish() {
	retried := map[record.JobID]bool{}
	for range 100 {
		var cmds []*fsmpb.Command
		for _, a := range h.attempts {
			cmds = append(cmds, fsmtest.Complete(a.Grant, "1"))
		}
		h.attempts = nil
		v := h.M.View()
		for _, id := range h.jobs {
			if _, state, err := v.JobHead(id); err == nil && !state.Ended() {
				cmds = append(cmds, fsmtest.Resume(id), fsmtest.Signal(id, "", "", "3"))
				cmds = append(cmds, h.settleRemovedCalls(id, retried)...)
				cmds = append(cmds, cancelIfHeldAtGap(v, id)...)
			}
		}
		v.Close()
		if len(cmds) == 0 {
			return
		}
		h.Now += 60_000
		h.apply(cmds...)
	}
	h.T.Fatalf("jobs do not end:\n%s", h.M.Dump())
}

// giveUpStuck deletes the stuck sagas and their compensation jobs, which retention leaves to the
// operator.
func (h *history) giveUpStuck() (cmds []*fsmpb.Command) {
	v := h.M.View()
	defer v.Close()
	for _, id := range h.jobs {
		j, err := v.Job(id)
		if err != nil {
			continue
		}
		stuckSaga := j.Undo != nil && j.Undo.State == job.CompensationStuck
		failedCompensation := !j.UndoOf.IsZero() && j.State != record.JobSuccess
		listed, _ := v.NotCompensated(id)
		leftEffect := j.State != record.JobSuccess && len(listed) > 0
		if stuckSaga || failedCompensation || leftEffect {
			cmds = append(cmds, fsmtest.Purge(id))
		}
	}
	return cmds
}

// The harness checks all invariants after every entry.
func TestRandomHistories(t *testing.T) {
	n := uint64(6)
	if testrun.Nightly() {
		n = 60
	}
	n = cmp.Or(*histories, n)
	idle := uint64(0) // by chance, all functions of a history may end before they write
	for seed := range n {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			h := &history{Harness: newHarness(t), r: rand.New(rand.NewPCG(seed, 0)), graphs: graphs(t)}
			order := fsmtest.SetQ(&fsmpb.SetQueue{Queue: "default", StartedFirst: new(seed%3 == 1)})
			h.apply(fsmtest.OpenWorker("w", 100, "f", "t"), order)
			if seed%6 >= 3 {
				h.callIntoSecondQueue(t)
			}
			for i := range 200 {
				h.Now += h.r.Int64N(10) + h.r.Int64N(10)/9*1000
				switch n := h.r.IntN(10); {
				case i%70 == 0:
					h.apply(quota(0), fsmtest.Submit(fmt.Sprint("j", i), h.graphs[1+h.r.IntN(len(h.graphs)-1)], "1"), quota(seed%2))
				case n < 6 && len(h.attempts) > 0:
					h.work()
				default:
					h.operate()
				}
			}
			h.finish()
			for range 8 { // retention frees one level of a family at a time
				h.Now += 8 * 24 * 3_600_000
				h.apply(h.giveUpStuck()...)
			}
			if left := h.Count(record.TagJob) + h.Count(record.TagData) + h.Count(record.TagChunk) + h.Count(record.TagBuffered) + h.Count(record.TagOffer); left > 0 {
				t.Errorf("%d keys outlive their retention:\n%s", left, h.M.Dump())
			}
			if h.accepted == 0 {
				idle++
			}
			h.CheckColdReplica()
		})
	}
	if idle > n/20 {
		t.Errorf("no write was accepted in %d of %d histories", idle, n)
	}
}

func TestWrite_RejectsBadInputAndChangesNothing(t *testing.T) {
	h := newHarness(t)
	a := &attempt{Grant: h.Apply(fsmtest.OpenWorker("w", 1, "f"), fsmtest.Submit("j", single(t, "f", true), "1")).Grants[0]}
	good := &fsmpb.JournalRecord{Kind: uint32(job.EntryStep), Name: "s", Occurrence: 1, Value: fsmtest.Inline("1")}
	named := func(kind job.EntryKind, rec *fsmpb.JournalRecord) *fsmpb.WriteJournal {
		rec.Kind, rec.Name, rec.Occurrence = uint32(kind), "x", 1
		return &fsmpb.WriteJournal{Records: []*fsmpb.JournalRecord{good, rec}}
	}
	for _, c := range []*fsmpb.WriteJournal{
		named(job.EntryInput, &fsmpb.JournalRecord{}),
		named(job.EntryStep, &fsmpb.JournalRecord{}),
		named(job.EntryTimer, &fsmpb.JournalRecord{DelayMs: -1}),
		named(job.EntryTimer, &fsmpb.JournalRecord{Handles: []uint64{2}}),
		named(job.EntryFirst, &fsmpb.JournalRecord{}),
		named(job.EntryFirst, &fsmpb.JournalRecord{Cases: []*fsmpb.JournalCase{{Entry: 1}}}),
		named(job.EntryFirst, &fsmpb.JournalRecord{Cases: []*fsmpb.JournalCase{{Entry: 2}}}),
		named(job.EntryCompensation, &fsmpb.JournalRecord{Value: good.Value, Graph: []byte("{}")}),
		{Suspend: true, Await: []uint64{1}},
		{Cancel: []uint64{0}},
		{NextInput: good.Value, Suspend: true},
		{Records: slices.Repeat([]*fsmpb.JournalRecord{good}, job.MaxWriteRecords+1)},
	} {
		h.Refused(a.write(c), refusal.CodeInvalid)
	}
	if n := h.Count(record.TagData); n != 0 {
		t.Errorf("%d keys were written", n)
	}
	h.Accepted(h.Apply(a.write(records(good))))
	a.sequence++
	h.Refused(a.write(&fsmpb.WriteJournal{}), refusal.CodeConflict)
}

func TestWrite_ConfinesCallsToTheQueuesOfTheWorkersToken(t *testing.T) {
	h := newHarness(t)
	a := &attempt{Grant: h.Apply(fsmtest.OpenWorker("w", 1, "f"), fsmtest.Submit("j", single(t, "f", true), "1")).Grants[0]}
	call := &fsmpb.JournalRecord{Kind: uint32(job.EntryCall), Name: "t", Occurrence: 1, Value: fsmtest.Inline("1"), Graph: dag.Encode(single(t, "t", false))}
	res := h.Accepted(h.Apply(a.write(&fsmpb.WriteJournal{Records: []*fsmpb.JournalRecord{call}, Suspend: true, Await: []uint64{1}, Scope: []string{"mine"}})))
	if got := res.Grants[0].Journal.Entries[0].Err.GetMessage(); !strings.Contains(got, "outside the scope") || h.Count(record.TagJob) != 1 {
		t.Errorf("the call's error is %q, and there are %d jobs", got, h.Count(record.TagJob))
	}
}

func TestFunctions_NeedVersion6(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(&fsmpb.Command{Kind: &fsmpb.Command_FinishUpgrade{FinishUpgrade: &fsmpb.FinishUpgrade{Version: meta.Version5}}})
	h.Refused(fsmtest.Submit("j", single(t, "f", true), "1"), refusal.CodeInvalid)
	open := fsmtest.OpenWorker("w", 1, "f")
	open.GetOpenSession().Announce = &fsmpb.Announce{Defaults: []*fsmpb.TaskDefaults{{Task: "f", Options: []byte(`{"durable":true}`)}}}
	a := &attempt{Grant: h.Apply(open, fsmtest.Submit("j", single(t, "f", false), "1")).Grants[0]}
	h.Refused(a.write(&fsmpb.WriteJournal{Suspend: true}), refusal.CodeInvalid)
	if h.Job(a.Task.Job).Steps[0].Function {
		t.Error("an announced default has made the task a function, which a node of version 5 would not do")
	}
}
