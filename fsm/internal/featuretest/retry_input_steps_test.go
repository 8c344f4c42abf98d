package featuretest

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// takeHanging returns the lease of the task that has been hanging for the longest time.
func (s *undoScenario) takeHanging() txn.Grant {
	s.t.Helper()
	if len(s.hanging) == 0 {
		s.t.Fatal("no task is hanging")
	}
	g := s.hanging[0]
	s.hanging = s.hanging[1:]
	return g
}

func notBefore(s dag.Step, date dag.Expr) dag.Step {
	s.Until = &date
	return s
}

func oneAttempt(s dag.Step) dag.Step {
	s.Options.Retry.MaxAttempts = 1
	return s
}

func settled(s dag.Step) dag.Step {
	s.Options.Settled = true
	return s
}

// lostResponse is a failure that leaves it open whether the task has had its effect.
func lostResponse(g txn.Grant) *fsmpb.Command { return fsmtest.Failure(g, "connection reset", false) }

func TestRetryInput_IsAcceptedIfNoEffectCanRepeat(t *testing.T) {
	sum, fast := inputField("sum"), inputField("fast")
	for _, c := range []struct {
		name           string
		build          func(*dag.Builder)
		old, corrected string
		dies, hangs    string
		ran, want      string
	}{
		{
			name:  "a branch was decided by a part that stays",
			build: func(b *dag.Builder) { b.Output(b.Task("pay", when(plainStep(sum), fast, true))) },
			old:   `{"fast":true,"sum":1}`, corrected: `{"fast":true,"sum":2}`,
			dies: "pay", ran: "pay(1)", want: "pay'(2)",
		},
		{
			name: "a branch is not decided yet",
			build: func(b *dag.Builder) {
				b.Output(b.Task("check", plainStep(zero)))
				b.Task("pay", when(plainStep(zero, "check"), fast, true))
			},
			old: `{"fast":false}`, corrected: `{"fast":true}`,
			dies: "check", ran: "check(0)", want: "check(0) pay(0)",
		},
		{
			name: "a branch is decided again after a compensation",
			build: func(b *dag.Builder) {
				b.Output(b.Task("hold", sagaStep(zero)))
				b.Task("pay", when(plainStep(zero, "hold"), fast, true))
			},
			old: `{"fast":true}`, corrected: `{"fast":false}`,
			dies: "pay", ran: "hold(0) pay(0) -hold(hold1)", want: "hold'(0)",
		},
		{
			name:  "only a start time reads the change",
			build: func(b *dag.Builder) { b.Output(b.Task("pay", notBefore(plainStep(zero), in))) },
			old:   `"tomorrow"`, corrected: "null",
			want: "pay(0)",
		},
		{
			name: "the loser of a race was compensated with the old input",
			build: func(b *dag.Builder) {
				raceOf(b, "race", b.Task("slow", sagaStep(in)), b.Task("quick", plainStep(zero)))
				b.Output(b.Task("pay", plainStep(in, "race")))
			},
			old: "1", corrected: "2",
			dies: "pay", hangs: "slow", ran: "slow(1) quick(0) pay(1) -slow()", want: "pay'(2)",
		},
		{
			name: "a finally step has succeeded, and would run again anyway",
			build: func(b *dag.Builder) {
				b.Output(b.Task("hold", sagaStep(in)))
				b.Task("mail", finally(plainStep(in)))
				b.Task("unlock", finally(plainStep(zero)))
			},
			old: "1", corrected: "2",
			dies: "unlock", ran: "hold(1) mail(1) unlock(0) -hold(hold1)", want: "hold'(2) mail'(2) unlock(0)",
		},
		{
			name: "a step that may have had an effect gets the same value after a conversion",
			build: func(b *dag.Builder) {
				b.Task("mail", plainStep(dag.Expr{Op: dag.OpAs, Of: &sum, As: &dag.As{Kind: dag.KindPresent}}))
				b.Output(b.Task("pay", plainStep(sum)))
			},
			old: `{"sum":1}`, corrected: `{"sum":2}`,
			dies: "pay", hangs: "mail", ran: "mail(true) pay(1)", want: "mail(true) pay'(2)",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newUndoScenario(t, meta.Version)
			s.dies = nameSet(c.dies)
			s.hangs = nameSet(c.hangs)
			s.do(c.ran, s.submit(c.old, c.build))
			s.dies, s.hangs = nil, nil
			s.do(c.want, retryWith(jobA, c.corrected))
		})
	}
}

func TestRetryInput_SaysWhyItIsRejected(t *testing.T) {
	thenPay := func(first dag.Step) func(*dag.Builder) {
		return func(b *dag.Builder) {
			b.Task("first", first)
			b.Output(b.Task("pay", plainStep(zero, "first")))
		}
	}
	twoConditions := when(plainStep(zero), inputField("wanted"), true)
	twoConditions.When = append(twoConditions.When, when(dag.Step{}, inputField("fast"), true).When...)
	for _, c := range []struct {
		name           string
		build          func(*dag.Builder)
		old, corrected string
		ran, want      string
	}{
		{name: "no JSON", build: payout, old: "1", corrected: "{", ran: "pay(1)", want: "must be a JSON document"},
		{
			name: "too large", build: payout, old: "1", corrected: strings.Repeat("1", job.MaxInline+1),
			ran: "pay(1)", want: "pass a reference",
		},
		{
			name: "only the start time of a kept step reads it", build: thenPay(notBefore(plainStep(zero), in)),
			old: "null", corrected: `"2030-12-24T18:00:00Z"`,
			ran: "first(0) pay(0)", want: "Step first reads it",
		},
		{
			name: "only a condition of a skipped step reads it", build: thenPay(twoConditions),
			old: `{"wanted":false,"fast":false}`, corrected: `{"wanted":false,"fast":true}`,
			ran: "pay(0)", want: "Step first reads it",
		},
		{
			name:  "a fold over an empty list has run",
			build: func(b *dag.Builder) { b.Output(b.Fold("pay", plainStep(in))) },
			old:   "[]", corrected: "[1]",
			ran: "pay([])", want: "step pay may have had an effect",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newUndoScenario(t, meta.Version)
			s.dies = nameSet("pay")
			s.do(c.ran, s.submit(c.old, c.build))
			s.rejectsInput(c.corrected, c.want)
		})
	}
}

func TestRetryInput_NamesThePossibleEffectOfAnAttempt(t *testing.T) {
	for _, c := range []struct {
		name      string
		build     func(*dag.Builder)
		end       func(txn.Grant) []*fsmpb.Command // of the task "pay"
		ran, then string
		want      string
	}{
		{
			name: "the worker's own policy has made an error permanent", build: payout,
			end: func(g txn.Grant) []*fsmpb.Command {
				c := fsmtest.Failure(g, "no", true)
				c.GetFailTask().MaxAttempts = 1
				return []*fsmpb.Command{c}
			},
			ran: "pay(1)", want: "a response may have been lost",
		},
		{
			name: "a function was interrupted in its first step", build: payout,
			end: func(g txn.Grant) []*fsmpb.Command {
				c := fsmtest.Release(g)
				c.GetReleaseTask().Begun = &fsmpb.BegunStep{Name: "charge", Occurrence: 1, Number: 1}
				return []*fsmpb.Command{c, fsmtest.Cancel(jobA)}
			},
			ran: "pay(1)", want: "/pay/0#charge#1",
		},
		{
			name: "a finally step has failed, and would continue under its key",
			build: func(b *dag.Builder) {
				b.Output(b.Task("hold", sagaStep(in)))
				b.Task("pay", finally(oneAttempt(plainStep(in))))
			},
			end: func(g txn.Grant) []*fsmpb.Command { return []*fsmpb.Command{lostResponse(g)} },
			ran: "hold(1) pay(1)", then: "-hold(hold1)", want: "step pay may have had an effect",
		},
		{
			name: "the job has continued with the step's error",
			build: func(b *dag.Builder) {
				b.Task("hold", sagaStep(zero))
				b.Task("pay", settled(oneAttempt(plainStep(in, "hold"))))
				b.Output(b.Task("ship", plainStep(zero, "pay")))
			},
			end: func(g txn.Grant) []*fsmpb.Command { return []*fsmpb.Command{lostResponse(g)} },
			ran: "hold(0) pay(1)", then: "ship(0) -hold(hold1)", want: "a response may have been lost",
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newUndoScenario(t, meta.Version)
			s.dies = nameSet("ship")
			s.hangs = nameSet("pay")
			s.do(c.ran, s.submit("1", c.build))
			s.do(c.then, c.end(s.takeHanging())...)
			s.rejectsInput("2", c.want)
		})
	}
}

func TestRetryInput_DoesNotMistakeAChildsStepForItsOwn(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.hangs = nameSet("pay")
	child := fsmtest.Build(t, "child", func(b *dag.Builder) { b.Output(b.Task("pay", oneAttempt(sagaStep(in)))) })
	s.do("pay(0)", s.submit("1", func(b *dag.Builder) {
		b.Job("child", child, dag.Step{Input: zero})
		b.Output(b.Task("pay", plainStep(in, "child")))
	}))
	s.do("", lostResponse(s.takeHanging()))
	s.hangs = nil
	s.do("pay(0) pay(2)", retryWith(jobA, "2"))
}

func TestRetryInput_IsAcceptedForAChildThatCanBeRetriedAlone(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("pay(1)")
	s.do("pay(1)", s.submit("1", func(b *dag.Builder) {
		b.Output(b.Job("child", fsmtest.Build(t, "child", payout), dag.Step{Input: in}))
	}))
	s.do("pay'(2)", retryWith(s.childOf(jobA, 0), "2"))
}

func TestRetryInput_RepeatsOnlyTasksThatHaveBegun(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("pay")
	s.do("pay(1)", s.submit("1", func(b *dag.Builder) {
		b.Signal("approval", dag.Step{Task: "go", Input: in})
		b.Task("pay", plainStep(in))
		b.Output(b.Task("ship", plainStep(in, "approval", "pay")))
	}))
	v := s.M.View()
	defer v.Close()
	plan, _, _, err := v.RetryPlanWithInput(jobA, []byte("2"))
	if err != nil {
		t.Fatal(err)
	}
	got := make(map[string]dag.RerunAction)
	for _, step := range plan {
		got[step.Name] = step.Action
	}
	want := map[string]dag.RerunAction{"approval": dag.RerunResume, "pay": dag.RerunRepeat, "ship": dag.RerunResume}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("the plan (-want +got):\n%s", diff)
	}
}

// No key protects an at-most-once task, so a retry with the old input would repeat its effect.
func TestRetryInput_AdvisesNoPlainRetryAfterAnAtMostOnceEffect(t *testing.T) {
	for _, kind := range []string{"task", "map"} {
		for once, want := range map[bool]string{false: "continues", true: "do not retry the job"} {
			s := newUndoScenario(t, meta.Version)
			s.hangs = nameSet("pay")
			step := oneAttempt(plainStep(in))
			step.Options.AtMostOnce = once
			running := s.nextGrant(s.submit("[1,2]", func(b *dag.Builder) {
				if kind == "map" {
					b.Output(b.Map("pay", oneByOne(step)))
				} else {
					b.Output(b.Task("pay", step))
				}
			}))
			s.Apply(lostResponse(running))
			message := s.Apply(retryWith(jobA, "[3]")).Answers[0].Refusal.Message
			_, otherwise, _ := strings.Cut(message, "Otherwise")
			if !strings.Contains(otherwise, want) || strings.Contains(otherwise, "`fanfold") == once {
				t.Errorf("%s, at most once %v: %s", kind, once, message)
			}
		}
	}
}
