package kernel_test

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/quarantine"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// bug is a hook that runs at the end of each operation. It can panic, or damage records through the
// machine.
type bug func(m *kernel.Machine, operation string, job record.JobID)

// panicsIn returns a bug that panics in one kind of operation: for the named jobs, or for any if
// none is named.
func panicsIn(operation string, jobs ...string) bug {
	return func(_ *kernel.Machine, op string, job record.JobID) {
		if op == operation && (len(jobs) == 0 || slices.ContainsFunc(jobs,
			func(name string) bool { return fsmtest.JobID(name) == job })) {
			panic("planted")
		}
	}
}

// buggy is a harness whose machines have planted bugs and quarantine the affected jobs.
type buggy struct {
	*fsmtest.Harness
	bugs      []bug
	incidents []string
}

func newBuggy(t *testing.T, bugs ...bug) *buggy {
	b := &buggy{Harness: fsmtest.NewHarness(t), bugs: bugs}
	b.plant(b.M, &b.incidents)
	b.Apply(kernel.FinishUpgrade(meta.Version))
	return b
}

func (b *buggy) plant(m *fsm.Machine, incidents *[]string) {
	m.Opts.Logger = slog.New(slog.DiscardHandler)
	m.Opts.OnIncident = func(i txn.Incident) {
		*incidents = append(*incidents, strings.TrimSpace(fmt.Sprintf("%s: %s %s", i.Operation, i.Action, i.Subject)))
	}
	m.Opts.AfterOperation = func(operation string, job record.JobID, _ string) {
		for _, bug := range b.bugs {
			bug(m.Machine, operation, job)
		}
	}
}

// finish checks the incidents. It also checks that replicas with different batch sizes and restarts
// reach the same state and report the same incidents.
func (b *buggy) finish(want ...string) {
	b.T.Helper()
	if diff := cmp.Diff(want, b.incidents); diff != "" {
		b.T.Fatalf("incidents (-want +got):\n%s", diff)
	}
	hash, err := b.M.Hash()
	if err != nil {
		b.T.Fatal(err)
	}
	for _, replica := range []struct{ batch, restartEvery int }{{1, 0}, {3, 0}, {len(b.Log), 0}, {1, 1}, {2, 2}} {
		var incidents []string
		fs := vfs.NewMem()
		open := func() *fsm.Machine {
			m := b.Open(fs, "replica")
			m.Opts.CheckInvariants = false // so that it buffers its writes
			b.plant(m, &incidents)
			return m
		}
		m, calls := open(), 0
		for entries := range slices.Chunk(b.Log, replica.batch) {
			if _, err := m.Apply(entries); err != nil {
				b.T.Fatal(err)
			}
			calls++
			if replica.restartEvery > 0 && calls%replica.restartEvery == 0 {
				if err := m.Close(); err != nil {
					b.T.Fatal(err)
				}
				m = open()
			}
		}
		if got, err := m.Hash(); err != nil || got != hash || !slices.Equal(incidents, want) {
			b.T.Errorf("replica %+v differs (%v), incidents %q\n--- replica\n%s--- original\n%s",
				replica, err, incidents, m.Dump(), b.M.Dump())
		}
		if err := m.Close(); err != nil {
			b.T.Error(err)
		}
	}
}

func (b *buggy) wantState(job string, want record.JobState) {
	b.T.Helper()
	if got := b.Job(fsmtest.JobID(job)).State; got != want {
		b.T.Errorf("job %s is %s, want %s\n%s", job, got, want, b.M.Dump())
	}
}

func (b *buggy) wantQuarantined(job string) {
	b.T.Helper()
	b.wantState(job, record.JobFailure)
	if e := b.Job(fsmtest.JobID(job)).Error; e == nil || e.Err.GetType() != quarantine.ErrorInternal ||
		!strings.HasPrefix(e.Err.GetMessage(), "internal error: the job was quarantined") {
		b.T.Errorf("job %s has the error %v", job, e)
	}
}

// incidentFor formats an incident about a job as buggy records it.
func incidentFor(operation, action, job string) string {
	return fmt.Sprintf("%s: %s job %s", operation, action, fsmtest.JobID(job))
}

func grantFor(t *testing.T, r *txn.Result, job string) txn.Grant {
	t.Helper()
	i := slices.IndexFunc(r.Grants, func(g txn.Grant) bool { return g.Task.Job == fsmtest.JobID(job) })
	if i < 0 {
		t.Fatalf("job %s has no grant among %v", job, r.Grants)
	}
	return r.Grants[i]
}

func wantRefusal(t *testing.T, a txn.Answer, want refusal.Code) {
	t.Helper()
	if a.Refusal == nil || a.Refusal.Code != want {
		t.Errorf("the answer is %+v (%v), want %s", a, a.Refusal, want)
	}
}

// submitChains submits a chain of n steps for each name.
func submitChains(t *testing.T, n int, names ...string) (cmds []*fsmpb.Command) {
	for _, name := range names {
		cmds = append(cmds, fsmtest.Submit(name, fsmtest.Chain(t, n), `1`))
	}
	return cmds
}

func TestQuarantine_APanicInACommandFailsOnlyItsJob(t *testing.T) {
	b := newBuggy(t, panicsIn("CompleteTask", "bad"))
	b.Apply(fsmtest.OpenWorker("w", 3, "t"))
	r := b.Apply(submitChains(t, 2, "before", "bad", "after", "waiting")...)
	r = b.Apply(
		fsmtest.Complete(grantFor(t, r, "before"), `2`),
		fsmtest.Complete(grantFor(t, r, "bad"), `2`),
		fsmtest.Complete(grantFor(t, r, "after"), `2`),
	)
	wantRefusal(t, r.Answers[1], refusal.CodeCanceled)
	if len(r.Grants) != 3 {
		t.Errorf("%d slots were filled again, want all 3", len(r.Grants))
	}
	b.Run(t, r, fsmtest.Work)
	b.wantQuarantined("bad")
	for _, job := range []string{"before", "after", "waiting"} {
		b.wantState(job, record.JobSuccess)
	}
	v := b.M.View()
	all, err := v.Incidents()
	if err := errors.Join(err, v.Close()); err != nil || all.Total[txn.ActionQuarantined] != 1 ||
		len(all.Recent) != 1 || all.Recent[0].Index != r.Index {
		t.Errorf("the stored incidents are %+v (%v)", all, err)
	}
	b.finish(incidentFor("CompleteTask", "quarantined", "bad"))

	b.bugs = nil // as after an upgrade that fixes the bug
	b.Run(t, b.Apply(fsmtest.Retry(fsmtest.JobID("bad"))), fsmtest.Work)
	b.wantState("bad", record.JobSuccess)
}

func TestQuarantine_APanicInATimerFailsOnlyItsJob(t *testing.T) {
	b := newBuggy(t, panicsIn("retry timer", "bad"))
	b.Apply(fsmtest.OpenWorker("w", 3, "t"))
	r := b.Apply(submitChains(t, 1, "a", "bad", "z")...)
	for _, g := range r.Grants {
		b.Apply(fsmtest.Failure(g, "once", false))
	}
	b.Now += 3_600_000
	b.Run(t, b.Apply(submitChains(t, 1, "new")...), fsmtest.Work)
	b.wantQuarantined("bad")
	for _, job := range []string{"a", "z", "new"} {
		b.wantState(job, record.JobSuccess)
	}
	b.finish(incidentFor("retry timer", "quarantined", "bad"))
}

// Quarantining many faulty jobs at the head of a queue is spread over several entries.
func TestQuarantine_APanicInDispatchFailsOnlyItsJob(t *testing.T) {
	var bad, want []string
	for i := range 11 {
		bad = append(bad, fmt.Sprint("bad", i))
		want = append(want, incidentFor("dispatch", "quarantined", bad[i]))
	}
	b := newBuggy(t, panicsIn("dispatch", bad...))
	b.Apply(submitChains(t, 2, slices.Concat([]string{"first"}, bad, []string{"last"})...)...)
	r := b.Apply(fsmtest.OpenWorker("w", 20, "t"))
	if len(r.Grants) != 1 || !r.More || len(b.incidents) != 8 {
		t.Errorf("the first entry has %d grants and %d incidents, more: %v", len(r.Grants), len(b.incidents), r.More)
	}
	b.Run(t, r, fsmtest.Work)
	for _, job := range bad {
		b.wantQuarantined(job)
	}
	b.wantState("first", record.JobSuccess)
	b.wantState("last", record.JobSuccess)
	b.finish(want...)
}

func TestQuarantine_AMapWithPrefetchedItems(t *testing.T) {
	b := newBuggy(t, panicsIn("CompleteItems", "bad"))
	w := b.Apply(fsmtest.OpenWorker("w", 1, "t", "sum")).Answers[0].Session
	b.Apply(fsmtest.Prefetch(w, "default", 32))
	r := b.Apply(fsmtest.Submit("bad", fsmtest.MapFold(t, 4, dag.Options{}), "["+strings.Repeat("1,", 99)+"1]"))
	granted := r.Grants
	r = b.Apply(fsmtest.Together(granted[1], `1`, `1`, `1`, `1`))
	wantRefusal(t, r.Answers[0], refusal.CodeConflict)
	if len(r.Revokes) != len(granted) {
		t.Errorf("%d of %d leases were revoked", len(r.Revokes), len(granted))
	}
	for _, g := range granted {
		wantRefusal(t, b.Apply(fsmtest.Complete(g, `1`)).Answers[0], refusal.CodeCanceled)
	}
	b.wantQuarantined("bad")
	b.finish(incidentFor("CompleteItems", "quarantined", "bad"))
}

func TestQuarantine_ACommandOfNoJobIsRejected(t *testing.T) {
	b := newBuggy(t, panicsIn("SubmitJob", "bad"), panicsIn("PauseQueue"))
	pause := &fsmpb.Command{Kind: &fsmpb.Command_PauseQueue{PauseQueue: &fsmpb.PauseQueue{Namespace: "default", Queue: "default"}}}
	r := b.Apply(append(submitChains(t, 1, "good", "bad"), pause, fsmtest.OpenWorker("w", 2, "t"))...)
	wantRefusal(t, r.Answers[1], refusal.CodeInternal)
	wantRefusal(t, r.Answers[2], refusal.CodeInternal)
	if len(r.Grants) != 1 || r.Grants[0].Task.Job != fsmtest.JobID("good") {
		t.Errorf("the grants are %v", r.Grants)
	}
	b.finish("SubmitJob: rejected", "PauseQueue: rejected")
}

func TestQuarantine_ATimerOfNoJobIsDisabled(t *testing.T) {
	b := newBuggy(t, panicsIn("namespace deletion timer"))
	b.M.Opts.CheckInvariants = false // a deletion without its timer violates them
	remove := &fsmpb.Command{Kind: &fsmpb.Command_DeleteNamespace{DeleteNamespace: &fsmpb.DeleteNamespace{Name: "old"}}}
	b.Apply(remove)
	b.Now += 10
	if r := b.Apply(); r.NextDueMS != 0 {
		t.Errorf("a timer is still due at %d", r.NextDueMS)
	}
	b.finish("namespace deletion timer: disabled namespace old")

	b.bugs = nil
	for r := b.Apply(remove); r.NextDueMS != 0; r = b.Apply() {
		b.Now = r.NextDueMS
	}
	if b.Apply(remove).Answers[0].Existing {
		t.Error("repeating the command has not finished the deletion")
	}
}

// A stale timer must not turn a job that has succeeded into a failure.
func TestQuarantine_AFinishedJobKeepsItsOutcome(t *testing.T) {
	b := newBuggy(t, func(m *kernel.Machine, op string, job record.JobID) {
		if op == "CompleteTask" {
			m.Tx.SetTimer(m.Tx.Now+5, record.TimerBackoff, record.TaskRef{Job: job})
		}
	})
	b.M.Opts.CheckInvariants = false
	b.Apply(fsmtest.OpenWorker("w", 1, "t"))
	b.Run(t, b.Apply(submitChains(t, 1, "done")...), fsmtest.Work)
	b.Now += 10
	b.Apply()
	b.wantState("done", record.JobSuccess)
	if err := b.M.Check(); err != nil {
		t.Error(err)
	}
	b.finish(incidentFor("retry timer", "dropped", "done"))
}

// damages returns a bug that changes the first step of the named jobs whenever a LogTask is
// applied.
func damages(change func(*job.Step), jobs ...string) bug {
	return func(m *kernel.Machine, op string, _ record.JobID) {
		for _, name := range jobs {
			if op == "LogTask" {
				j := m.Tx.Job(fsmtest.JobID(name))
				change(&j.Steps[0])
				j.Dirty = true
			}
		}
	}
}

// damageNow is an empty LogTask, which triggers the bugs that wait for one.
var damageNow = &fsmpb.Command{Kind: &fsmpb.Command_LogTask{LogTask: &fsmpb.LogTask{}}}

// The session must close, and only the jobs with damaged records may fail.
func TestQuarantine_ASessionWithDamagedJobsCloses(t *testing.T) {
	bad := []string{"bad1", "bad2", "bad3", "bad4", "bad5"}
	b := newBuggy(t, damages(func(s *job.Step) { s.State = record.TaskSuccess }, bad...))
	b.M.Opts.CheckInvariants = false
	w := b.Apply(fsmtest.OpenWorker("w", 10, "t")).Answers[0].Session
	b.Apply(submitChains(t, 1, "a", "bad1", "bad2", "m", "bad3", "bad4", "bad5", "z")...)
	b.Apply(damageNow)
	if r := b.Apply(fsmtest.CloseWorker(w, true)); len(r.ClosedSessions) != 1 {
		t.Fatalf("the session is still open: %v", r.Answers[0].Refusal)
	}
	b.Run(t, b.Apply(fsmtest.OpenWorker("other", 10, "t")), fsmtest.Work)
	var want []string
	for _, job := range slices.Backward(bad) {
		b.wantQuarantined(job)
		want = append(want, incidentFor("CloseSession", "quarantined", job))
	}
	for _, job := range []string{"a", "m", "z"} {
		b.wantState(job, record.JobSuccess)
	}
	if err := b.M.Check(); err != nil {
		t.Error(err)
	}
	b.finish(want...)
}

// Whatever state the record of a queued, running or backing-off task claims, the shared counters
// and indexes end up right, and the job is not run again from that record.
func TestQuarantine_DamagedRecordsAreTornDown(t *testing.T) {
	for _, really := range []record.TaskState{record.TaskPending, record.TaskStarted, record.TaskRetry} {
		for _, claimed := range []record.TaskState{record.TaskPending, record.TaskStarted, record.TaskRetry, record.TaskSuccess} {
			if really == claimed {
				continue
			}
			t.Run(fmt.Sprintf("%s claims %s", really, claimed), func(t *testing.T) {
				b := newBuggy(t, damages(func(s *job.Step) { s.State = claimed }, "bad"), panicsIn("CancelJob", "bad"))
				b.M.Opts.CheckInvariants = false
				r := b.Apply(submitChains(t, 2, "bad", "good")...)
				if really != record.TaskPending {
					r = b.Apply(fsmtest.OpenWorker("first", 1, "t"))
				}
				if really == record.TaskRetry {
					r = b.Apply(fsmtest.Failure(r.Grants[0], "once", false))
				}
				b.Apply(damageNow)
				wantRefusal(t, b.Apply(fsmtest.Cancel(fsmtest.JobID("bad"))).Answers[0], refusal.CodeInternal)
				b.Now += 3_600_000
				b.Run(t, r, fsmtest.Work)
				b.Run(t, b.Apply(fsmtest.OpenWorker("second", 2, "t")), fsmtest.Work)
				b.wantQuarantined("bad")
				b.wantState("good", record.JobSuccess)
				if err := b.M.Check(); err != nil {
					t.Error(err)
				}
				wantRefusal(t, b.Apply(fsmtest.Retry(fsmtest.JobID("bad"))).Answers[0], refusal.CodeConflict)
				v := b.M.View()
				_, err := v.Fork(fsmtest.JobID("bad"), "s1", nil, nil)
				if err := errors.Join(err, v.Close()); err == nil || !strings.Contains(err.Error(), "damaged records") {
					t.Errorf("a fork from its second step: %v", err)
				}
				if a := b.Apply(fsmtest.Purge(fsmtest.JobID("bad"))).Answers[0]; a.Refusal != nil {
					t.Error(a.Refusal)
				}
				want := []string{incidentFor("CancelJob", "quarantined", "bad")}
				if really == record.TaskPending && claimed == record.TaskSuccess { // no record points to its queue entry
					want = append(want, incidentFor("dispatch", "dropped", "bad"))
				}
				b.finish(want...)
			})
		}
	}
}

// sagaInParent returns a graph with a child job of two steps, of which the first has a
// compensation.
func sagaInParent(t *testing.T) *dag.Graph {
	saga := fsmtest.Build(t, "saga", func(b *dag.Builder) {
		charged := b.Task("charge", dag.Step{Task: "charge", Input: dag.Input(), Undo: &dag.Undo{Task: "refund"}})
		b.Output(b.Task("ship", dag.Step{Task: "ship", Input: charged}))
	})
	return fsmtest.Build(t, "parent", func(b *dag.Builder) {
		b.Output(b.Job("child", saga, dag.Step{Input: dag.Input()}))
	})
}

// A quarantined job is compensated and its parent is notified. If a part of that cleanup panics
// too, it is skipped, and the job's error says so.
func TestQuarantine_APartThatPanicsIsOmitted(t *testing.T) {
	for _, part := range []string{"", "task cancellation", "job counters", "webhooks", "compensation"} {
		t.Run("panic in "+part, func(t *testing.T) {
			b := newBuggy(t, panicsIn("FailTask"), panicsIn("quarantine: "+part))
			b.M.Opts.CheckInvariants = part != "job counters"
			b.Apply(fsmtest.OpenWorker("w", 2, "charge", "ship", "refund"))
			var child record.JobID
			refunds := 0
			work := func(g txn.Grant, in string) *fsmpb.Command {
				switch g.Kind {
				case "ship":
					child = g.Task.Job
					return fsmtest.Failure(g, "again", false)
				case "refund":
					refunds++
				}
				return fsmtest.Complete(g, `1`)
			}
			b.Run(t, b.Apply(fsmtest.Submit("parent", sagaInParent(t), `1`)), work)
			for range 3 { // compensation waits until the worker has returned its leases
				b.Now += 1000
				b.Run(t, b.Apply(), work)
			}
			b.wantState("parent", record.JobFailure)
			if want := part != "compensation"; (refunds == 1) != want {
				t.Errorf("%d refunds", refunds)
			}
			if message := b.Job(child).Error.Err.GetMessage(); strings.HasSuffix(message, "Skipped: "+part) != (part != "") {
				t.Errorf("the child's error is %q", message)
			}
			b.finish("FailTask: quarantined job " + child.String())
		})
	}
}

func TestQuarantine_AnEndlessLoopIsStopped(t *testing.T) {
	bad := fsmtest.JobID("bad")
	for name, turn := range map[string]func(*txn.Tx){
		"checks its budget": func(t *txn.Tx) { t.Spent() },
		"loads a job":       func(t *txn.Tx) { t.Job(bad) },
		"spends":            func(t *txn.Tx) { t.Spend(1000) },
	} {
		t.Run(name, func(t *testing.T) {
			b := newBuggy(t, func(m *kernel.Machine, op string, job record.JobID) {
				for op == "dispatch" && job == bad {
					turn(m.Tx)
				}
			})
			b.Apply(submitChains(t, 1, "bad", "good")...)
			b.Run(t, b.Apply(fsmtest.OpenWorker("w", 1, "t")), fsmtest.Work)
			b.wantQuarantined("bad")
			b.wantState("good", record.JobSuccess)
		})
	}
}

// A panic that does not recur on a second try may stem from this replica's memory. Other replicas
// may not have had it, so it must not change the state.
func TestQuarantine_APanicThatDoesNotRecurCostsNothing(t *testing.T) {
	once := true
	b := newBuggy(t, func(_ *kernel.Machine, op string, _ record.JobID) {
		if op == "CompleteTask" && once {
			once = false
			panic("planted")
		}
	})
	b.Apply(fsmtest.OpenWorker("w", 1, "t"))
	b.Run(t, b.Apply(submitChains(t, 2, "job")...), fsmtest.Work)
	b.wantState("job", record.JobSuccess)
	if !slices.Equal(b.incidents, []string{"entry: retried"}) {
		t.Errorf("the incidents are %q", b.incidents)
	}
	b.incidents = nil
	b.finish()
}

func TestQuarantine_AFaultStillStopsTheMachine(t *testing.T) {
	disk := errors.New("the disk is on fire")
	b := newBuggy(t, func(_ *kernel.Machine, op string, _ record.JobID) {
		if op == "SubmitJob" {
			record.Must(disk)
		}
	})
	data, err := fsm.EncodeEntry(b.Now, submitChains(t, 1, "job"))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := b.M.Apply([]txn.LogEntry{{Index: b.Index + 1, Term: 1, Data: data}}); !errors.Is(err, disk) ||
		len(b.incidents) > 0 {
		t.Errorf("Apply returns %v, with the incidents %q", err, b.incidents)
	}
}

// Without OnIncident, a panic reaches the caller, so that tests cannot overlook a bug.
func TestQuarantine_TestsGetThePanic(t *testing.T) {
	b := newBuggy(t, panicsIn("SubmitJob"))
	b.M.Opts.OnIncident = nil
	defer func() {
		if v := recover(); v != "planted" {
			t.Errorf("Apply ended with %v", v)
		}
	}()
	b.Apply(submitChains(t, 1, "job")...)
}

// Readers never see the applied index go back, although the machine rolls back and replays entries
// after a panic.
func TestQuarantine_ReadersNeverSeeTheRollback(t *testing.T) {
	b := newBuggy(t, panicsIn("CancelJob"))
	b.M.Opts.CheckInvariants = false
	var readers sync.WaitGroup
	done := make(chan struct{})
	for range 2 {
		readers.Go(func() {
			for {
				select {
				case <-done:
					return
				default:
				}
				applied, _ := b.M.Applied()
				v := b.M.View()
				if again, _ := b.M.Applied(); v.Index() < applied || again < applied {
					t.Errorf("after index %d a view is at %d and the machine at %d", applied, v.Index(), again)
				}
				_ = v.Close()
				b.M.Tokens()
				_, _ = b.M.Peek([]record.JobID{fsmtest.JobID("0")}, 0)
			}
		})
	}
	for i := range 50 {
		b.Apply(submitChains(t, 1, fmt.Sprint(i))...)
		b.Apply(fsmtest.Cancel(fsmtest.JobID(fmt.Sprint(i))))
	}
	close(done)
	readers.Wait()
	if len(b.incidents) != 50 {
		t.Errorf("%d incidents, want 50", len(b.incidents))
	}
}
