package featuretest

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

func TestChangeInput_ReachesTheStepsThatHaveNotStarted(t *testing.T) {
	const future = `"1970-01-02T18:00:00Z"` // the harness starts in 1970
	for _, c := range []struct {
		name         string
		build        func(*dag.Builder)
		old, changed string
		want         string
	}{
		{
			name: "a function without a journal",
			build: func(b *dag.Builder) {
				b.Output(b.Task("pay", dag.Step{Task: "t", Input: in, Options: dag.Options{Durable: true}}))
			},
			old: "1", changed: "2", want: "pay(2)",
		},
		{
			name:  "a fold without a task",
			build: func(b *dag.Builder) { b.Output(b.Fold("sum", plainStep(in))) },
			old:   "[1]", changed: "[2]", want: "sum([2])",
		},
		{
			name:  "a start time that stays in the future",
			build: func(b *dag.Builder) { b.Output(b.Task("pay", notBefore(plainStep(zero), in))) },
			old:   future, changed: `"1970-01-03T18:00:00Z"`,
		},
		{
			name:  "a start time that is removed",
			build: func(b *dag.Builder) { b.Output(b.Task("pay", notBefore(plainStep(zero), in))) },
			old:   future, changed: "null", want: "pay(0)",
		},
		{
			name: "a start time that fails the job before another is read",
			build: func(b *dag.Builder) {
				b.Task("check", notBefore(plainStep(zero), inputField("check")))
				b.Output(b.Task("pay", notBefore(plainStep(zero), inputField("pay"))))
			},
			old: `{"check":` + future + `,"pay":` + future + `}`, changed: `{"check":"tomorrow","pay":null}`,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newUndoScenario(t, meta.Version)
			s.do("", fsmtest.PauseQ("default"), s.submit(c.old, c.build))
			s.do(c.want, fsmtest.ChangeInput(jobA, "", c.changed), fsmtest.ResumeQ("default"))
		})
	}
}

func TestChangeInput_IsAcceptedOnceALoserIsCompensated(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	s.hangs = nameSet("slow")
	s.do("slow(1) quick(0) -slow()", s.submit("1", func(b *dag.Builder) {
		raceOf(b, "race", b.Task("slow", sagaStep(in)), b.Task("quick", plainStep(zero)))
		b.Output(b.Task("pay", delayed(plainStep(in, "race"), hour)))
	}))
	s.do("", fsmtest.ChangeInput(jobA, "", "2"))
	s.Now += hour
	s.do("pay(2)")
}

func TestDebounce_KeepsTheChangedInputOfATaskThatIgnoresTheJobs(t *testing.T) {
	s := newUndoScenario(t, meta.Version)
	g := fsmtest.Build(t, "w", func(b *dag.Builder) {
		b.Task("check", plainStep(zero))
		b.Output(b.Task("pay", plainStep(in, "check")))
	})
	key := &fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_DEBOUNCE, PeriodMs: hour}
	s.do("", fsmtest.Unique(fsmtest.Submit("a", g, "1"), key))
	s.do("", fsmtest.ChangeInput(jobA, "check", "5"), fsmtest.ChangeInput(jobA, "pay", "6"))
	s.do("", fsmtest.Unique(fsmtest.Submit("b", g, "2"), key))
	s.do("check(5) pay(2)", fsmtest.Start(jobA, 0, 0))
}

func TestPauseBefore_IsRejectedForAQueuedStepThatHasRun(t *testing.T) {
	for _, c := range []struct {
		name  string
		build func(*dag.Builder)
		ran   string
	}{
		{name: "a task", build: payout, ran: "pay([1])"},
		{name: "a map", build: func(b *dag.Builder) { b.Output(b.Map("pay", plainStep(in))) }, ran: "pay(1)"},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newUndoScenario(t, meta.Version)
			s.dies = nameSet("pay")
			s.do(c.ran, s.submit("[1]", c.build))
			s.do("", fsmtest.PauseQ("default"), retry)
			s.rejects(fsmtest.Pause(jobA, "pay"), "has already started")
		})
	}
}

func TestStartJob_AcceptsOnlyATimeAtWhichTheJobCanStart(t *testing.T) {
	const startBy = 10 * hour
	for _, c := range []struct {
		name   string
		at, in int64
		want   refusal.Code // zero if it is accepted
	}{
		{name: "a negative time", at: -1, want: refusal.CodeInvalid},
		{name: "a negative delay", in: -1, want: refusal.CodeInvalid},
		{name: "too long a delay", in: dag.MaxDurationMS + 1, want: refusal.CodeInvalid},
		{name: "at the deadline", at: startBy, want: refusal.CodeConflict},
		{name: "before the deadline", at: startBy - 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newUndoScenario(t, meta.Version)
			s.do("", fsmtest.With(s.submit("1", payout), &fsmpb.JobOptions{StartInMs: hour, StartByMs: startBy}))
			wantAnswer(t, s.Answer(fsmtest.Start(jobA, c.at, c.in)), c.want)
			s.do("")
		})
	}
}

func TestResume_TimesOutOnlyAWaitThatIsStillOpen(t *testing.T) {
	for _, c := range []struct {
		name     string
		finishes bool // the task wins the race while the job is paused
	}{
		{name: "the race is open"},
		{name: "the wait has lost its race", finishes: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := newUndoScenario(t, meta.Version)
			s.hangs = nameSet("check(0)")
			s.do("check(0)", s.submit("1", func(b *dag.Builder) {
				approval := b.Signal("approval", dag.Step{Task: "go", Input: in, Options: dag.Options{WithinMS: hour}})
				raceOf(b, "race", approval, b.Task("check", plainStep(zero)))
				b.Output(b.Task("pay", plainStep(zero, "race")))
			}))
			s.do("", fsmtest.Pause(jobA, ""))
			s.Now += hour
			s.do("")
			if c.finishes {
				s.do("", fsmtest.Complete(s.takeHanging(), "1"))
			}
			s.do("pay(0)", fsmtest.Resume(jobA))
			s.is(jobA, "SUCCESS pay1")
		})
	}
}

func TestSetMap_CannotChangeTheToleranceOfASettledMap(t *testing.T) {
	h := harnessWith(t, fsmtest.Submit("a", mapGraph(t, dag.Options{Settled: true}), "[1]"))
	h.Refused(fsmtest.SetMap(jobA, "m", 0, 0), refusal.CodeInvalid)
}
