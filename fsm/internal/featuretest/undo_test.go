package featuretest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

// lab has one worker for all tasks, and runs every granted task.
type lab struct {
	*fsmtest.Harness
	t    *testing.T
	ran  []string // inputs of the compensating tasks that ran
	fail func(g txn.Grant) *fsmpb.Command
}

func newLab(t *testing.T) *lab {
	l := &lab{Harness: fsmtest.NewHarness(t), t: t}
	l.Apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 1, "t", "u", "sum"))
	return l
}

func (l *lab) run(r *txn.Result) {
	for range 100 {
		if len(r.Grants) == 0 {
			l.Now += 1000
			r = l.Apply()
			if len(r.Grants) == 0 {
				return
			}
		}
		g := r.Grants[0]
		if g.Kind == "u" {
			l.ran = append(l.ran, strings.ReplaceAll(l.Input(g), jobA.String(), "A"))
		}
		c := fsmtest.Complete(g, `[1,2]`)
		if l.fail != nil {
			if bad := l.fail(g); bad != nil {
				c = bad
			}
		}
		r = l.Apply(c)
	}
	l.t.Fatal("it does not come to an end")
}

func (l *lab) steps() string {
	var all []string
	for _, s := range l.Job(jobA).Steps {
		all = append(all, s.State.String())
	}
	return strings.Join(all, " ")
}

func dies(step string) func(txn.Grant) *fsmpb.Command {
	return func(g txn.Grant) *fsmpb.Command {
		if g.Step == step && g.Kind != "u" {
			return fsmtest.Failure(g, "no", true)
		}
		return nil
	}
}

func TestUndo_RunsInReverseOrderAndRetryRerunsCompensatedSteps(t *testing.T) {
	l := newLab(t)
	l.fail = dies("last")
	l.run(l.Apply(fsmtest.Submit("a", fsmtest.Saga(t), `[3]`)))
	want := []string{
		`{"in":1,"out":[1,2],"key":"A/m/0"}`, `{"in":2,"out":[1,2],"key":"A/m/1"}`,
		`{"in":[3],"out":[1,2],"key":"A/a/0"}`,
	}
	if diff := cmp.Diff(want, l.ran); diff != "" {
		t.Error(diff)
	}
	if got := l.steps(); got != "UNDONE UNDONE SUCCESS DEAD" {
		t.Errorf("steps are %s", got)
	}
	l.ran, l.fail = nil, nil
	l.run(l.Apply(fsmtest.Retry(jobA)))
	if got := l.steps(); got != "SUCCESS SUCCESS SUCCESS SUCCESS" || len(l.ran) > 0 {
		t.Errorf("steps are %s after the retry, undone: %v", got, l.ran)
	}
	l.Replay(100)
}

func TestUndo_GivesTheSecondRunAnotherName(t *testing.T) {
	l := newLab(t)
	l.fail = dies("last")
	l.run(l.Apply(fsmtest.Submit("a", fsmtest.Saga(t), `[3]`)))
	r := l.Apply(fsmtest.Retry(jobA))
	if n := r.Grants[0].Undone; n != 1 {
		t.Errorf("the step was undone %d times", n)
	}
	l.ran = nil
	l.run(r)
	if last := l.ran[len(l.ran)-1]; !strings.Contains(last, `"key":"A/a/0/1"`) {
		t.Errorf("undone is %s", last)
	}
}

// An item whose outcome is unknown because its worker was lost is compensated without a result.
func TestUndo_OfWhatNobodyKnows(t *testing.T) {
	l := newLab(t)
	r := l.Apply(fsmtest.Submit("a", fsmtest.Saga(t), `[3]`))
	r = l.Apply(fsmtest.Complete(r.Grants[0], `[1,2,3]`))
	l.Apply(fsmtest.Complete(r.Grants[0], `1`))
	r = l.Apply(fsmtest.CloseWorker(1, true)) // while it runs the second item
	if len(r.Finished) != 1 || r.Finished[0].State != record.JobFailure {
		t.Fatalf("%+v", r.Finished)
	}
	l.run(l.Apply(fsmtest.OpenWorker("w2", 1, "u")))
	want := []string{`{"in":1,"out":1,"key":"A/m/0"}`, `{"in":2,"key":"A/m/1"}`, `{"in":[3],"out":[1,2,3],"key":"A/a/0"}`}
	if diff := cmp.Diff(want, l.ran); diff != "" {
		t.Error(diff)
	}
}

func TestUndo_OfNothing(t *testing.T) {
	l := newLab(t)
	l.fail = dies("a")
	l.run(l.Apply(fsmtest.Submit("a", fsmtest.Saga(t), `[3]`)))
	if len(l.ran) > 0 || l.steps() != "DEAD SKIPPED SKIPPED SKIPPED" {
		t.Errorf("undone: %v, steps %s", l.ran, l.steps())
	}
	l.fail = nil
	l.run(l.Apply(fsmtest.Retry(jobA)))
	if l.Job(jobA).State != record.JobSuccess {
		t.Error(l.steps())
	}
}

// Compensation waits for a worker that still runs a task of the canceled job, because that task's
// effect must not come after its compensation.
func TestUndo_WaitsForTheWorker(t *testing.T) {
	l := newLab(t)
	r := l.Apply(fsmtest.Submit("a", fsmtest.Saga(t), `[3]`))
	running := r.Grants[0]
	l.Apply(fsmtest.OpenWorker("w2", 1, "u"))
	for range 5 {
		r = l.Apply(fsmtest.Cancel(jobA))
		if len(r.Grants) > 0 {
			t.Fatal("the step is undone while it runs")
		}
		l.Now += 1000
	}
	l.Apply(fsmtest.Complete(running, `1`)) // rejected, but frees the slot
	l.Now += 1000
	l.run(l.Apply())
	if diff := cmp.Diff([]string{`{"in":[3],"key":"A/a/0"}`}, l.ran); diff != "" {
		t.Error(diff)
	}
	l.Replay(100)
}

func TestUndo_ThatFailsIsAPersonsMatter(t *testing.T) {
	l := newLab(t)
	l.fail = func(g txn.Grant) *fsmpb.Command {
		if g.Step == "last" || (g.Kind == "u" && g.Step == "a") {
			return fsmtest.Failure(g, "no", true)
		}
		return nil
	}
	l.run(l.Apply(fsmtest.Submit("a", fsmtest.Saga(t), `[3]`)))
	a := l.Apply(fsmtest.Retry(jobA)).Answers[0]
	if a.Refusal == nil || !strings.Contains(a.Refusal.Message, "retry its compensation job") {
		t.Fatalf("%+v", a)
	}
	var by string
	if _, err := fmt.Sscanf(a.Refusal.Message, "the compensation of job "+jobA.String()+" is stuck: retry its compensation job %s first", &by); err != nil {
		t.Fatal(err)
	}
	id, _ := record.ParseJobID(by)
	l.known(1, "compensation FAILED: job "+by)
	l.forks("retry the compensation job " + by + " first")
	l.ran, l.fail = nil, nil
	l.run(l.Apply(fsmtest.Retry(id)))
	if len(l.ran) != 1 || l.steps() != "UNDONE UNDONE SUCCESS DEAD" {
		t.Errorf("undone then: %v, steps %s", l.ran, l.steps())
	}
	l.known(0, "its compensation has finished")
	l.forks("")
	l.run(l.Apply(fsmtest.Retry(jobA)))
	if l.Job(jobA).State != record.JobSuccess {
		t.Error(l.steps())
	}
}

// forks checks that a fork from the last step fails with want, or succeeds if want is "".
func (l *lab) forks(want string) {
	l.t.Helper()
	v := l.M.View()
	defer v.Close()
	_, err := v.Fork(jobA, "last", nil, nil)
	if (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
		l.t.Errorf("a new job from its last step: %v, not %q", err, want)
	}
}

// known checks the number of failed compensations, and that Explain says want about this job.
func (l *lab) known(notUndone uint64, want string) {
	l.t.Helper()
	v := l.M.View()
	defer v.Close()
	if n, err := v.NotUndone(); n != notUndone || err != nil {
		l.t.Errorf("%d jobs are not undone, and %d should be: %v", n, notUndone, err)
	}
	e, err := v.Explain(jobA, "", nil)
	if err != nil || !slices.ContainsFunc(e.Reasons, func(r view.Reason) bool { return strings.Contains(r.Text, want) }) {
		l.t.Errorf("%+v, %v: nothing says %q", e.Reasons, err, want)
	}
}

// The input of a compensation job may be larger than an inline value.
func TestUndo_OfMuch(t *testing.T) {
	l := newLab(t)
	l.fail = dies("last")
	large := `["` + strings.Repeat("x", job.MaxInline-10) + `"]`
	l.run(l.Apply(fsmtest.Submit("a", fsmtest.Saga(t), large)))
	if len(l.ran) != 3 || !strings.HasPrefix(l.ran[2], `{"in":["xxx`) {
		t.Errorf("%d are undone", len(l.ran))
	}
}
