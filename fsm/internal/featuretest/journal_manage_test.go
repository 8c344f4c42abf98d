package featuretest

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// functionGraph runs the task "do" as a durable function.
func functionGraph(t *testing.T) *dag.Graph {
	return fsmtest.Build(t, "function", func(b *dag.Builder) {
		b.Output(b.Task("do", dag.Step{Task: "do", Input: in, Options: dag.Options{Durable: true}}))
	})
}

// journalWrite returns the first write of an attempt, which appends to a journal of after entries.
func journalWrite(g txn.Grant, after uint64, records ...*fsmpb.JournalRecord) *fsmpb.Command {
	return &fsmpb.Command{Kind: &fsmpb.Command_WriteJournal{WriteJournal: &fsmpb.WriteJournal{
		Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Sequence: 1, After: after, Records: records,
	}}}
}

func stepEntry() *fsmpb.JournalRecord {
	return &fsmpb.JournalRecord{Kind: uint32(job.EntryStep), Name: "step", Occurrence: 1, Value: fsmtest.Inline("0")}
}

// compensationEntry registers the task "undo" as a compensation.
func compensationEntry(t *testing.T) *fsmpb.JournalRecord {
	g := fsmtest.Build(t, "undo", func(b *dag.Builder) { b.Output(b.Task("undo", dag.Step{Task: "undo", Input: in})) })
	return &fsmpb.JournalRecord{
		Kind: uint32(job.EntryCompensation), Name: "undo", Occurrence: 1,
		Graph: dag.Encode(g), Value: fsmtest.Inline("{}"),
	}
}

// cancelFirstCall returns the write that cancels the call in a journal of one entry.
func cancelFirstCall(g txn.Grant) *fsmpb.Command {
	c := journalWrite(g, 1)
	c.GetWriteJournal().Cancel = []uint64{1}
	return c
}

// callAndWait lets a function with an empty journal call a workflow, and suspends it until that ends.
func (d *driver) callAndWait(function string, g *dag.Graph, input string) {
	d.T.Helper()
	c := journalWrite(d.take(function), 0, &fsmpb.JournalRecord{
		Kind: uint32(job.EntryCall), Name: "call", Occurrence: 1, Graph: dag.Encode(g), Value: fsmtest.Inline(input),
	})
	c.GetWriteJournal().Suspend = true
	c.GetWriteJournal().Await = []uint64{1}
	d.do(c)
}

func (d *driver) journalOf(id record.JobID) *job.Journal {
	return job.ReadJournal(d.M.Stored(), record.TaskRef{Job: id})
}

// rewind returns the command that runs a function of functionGraph again from its first entry.
func (d *driver) rewind(id record.JobID) *fsmpb.Command {
	c := fsmtest.Retry(id)
	c.GetRetryJob().From = &fsmpb.JournalCut{Step: "do", Journal: d.journalOf(id).ID, Entry: 1}
	return c
}

// backOff is a failure after which the task waits for an hour.
func backOff(g txn.Grant) *fsmpb.Command {
	c := fsmtest.Failure(g, "no", false)
	c.GetFailTask().RetryAfterMs = hour
	return c
}

// holdFunction reports that a function's code does not fit the first entry of its journal.
func holdFunction(g txn.Grant) *fsmpb.Command {
	c := backOff(g)
	c.GetFailTask().Snooze = true
	c.GetFailTask().HeldAt = 1
	return c
}

func TestRewind_OfAQueuedFunctionNeedsOneThatIsStuck(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(txn.Grant) *fsmpb.Command
		want refusal.Code // zero if it is accepted
	}{
		{name: "released between steps", end: fsmtest.Release, want: refusal.CodeNotEnded},
		{name: "held", end: holdFunction},
		{
			name: "released in a step",
			end: func(g txn.Grant) *fsmpb.Command {
				c := fsmtest.Release(g)
				c.GetReleaseTask().Begun = &fsmpb.BegunStep{Name: "charge", Occurrence: 1, Number: 2}
				return c
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			d.do(fsmtest.Submit("a", functionGraph(t), "1"))
			g := d.take("do1")
			d.do(fsmtest.PauseQ("default"), journalWrite(g, 0, stepEntry()), c.end(g), fsmtest.RetryNow(jobA))
			wantAnswer(t, d.Answer(d.rewind(jobA)), c.want)
		})
	}
}

func TestRewind_ToAFailedCallResumesItsJobIfThatIsStillItsOwn(t *testing.T) {
	for _, c := range []struct {
		name        string
		meanwhile   func(d *driver) // between the failures of the call and of the function
		want        string          // "do1" is the function, and "do2" the call
		wantEntries uint64
	}{
		{name: "the job exists", meanwhile: func(*driver) {}, want: "do1 do2", wantEntries: 1},
		{name: "the job was deleted", meanwhile: func(d *driver) { d.do(fsmtest.Purge(d.jobOf["do2"])) }, want: "do1"},
		{
			name: "another job has its ID",
			meanwhile: func(d *driver) {
				id := d.jobOf["do2"]
				other := fsmtest.Submit("b", fsmtest.Chain(d.T, 1), "3")
				other.GetSubmitJob().Job = id[:]
				d.do(fsmtest.Purge(id))
				d.do(other)
			},
			want: "do1",
		},
		{
			name:      "the function has canceled the call",
			meanwhile: func(d *driver) { d.do(cancelFirstCall(d.running["do1"])) },
			want:      "do1",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			d.do(fsmtest.Submit("a", functionGraph(t), "1"))
			d.callAndWait("do1", plainGraph(t), "2")
			d.fail("do2")
			c.meanwhile(d)
			d.do(backOff(d.take("do1")))
			d.do(d.rewind(jobA))
			d.wantRunning(c.want)
			if got := d.journalOf(jobA).Count; got != c.wantEntries {
				t.Errorf("the journal has %d entries, want %d", got, c.wantEntries)
			}
		})
	}
}

func TestRewind_WaitsForTheCompensationOfARemovedCall(t *testing.T) {
	for _, c := range []struct {
		name string
		end  func(d *driver) // of the compensation
		want string
	}{
		{name: "it runs", end: func(*driver) {}, want: "undo"},
		{name: "it has succeeded", end: func(d *driver) { d.finish("undo") }, want: "do1"},
		{
			name: "it has failed, and its job was deleted",
			end: func(d *driver) {
				d.fail("undo")
				d.do(fsmtest.Purge(d.jobOf["undo"]))
				d.expire()
				d.wantExists(true, d.jobOf["do2"])
			},
		},
		{
			name: "it has failed, and the call was deleted",
			end: func(d *driver) {
				d.fail("undo")
				d.do(fsmtest.Purge(d.jobOf["do2"]))
			},
			want: "do1",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			d.do(fsmtest.Submit("a", functionGraph(t), "1"))
			d.callAndWait("do1", sagaGraph(t), "2")
			d.finish("do2", "ship2")
			d.do(backOff(d.take("do1")))
			d.do(d.rewind(jobA))
			c.end(d)
			d.wait(2000)
			d.wantRunning(c.want)
		})
	}
}

func TestRewind_OfAChildOfARolledBackSagaRetriesTheSaga(t *testing.T) {
	for _, c := range []struct {
		name  string
		add   func(*dag.Builder, string, *dag.Graph, dag.Step) dag.Expr
		input string
	}{
		{name: "one child", add: (*dag.Builder).Job, input: "1"},
		{name: "a child for each item", add: (*dag.Builder).Jobs, input: "[1]"},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			d.do(fsmtest.Submit("a", fsmtest.Build(t, "saga", func(b *dag.Builder) {
				compensatedDo(b)
				b.Output(c.add(b, "child", functionGraph(t), dag.Step{Input: in}))
			}), c.input))
			d.finish("do0")
			d.do(journalWrite(d.running["do1"], 0, stepEntry()))
			d.fail("do1")
			d.finish("undo")
			d.do(d.rewind(d.jobOf["do1"]))
			d.wantRunning("do0 do1")
			d.wantState(jobA, record.JobRunning)
		})
	}
}

func TestRewind_OfACallBeforeTheFirstCompensationRetriesItsCaller(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", functionGraph(t), "1"))
	d.callAndWait("do1", functionGraph(t), "2")
	d.do(journalWrite(d.running["do2"], 0, stepEntry()))
	d.fail("do2")
	d.do(journalWrite(d.running["do1"], 1, compensationEntry(t)))
	d.fail("do1")
	d.finish("undo")
	d.do(d.rewind(d.jobOf["do2"]))
	d.wantState(jobA, record.JobRunning)
	d.wantRunning("do1")
}

func TestRewind_OfACallThatItsCallerHasReplacedIsRejected(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", functionGraph(t), "1"))
	d.callAndWait("do1", functionGraph(t), "2")
	d.do(journalWrite(d.running["do2"], 0, stepEntry()))
	d.fail("do2")
	d.do(cancelFirstCall(d.running["do1"]))
	d.do(backOff(d.take("do1")))
	d.do(d.rewind(jobA))
	d.callAndWait("do1", functionGraph(t), "3")
	d.fail("do3")
	d.fail("do1")
	d.Refused(d.rewind(d.jobOf["do2"]), refusal.CodeConflict)
}

func TestFork_OfAHandledCallDoesNotBlockTheRetryOfItsAncestors(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", parent(t, dag.StepJob, functionGraph(t), dag.Options{}, true), "1"))
	d.callAndWait("do1", plainGraph(t), "2")
	d.fail("do2")
	d.finish("do1")
	d.fail("last0")
	call := d.jobOf["do2"]
	replaces := &fsmpb.JobOptions{ForkOf: call[:], ForkReplaces: true}
	d.do(fsmtest.With(fsmtest.Submit("fork", plainGraph(t), "3"), replaces))
	d.do(fsmtest.Retry(jobA))
	d.wantRunning("do3 last0")
}

func TestRetry_OfAChildIsAcceptedWhileTheCallAboveItIsUnfinished(t *testing.T) {
	d := newDriver(t, meta.Version)
	d.do(fsmtest.Submit("a", functionGraph(t), "1"))
	d.callAndWait("do1", parent(t, dag.StepJob, plainGraph(t), dag.Options{}, false), "2")
	child := d.jobOf["do2"]
	d.do(fsmtest.Pause(d.Job(child).PartOf, "")) // so that the call does not fail with its child
	d.fail("do2")
	d.do(fsmtest.Retry(child))
	d.wantRunning("do2")
}

// A worker that was there when a step caused the hold would only repeat that step's effect.
func TestHold_InAStepIsOfferedToNewWorkersUnlessAnOperatorInsists(t *testing.T) {
	const oldWorker, newWorker = 1, 2
	for _, c := range []struct {
		name      string
		meanwhile *fsmpb.Command // after the function was queued for the new worker
		want      uint64         // the session that gets it after a retry-now; 0 for none
	}{
		{name: "the new worker stays", meanwhile: fsmtest.Connected(newWorker, true), want: newWorker},
		{name: "it is disconnected", meanwhile: fsmtest.Connected(newWorker, false)},
		{name: "it drains", meanwhile: drainWorker(newWorker), want: oldWorker},
		{name: "it has exited", meanwhile: fsmtest.CloseWorker(newWorker, false), want: oldWorker},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			d.do(fsmtest.Submit("a", functionGraph(t), "1"))
			hold := holdFunction(d.take("do1"))
			hold.GetFailTask().Begun = &fsmpb.BegunStep{Name: "charge", Occurrence: 1, Number: 1}
			d.do(hold)
			d.do(fsmtest.PauseQ("default"), fsmtest.OpenWorker("new", 1, "do"))
			d.wait(2000)
			d.do(c.meanwhile, fsmtest.ResumeQ("default"))
			if d.running["do1"].Session == oldWorker {
				t.Fatal("the old worker got the function without an operator")
			}
			d.do(fsmtest.RetryNow(jobA))
			if got := d.running["do1"].Session; got != c.want {
				t.Errorf("the function runs on session %d, want %d", got, c.want)
			}
		})
	}
}

func TestFunction_FailsIfTheFailureOfItsStepCannotBeRecorded(t *testing.T) {
	for _, c := range []struct {
		name, step string
		want       record.JobState
	}{
		{name: "a valid step", step: "charge", want: record.JobRunning},
		{name: "a step without a name", want: record.JobFailure},
	} {
		t.Run(c.name, func(t *testing.T) {
			d := newDriver(t, meta.Version)
			d.do(fsmtest.Submit("a", functionGraph(t), "1"))
			failure := fsmtest.Failure(d.take("do1"), "no", true)
			failure.GetFailTask().Step = &fsmpb.JournalRecord{Name: c.step, Occurrence: 1}
			d.do(failure)
			d.wantState(jobA, c.want)
		})
	}
}
