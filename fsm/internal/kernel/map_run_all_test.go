package kernel_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/deadletter"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/lease"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/workflow"
)

func TestRunAll_ARetryRunsOnlyWhatFailed(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Apply(fsmtest.OpenWorker("w", 8, "t", "sum"))
	list, err := json.Marshal(slices.Collect(func(yield func(int) bool) {
		for i := 1; i <= 30 && yield(i); i++ {
		}
	}))
	if err != nil {
		t.Fatal(err)
	}
	ran, broken := map[string]int{}, true
	do := func(g txn.Grant, in string) *fsmpb.Command {
		if g.Kind != "t" {
			return fsmtest.Work(g, in)
		}
		ran[in]++
		switch {
		case !broken:
		case in == "1" || in == "7" || in == "30":
			return fsmtest.Failure(g, "host "+in+" is down", true)
		case in == "8":
			return fsmtest.Failure(g, "no such file", true)
		}
		return fsmtest.Work(g, in)
	}
	h.Run(t, h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{RunAll: true, MaxParallel: 3}), string(list))), do)
	j := h.Job(fsmtest.JobID("a"))
	if want := "4 of 30 items failed: host 1 is down (3); no such file (1)"; j.State != record.JobFailure ||
		j.Error == nil || j.Error.Err.Message != want {
		t.Fatalf("%s, %+v, want %s", j.State, j.Error, want)
	}
	if s := j.Steps[0]; len(ran) != 30 || s.Succeeded != 26 || s.Dead != 4 {
		t.Fatalf("%d items ran, %d succeeded, %d are dead", len(ran), s.Succeeded, s.Dead)
	}
	v := h.M.View()
	dead, _, err := v.Dead("default", nil, deadletter.DeadToken{}, 10)
	if err != nil || len(dead) != 1 || !strings.HasPrefix(dead[0].Message, "4 of 30") {
		t.Errorf("the dead jobs are %+v, %v", dead, err)
	}
	tasks, _, err := v.Tasks(fsmtest.JobID("a"), "", record.TaskDead, record.TaskRef{}, 10)
	if err != nil || len(tasks) != 4 || tasks[0].Error.Err.Message != "host 1 is down" {
		t.Errorf("the dead items are %+v, %v", tasks, err)
	}
	v.Close()

	h.Reopen()
	clear(ran)
	broken = false
	r := h.Apply(fsmtest.Retry(fsmtest.JobID("a")))
	items := slices.DeleteFunc(slices.Clone(r.Grants), func(g txn.Grant) bool { return g.Kind != "t" })
	if len(items) != 3 {
		t.Errorf("%d items run at once after the retry, MaxParallel is 3", len(items))
	}
	v = h.M.View()
	if e, err := v.Explain(fsmtest.JobID("a"), h.Job(fsmtest.JobID("a")).Steps[0].Name, new(uint64(29))); err != nil ||
		e.State != record.TaskPending {
		t.Errorf("the item that waits for its second round: %+v, %v", e, err)
	}
	v.Close()
	h.Run(t, r, do)
	if fmt.Sprint(ran) != "map[1:1 30:1 7:1 8:1]" {
		t.Errorf("the retry ran %v", ran)
	}
	if j := h.Job(fsmtest.JobID("a")); j.State != record.JobSuccess || h.Result(fsmtest.JobID("a")) != "465" {
		t.Errorf("%s %s", j.State, h.Result(fsmtest.JobID("a")))
	}
	for _, n := range []int{1, 3, 1000} {
		h.Replay(n)
	}
}

// The progress of a RunAll map is stored completely, so a replica that restarts at any point
// reaches the same state.
func TestRunAll_AReplicaMayRestartAnywhere(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Apply(fsmtest.OpenWorker("w", 8, "t", "sum"))
	do := func(g txn.Grant, in string) *fsmpb.Command {
		h.Reopen()
		if g.Kind == "t" {
			return fsmtest.Failure(g, "down", true)
		}
		return fsmtest.Work(g, in)
	}
	h.Run(t, h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{RunAll: true}), "[1,2,3,4,5]")), do)
	h.Run(t, h.Apply(fsmtest.Retry(fsmtest.JobID("a"))), do)
	if j := h.Job(fsmtest.JobID("a")); j.State != record.JobFailure || j.Steps[0].Dead != 5 {
		t.Errorf("%s %+v", j.State, j.Steps[0])
	}
	h.Replay(1)
}

// If a job's failure is deferred to the next entry, a RunAll map that finishes meanwhile must not
// replace its cause. Otherwise a retry would not know which item of the other map to run again.
func TestRunAll_TheFirstDeathEndsTheJob(t *testing.T) {
	defer func(n int) { txn.EntryBudget = n }(txn.EntryBudget)
	txn.EntryBudget = 100
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Apply(fsmtest.OpenWorker("w", 4, "t", "all"))
	g := fsmtest.Build(t, "two", func(b *dag.Builder) {
		m := b.Map("m", dag.Step{Task: "t", Input: dag.Input()})
		all := b.Map("all", dag.Step{Task: "all", Input: dag.Input(), Options: dag.Options{RunAll: true}})
		b.Output(dag.Object(dag.Field{Name: "m", Of: m}, dag.Field{Name: "all", Of: all}))
	})
	var grants []txn.Grant
	grants = h.Apply(fsmtest.Submit("a", g, "[1,2]")).Grants
	for n := 0; n < 20 && len(grants) < 4; n++ {
		h.Now++
		grants = append(grants, h.Apply().Grants...)
	}
	if len(grants) != 4 {
		t.Fatalf("%d items run\n%s", len(grants), h.M.Dump())
	}
	slices.SortFunc(grants, func(x, y txn.Grant) int { return x.Task.Compare(y.Task) })
	h.Apply(fsmtest.Submit("other", wide(t, "other", 50, plainStep), "1"))
	h.Apply(fsmtest.Failure(grants[2], "down", true))
	// The cancellation uses up the entry's budget.
	h.Apply(fsmtest.Cancel(fsmtest.JobID("other")), fsmtest.Failure(grants[0], "first", true), fsmtest.Complete(grants[3], "2"))
	for n := 0; n < 20 && h.Job(fsmtest.JobID("a")).State == record.JobRunning; n++ {
		h.Now++
		h.Apply()
	}
	if e := h.Job(fsmtest.JobID("a")).Error; e == nil || e.Err.Message != "first" {
		t.Errorf("the job ended by %+v", e)
	}
	r := h.Apply(fsmtest.Retry(fsmtest.JobID("a")))
	for n := 0; n < 20 && h.Job(fsmtest.JobID("a")).State == record.JobRunning; n++ {
		var done []*fsmpb.Command
		for _, g := range r.Grants {
			done = append(done, fsmtest.Complete(g, h.Input(g)))
		}
		h.Now++
		r = h.Apply(done...)
	}
	if got := h.Result(fsmtest.JobID("a")); got != `{"m":[1,2],"all":[1,2]}` {
		t.Errorf("after the retry the result is %s", got)
	}
	h.Replay(3)
}

// Canceling a job scans past the records of its dead items, which lie between those of the running
// ones, and is charged for them.
func TestRunAll_CancelingPassesTheDeadItemsWithinTheBudget(t *testing.T) {
	const items = 1000
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Apply(fsmtest.OpenWorker("w", 20, "t"))
	g := fsmtest.MapFold(t, 2, dag.Options{RunAll: true, MaxParallel: 10})
	list := "[0" + strings.Repeat(",1", items) + "]"
	dead := 0
	for r, n := h.Apply(fsmtest.Submit("a", g, list), fsmtest.Submit("b", g, list)), 0; dead < 2*items && n < 1000; n++ {
		var cmds []*fsmpb.Command
		for _, g := range r.Grants {
			if g.Task.Shard > 0 { // item 0 keeps running
				cmds = append(cmds, fsmtest.Failure(g, "down", true))
			}
		}
		dead += len(cmds)
		r = h.Apply(cmds...)
	}
	defer func(n int) { txn.EntryBudget = n }(txn.EntryBudget)
	txn.EntryBudget = items / lease.DeadTasksPerCost
	if r := h.Apply(fsmtest.Cancel(fsmtest.JobID("a")), fsmtest.Cancel(fsmtest.JobID("b"))); dead != 2*items ||
		r.Answers[0].Again || !r.Answers[1].Again {
		t.Errorf("%d items are dead; the answers are %+v", dead, r.Answers)
	}
}

func TestRunAll_AnOldClusterRefusesIt(t *testing.T) {
	h := fsmtest.NewHarness(t)
	c := fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{RunAll: true}), "[1]")
	if r := h.Apply(c).Answers[0].Refusal; r == nil || r.Code != refusal.CodeInvalid ||
		!strings.Contains(r.Message, "cluster upgrade finish") {
		t.Errorf("version 1 answers %+v", r)
	}
	graph := &c.GetSubmitJob().Graph
	with := *graph
	*graph = bytes.Replace(with, []byte(`"run_all":true`), []byte(`"run_all":false`), 1)
	// older binaries do not know the field
	if r := h.Apply(c).Answers[0].Refusal; r == nil || r.Code != refusal.CodeInvalid {
		t.Errorf("version 1 answers %+v to run_all:false", r)
	}
	*graph = with
	h.Apply(kernel.FinishUpgrade(meta.Version))
	if r := h.Apply(c).Answers[0].Refusal; r != nil {
		t.Errorf("version 2 refuses: %v", r)
	}
}

// A RunAll map stops at the maximum number of failed items. A retry runs all that remain.
func TestRunAll_StopsWhenTooManyFail(t *testing.T) {
	defer func(n uint64) { workflow.MaxFailedItems = n }(workflow.MaxFailedItems)
	workflow.MaxFailedItems = 3
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version))
	h.Apply(fsmtest.OpenWorker("w", 2, "t", "sum"))
	broken := true
	do := func(g txn.Grant, in string) *fsmpb.Command {
		if g.Kind == "t" && broken {
			return fsmtest.Failure(g, "down", true)
		}
		return fsmtest.Work(g, in)
	}
	h.Run(t, h.Apply(fsmtest.Submit("a", fsmtest.MapFold(t, 2, dag.Options{RunAll: true}), "[1,2,3,4,5,6,7,8,9]")), do)
	j := h.Job(fsmtest.JobID("a"))
	if j.State != record.JobFailure || j.Error.Err.Message != "3 of 9 items failed: down" {
		t.Fatalf("%s %+v", j.State, j.Error)
	}
	broken = false
	h.Run(t, h.Apply(fsmtest.Retry(fsmtest.JobID("a"))), do)
	if j := h.Job(fsmtest.JobID("a")); j.State != record.JobSuccess || h.Result(fsmtest.JobID("a")) != "45" {
		t.Errorf("after the retry: %s %s", j.State, h.Result(fsmtest.JobID("a")))
	}
	h.Replay(2)
}
