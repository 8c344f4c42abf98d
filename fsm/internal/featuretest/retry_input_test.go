package featuretest

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

func retryWith(id record.JobID, input string) *fsmpb.Command {
	c := fsmtest.RetryAnswering(id, nil)
	c.GetRetryJob().Input = []byte(input)
	return c
}

func inputField(name string) dag.Expr { return dag.Pick(in, dag.Pointer(name)) }

func payout(b *dag.Builder) { b.Output(b.Task("pay", plainStep(in))) }

// rejectsInput checks that a retry of jobA and its dry run both reject an input.
func (s *undoScenario) rejectsInput(input, want string) {
	s.t.Helper()
	v := s.M.View()
	_, _, _, err := v.RetryPlanWithInput(jobA, []byte(input))
	v.Close()
	if err == nil || !strings.Contains(err.Error(), want) {
		s.t.Errorf("the dry run says %v, want %q", err, want)
	}
	s.rejects(retryWith(jobA, input), want)
}

// warnsOfInput checks the warnings of a dry run.
func (s *undoScenario) warnsOfInput(input string, want ...string) {
	s.t.Helper()
	v := s.M.View()
	defer v.Close()
	_, _, got, err := v.RetryPlanWithInput(jobA, []byte(input))
	if diff := cmp.Diff(want, got); err != nil || diff != "" {
		s.t.Errorf("warnings (-want +got): %v\n%s", err, diff)
	}
}

// nextGrant applies a command, and waits for the next attempt.
func (s *undoScenario) nextGrant(c *fsmpb.Command) txn.Grant {
	s.t.Helper()
	r := s.Accepted(s.Apply(c))
	for waited := 0; len(r.Grants) == 0 && waited < 100; waited++ {
		s.Now += 1000
		r = s.Apply()
	}
	return r.Grants[0]
}

func TestRetryInput_NeedsProofThatTheTaskHadNoEffect(t *testing.T) {
	reject := func(g txn.Grant) *fsmpb.Command { return fsmtest.Rejection(g, "no") }
	withError := func(errorType, message string) func(txn.Grant) *fsmpb.Command {
		return func(g txn.Grant) *fsmpb.Command {
			c := fsmtest.Failure(g, message, true)
			c.GetFailTask().Error.Type = errorType
			return c
		}
	}
	ends := map[string]func(txn.Grant) *fsmpb.Command{
		"rejection":  reject,
		"error":      func(g txn.Grant) *fsmpb.Command { return fsmtest.Failure(g, "connection reset", false) },
		"release":    fsmtest.Release,
		"limit":      func(g txn.Grant) *fsmpb.Command { return fsmtest.RateLimited(g, 10) },
		"permanent":  withError("*errors.errorString", "card declined"),
		"timeout":    withError("*fmt.wrapError", "bank: context deadline exceeded"),
		"bad-result": withError("*sdk.CodecError", "the result does not fit int: no"),
	}
	for history, clean := range map[string]bool{
		"rejection":                         true,
		"permanent":                         false,
		"rejection retry rejection":         true,
		"bad-result":                        false,
		"timeout":                           false,
		"error rejection":                   false,
		"release rejection":                 false,
		"limit rejection":                   false,
		"save rejection":                    false,
		"cancel":                            false,
		"error rejection retry rejection":   false,
		"rejection retry cancel":            false,
		"rejection upgrade":                 false,
		"limit upgrade rejection":           false,
		"rejection upgrade retry rejection": false,
	} {
		t.Run(history, func(t *testing.T) {
			version := meta.Version
			if strings.Contains(history, "upgrade") {
				version = meta.Version9
			}
			s := newUndoScenario(t, uint32(version))
			var g txn.Grant
			running := false
			start := s.submit("1", payout)
			for event := range strings.FieldsSeq(history) {
				if event == "upgrade" || event == "retry" {
					c := map[string]*fsmpb.Command{"upgrade": kernel.FinishUpgrade(meta.Version), "retry": retry}[event]
					if s.Accepted(s.Apply(c)); event == "upgrade" {
						continue
					}
					g, running = s.GrantsOf(t, s.Sessions()[0])[0], true
					continue
				}
				if !running {
					g, running = s.nextGrant(start), true
					start = kernel.FinishUpgrade(s.M.Version()) // does nothing
				}
				switch event {
				case "save":
					s.Apply(fsmtest.Save(g, 1, "charge", 1, "1"))
				case "cancel":
					s.Apply(fsmtest.Cancel(jobA), fsmtest.Release(g))
				default:
					if grants := s.Apply(ends[event](g)).Grants; len(grants) > 0 {
						g = grants[0]
					} else {
						running = false
					}
				}
			}
			if clean {
				s.do("pay'(2)", retryWith(jobA, "2"))
				return
			}
			s.rejectsInput("2", "idempotency key "+jobA.String()+"/pay/0)")
			s.do("pay(1)", retryWith(jobA, " 1 ")) // an equal input is a plain retry
		})
	}
}

func TestRetryInput_ChangesOnlyTheStepsThatReadTheChange(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies, s.hangs = nameSet("ship"), nameSet("bill")
	s.do("quote(x) bill(7) ship(x)", s.submit(`{"to":"x","sum":7}`, func(b *dag.Builder) {
		b.Task("quote", plainStep(inputField("to")))
		b.Task("bill", plainStep(inputField("sum")))
		b.Output(b.Task("ship", plainStep(inputField("to"), "quote")))
	}))
	s.rejectsInput(`{"to":"y","sum":8}`, "step bill may have had an effect")
	s.rejectsInput(`{"to":"x","sum":7,"note":1}`, "no step of job")
	s.warnsOfInput(`{"sum":7, "to":"x"}`)
	s.warnsOfInput(`{"to":"y","sum":7}`, "this retry keeps results that were made from the old input: step quote")
	s.warnsOfInput(`{"sum":7}`, "this retry keeps results that were made from the old input: step quote",
		`the new input replaces the whole old one, and lacks its members "to"`)
	s.dies, s.hangs = nil, nil
	s.do("bill(7) ship'(y)", retryWith(jobA, `{"to":"y","sum":7}`))
}

func TestRetryInput_IsRejectedIfItWouldNotTakeEffectSafely(t *testing.T) {
	for _, c := range []struct {
		name, old, corrected, ran, want string
		build                           func(*dag.Builder)
	}{
		{
			name: "only a kept step reads it", old: "1", corrected: "2", ran: "check(1) pay(check1)",
			want:  "--step pay -i INPUT`, where the present input is \"check1\"",
			build: func(b *dag.Builder) { b.Output(b.Task("pay", plainStep(b.Task("check", plainStep(in))))) },
		},
		{
			name: "a map has begun", old: "[1]", corrected: "[2]", ran: "pay(1)", want: "--no-effect pay",
			build: func(b *dag.Builder) { b.Output(b.Map("pay", plainStep(in))) },
		},
		{
			name: "a branch was decided", old: `{"fast":true}`, corrected: `{"fast":false}`, ran: "pay({fast:true})",
			want:  "has decided whether step pay runs",
			build: func(b *dag.Builder) { b.Output(b.Task("pay", when(plainStep(in), inputField("fast"), true))) },
		},
		{
			name: "an uncompensated step would run again", old: "1", corrected: "2",
			ran: "hold(1) mail(hold1) pay(0) -hold(hold1)", want: "step mail would run again",
			build: func(b *dag.Builder) {
				b.Task("mail", plainStep(b.Task("hold", sagaStep(in))))
				b.Output(b.Task("pay", plainStep(zero, "mail")))
			},
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newUndoScenario(t, meta.Version)
			s.dies = nameSet("pay")
			s.do(c.ran, s.submit(c.old, c.build))
			s.rejectsInput(c.corrected, c.want)
			if j := s.Job(jobA); j.State != record.JobFailure {
				t.Errorf("the job is %s", j.State)
			}
		})
	}
}

func TestRetryInput_RemembersAnEffectUnderAnEarlierKey(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.hangs = nameSet("pay")
	s.do("hold(0) pay(1)", s.submit("1", func(b *dag.Builder) {
		b.Task("hold", sagaStep(zero))
		b.Output(b.Task("pay", plainStep(in, "hold")))
	}))
	s.do("-hold(hold1)", fsmtest.Cancel(jobA))
	s.dies = nameSet("hold")
	s.do("hold'(0)", fsmtest.RetryAnswering(jobA, &fsmpb.Answers{Repeat: []string{"pay"}}))
	s.rejectsInput("2", "under another idempotency key")
}

func TestRetryInput_ReachesAForkAndAnOverriddenStep(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("pay")
	s.do("check(0) pay(1)", s.submit("1", func(b *dag.Builder) {
		b.Task("check", plainStep(zero))
		b.Output(b.Task("pay", plainStep(in, "check")))
	}))
	fork := fsmtest.JobID("fork")
	s.do("pay(2)", s.fork("fork", "pay", "2", nil))
	s.do("pay'(3)", retryWith(fork, "3"))
	s.do("pay'(3)", retryWith(fork, "3"))

	s.do("", fsmtest.With(fsmtest.Submit("b", fsmtest.Build(t, "p", payout), "1"), &fsmpb.JobOptions{StartInMs: hour}))
	b := fsmtest.JobID("b")
	s.do("pay(5)", fsmtest.ChangeInput(b, "pay", "5"), fsmtest.Start(b, 0, 0))
	s.do("pay'(6)", retryWith(b, "6"))
}

func TestRetryInput_ASagaStartsOverAndShowsEachCharge(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.dies = nameSet("ship")
	s.do("charge(1) ship(1) -charge(charge1)", s.submit("1", func(b *dag.Builder) {
		b.Task("charge", sagaStep(in))
		b.Output(b.Task("ship", plainStep(in, "charge")))
	}))
	s.do("charge'(1) ship'(1) -charge(charge2)", retry)
	s.dies = nil
	s.do("charge''(2) ship''(2)", retryWith(jobA, "2"))

	v := s.M.View()
	defer v.Close()
	attempts, _, err := v.Attempts(jobA, fsm.AttemptFilter{Step: "charge"}, fsm.AttemptToken{}, 10)
	var got []string
	for _, a := range attempts {
		got = append(got, fmt.Sprint(a.Round, " ", a.Why, " ", a.Compensated))
	}
	if diff := cmp.Diff([]string{"1 SUCCESS true", "2 SUCCESS true", "3 SUCCESS false"}, got); err != nil || diff != "" {
		t.Errorf("attempts (-want +got): %v\n%s", err, diff)
	}
}

func TestRetryInput_TakesTheUniqueKeyOfTheNewInput(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	submit := func(name, input string) *fsmpb.Command {
		doc := []byte(input)
		key := &fsmpb.Unique{Derived: true, Key: portable.InputKeyOfBytes(doc), ByValue: portable.InputKeyOfValue(doc)}
		return fsmtest.Unique(fsmtest.Submit(name, fsmtest.Build(t, "w", payout), input), key)
	}
	s.dies, s.hangs = nameSet("pay(1)"), nameSet("pay(2)", "pay'(3)")
	s.do("pay(1)", submit("a", "1"))
	s.do("pay(2)", submit("corrected", "2"))
	s.rejects(retryWith(jobA, "2"), "unique key")
	s.do("pay'(3)", retryWith(jobA, "3"))
	s.Existing(submit("late", "3"), "a")
}

func TestRetryInput_ReachesAChildFromVersion11(t *testing.T) {
	s := newUndoScenario(t, meta.Version10)
	s.dies = nameSet("pay")
	s.do("pay(1)", s.submit("1", func(b *dag.Builder) {
		b.Output(b.Job("child", fsmtest.Build(t, "child", payout), dag.Step{Input: in}))
	}))
	s.rejectsInput("2", "needs a finished upgrade")
	s.Accepted(s.Apply(kernel.FinishUpgrade(meta.Version)))
	s.dies = nil
	s.do("pay'(2)", retryWith(jobA, "2"))
}

func TestRetryStep_HoldsUntilItsSourceRunsAgain(t *testing.T) {
	correct := func(step, input string) *fsmpb.Command {
		c := retryWith(jobA, input)
		c.GetRetryJob().Step = step
		return c
	}
	stop := fsmtest.Cancel(jobA)
	stop.GetCancelJob().NoCompensation = true
	s := newUndoScenario(t, meta.Version)
	s.hangs = nameSet("pack")
	s.do("charge(1) pack(0)", s.submit("1", func(b *dag.Builder) {
		paid := b.Task("charge", sagaStep(in))
		b.Task("pack", plainStep(zero, "charge"))
		b.Output(b.Task("ship", plainStep(paid, "pack")))
	}))
	s.do("", stop, fsmtest.Release(s.takeHanging()))
	s.rejects(correct("charge", "2"), "the retry does not run it")
	s.rejects(correct("pack", "2"), "it reads no earlier result")
	s.hangs = nil
	s.dies = nameSet("ship")
	s.do("pack(0) ship(2) -charge(charge1)", correct("ship", "2"))
	s.rejects(correct("ship", "3"), "it reads the result of step charge, which runs again")
	s.do("charge'(1) pack'(0) ship'(charge2) -charge(charge2)", retry)
}
