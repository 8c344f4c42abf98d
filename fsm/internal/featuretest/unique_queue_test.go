package featuretest

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// line is a machine with one worker. Its tasks are known by their kind and input, as in "t 1".
type line struct {
	*fsmtest.Harness
	running map[string]txn.Grant
}

func newLine(t *testing.T) *line {
	l := &line{Harness: fsmtest.NewHarness(t), running: map[string]txn.Grant{}}
	l.do(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 50, "t", "u"))
	return l
}

func (l *line) do(cmds ...*fsmpb.Command) {
	l.T.Helper()
	r := l.Apply(cmds...)
	for _, a := range r.Answers {
		if a.Refusal != nil && a.Refusal.Code != refusal.CodeCanceled {
			l.T.Fatal(a.Refusal)
		}
	}
	for _, g := range r.Grants {
		in := l.Input(g)
		if g.Kind == "u" {
			in = string(dag.Part([]byte(in), "/in"))
		}
		l.running[g.Kind+" "+in] = g
	}
}

// runs lets six seconds pass, and checks which tasks the worker has then.
func (l *line) runs(want ...string) {
	l.T.Helper()
	for _, ms := range []int64{1, 1, 1, 6000, 1} {
		l.Now += ms
		l.do()
	}
	var got []string
	for name := range l.running { // Order-independent: sorted below.
		got = append(got, name)
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		l.T.Fatalf("the worker runs %q, want %q\n%s", got, want, l.M.Dump())
	}
}

func (l *line) take(name string) txn.Grant {
	l.T.Helper()
	g, ok := l.running[name]
	if !ok {
		l.T.Fatalf("%q does not run, but %v", name, l.running)
	}
	delete(l.running, name)
	return g
}

func (l *line) succeed(name string) {
	l.T.Helper()
	_, in, _ := strings.Cut(name, " ")
	l.do(fsmtest.Complete(l.take(name), in))
}

func (l *line) fail(name string) {
	l.T.Helper()
	l.do(fsmtest.Failure(l.take(name), "no", true))
}

func (l *line) rejects(c *fsmpb.Command, code refusal.Code, text string) {
	l.T.Helper()
	if r := l.Answer(c).Refusal; r == nil || r.Code != code || !strings.Contains(r.Message, text) {
		l.T.Fatalf("got %v, want %s with %q", r, code, text)
	}
}

func waitFor(key string) *fsmpb.Unique {
	return &fsmpb.Unique{Key: key, OnConflict: fsmpb.Unique_WAIT, SharedScope: "locks"}
}

// queued submits a job with the key "k", whose name is also its input.
func queued(name string, g *dag.Graph) *fsmpb.Command {
	return fsmtest.Unique(fsmtest.Submit(name, g, name), waitFor("k"))
}

// uniqueSaga has a step with a compensation, and a second step whose input is "last".
func uniqueSaga(t *testing.T) *dag.Graph {
	return fsmtest.Build(t, "saga", func(b *dag.Builder) {
		b.Task("a", dag.Step{Task: "t", Input: dag.Input(), Undo: &dag.Undo{Task: "u"}})
		b.Output(b.Task("b", dag.Step{Task: "t", Input: dag.Const([]byte(`"last"`)), After: []string{"a"}}))
	})
}

func parentOf(t *testing.T, child *dag.Graph, o dag.Options) *dag.Graph {
	return fsmtest.Build(t, "parent-of-"+child.Name, func(b *dag.Builder) {
		b.Output(b.Job("child", child, dag.Step{Input: dag.Input(), Options: o}))
	})
}

func TestWait_JobsRunInOrderThroughRetriesAndCompensation(t *testing.T) {
	l, one := newLine(t), fsmtest.OneStep(t, dag.Options{Retry: dag.Retry{FirstMS: 3000}})
	l.do(queued("1", one), queued("2", parentOf(t, uniqueSaga(t), dag.Options{})), queued("3", one), queued("4", one), queued("5", one))
	l.do(fsmtest.Unique(fsmtest.Submit("9", one, "9"), waitFor("other")))
	l.succeed("t 9")
	if u := l.Job(fsmtest.JobID("4")).Unique; u.WaitsFor != fsmtest.JobID("1") || u.Waiting != 4 || u.Ahead != 2 || u.Holds {
		t.Fatalf("the fourth job shows %+v", u)
	}
	l.do(fsmtest.Failure(l.take("t 1"), "again", false))
	l.runs("t 1")
	l.succeed("t 1")
	l.succeed("t 2") // in the same entry
	l.fail(`t "last"`)
	l.runs("u 2")
	l.do(fsmtest.Cancel(fsmtest.JobID("3")), fsmtest.Purge(fsmtest.JobID("3")))
	l.succeed("u 2")
	l.runs("t 4")

	l.do(fsmtest.Retry(fsmtest.JobID("2")))
	l.runs("t 4")
	l.succeed("t 4")
	l.runs("t 5")
	l.succeed("t 5")
	l.runs("t 2")
	l.succeed("t 2")
	l.succeed(`t "last"`)
	if n := l.Count(record.TagKeyQueue) + l.Count(record.TagUnique); n != 0 {
		t.Fatalf("%d records are left", n)
	}
	l.Replay(5)
	l.CheckColdReplica()
}

func TestWait_TheNextJobWaitsUntilWorkersHaveStopped(t *testing.T) {
	l, one := newLine(t), fsmtest.OneStep(t, dag.Options{})
	race := fsmtest.Build(t, "race", func(b *dag.Builder) {
		fast := b.Task("fast", dag.Step{Task: "t", Input: dag.Input()})
		b.Output(b.Some("first", []dag.Expr{fast, b.Task("slow", dag.Step{Task: "t", Input: dag.Const([]byte("0"))})}, dag.Options{}))
	})
	l.do(queued("1", parentOf(t, one, dag.Options{})), queued("2", race), queued("3", one))
	l.do(fsmtest.Cancel(fsmtest.JobID("1")))
	l.runs("t 1")
	l.do(fsmtest.Release(l.take("t 1")))
	l.runs("t 0", "t 2")
	l.succeed("t 2")
	l.runs("t 0")
	l.succeed("t 0")
	l.runs("t 3")
}

// A step cancels many children over several entries. None of them has a lease at the time.
func TestWait_TheNextJobWaitsUntilAllChildrenAreCanceled(t *testing.T) {
	testrun.Slow(t)
	l := newLine(t)
	l.M.Opts.CheckInvariants = false
	wide := fsmtest.Build(t, "wide", func(b *dag.Builder) {
		for i := range 200 {
			b.Output(b.Task(fmt.Sprint("s", i), dag.Step{Task: "unserved", Input: dag.Input()}))
		}
	})
	many := fsmtest.Build(t, "many", func(b *dag.Builder) { b.Output(b.Jobs("each", wide, dag.Step{Input: dag.Input()})) })
	l.do(fsmtest.Unique(fsmtest.Submit("1", many, "["+strings.Repeat("0,", 999)+"0]"), waitFor("k")), queued("2", fsmtest.OneStep(t, dag.Options{})))
	for l.M.State.JobsSubmitted < 1002 {
		l.Now++
		l.do()
	}
	l.do(fsmtest.Cancel(fsmtest.JobID("1")))
	if l.M.State.JobsCanceled == 1001 {
		t.Fatal("one entry has canceled all children, so this test shows nothing")
	}
	for len(l.running) == 0 {
		l.Now += 30
		l.do()
	}
	if n := l.M.State.JobsCanceled; n != 1001 {
		t.Fatalf("the next job started when %d of 1001 jobs were canceled", n)
	}
}

func TestWait_TheWaitDoesNotCountTowardTheJobTimeout(t *testing.T) {
	l, one := newLine(t), fsmtest.OneStep(t, dag.Options{})
	l.do(queued("1", one), fsmtest.With(fsmtest.Submit("2", one, "2"), &fsmpb.JobOptions{Unique: waitFor("k"), TimeoutMs: 7000}),
		fsmtest.With(fsmtest.Submit("3", one, "3"), &fsmpb.JobOptions{Unique: waitFor("k"), StartWithinMs: 7000}),
		fsmtest.With(fsmtest.Submit("4", one, "4"), &fsmpb.JobOptions{Unique: waitFor("k"), StartInMs: 40_000}), queued("5", one))
	l.runs("t 1")
	l.runs("t 1")
	l.succeed("t 1")
	l.runs("t 2")
	if l.State("2") != record.JobRunning || l.State("3") != record.JobCanceled {
		t.Fatalf("the job with a timeout is %s, and the one with a start deadline %s", l.State("2"), l.State("3"))
	}
	l.succeed("t 2")
	l.runs() // the delayed job keeps its place
	l.Now += 20_000
	l.runs("t 4")
}

func TestWait_WithOtherPolicies(t *testing.T) {
	l, one := newLine(t), fsmtest.OneStep(t, dag.Options{})
	with := func(name string, u *fsmpb.Unique) *fsmpb.Command {
		u.Key = "k"
		return fsmtest.Unique(fsmtest.Submit(name, one, name), u)
	}
	l.do(with("1", &fsmpb.Unique{}), with("2", &fsmpb.Unique{OnConflict: fsmpb.Unique_WAIT, PeriodMs: 10_000}),
		with("3", &fsmpb.Unique{OnConflict: fsmpb.Unique_WAIT}))
	l.Existing(with("x", &fsmpb.Unique{}), "1")
	l.rejects(with("x", &fsmpb.Unique{OnConflict: fsmpb.Unique_REPLACE}), refusal.CodeExists, "2 jobs are waiting")
	l.do(queued("4", one)) // the shared scope has other keys than the workflow
	l.rejects(with("x", &fsmpb.Unique{OnConflict: fsmpb.Unique_REJECT, SharedScope: "locks"}), refusal.CodeExists, "holds the unique key")
	for _, u := range []*fsmpb.Unique{
		{SharedScope: "locks"}, {SharedScope: "=one", OnConflict: fsmpb.Unique_WAIT}, {OnConflict: fsmpb.Unique_WAIT, Scope: fsmpb.Unique_UNTIL_START},
		{OnConflict: fsmpb.Unique_WAIT, Mode: fsmpb.Unique_THROTTLE, PeriodMs: 1},
	} {
		l.rejects(with("x", u), refusal.CodeInvalid, "")
	}
	l.succeed("t 1")
	l.runs("t 2", "t 4")
	l.runs("t 2", "t 3", "t 4") // the second job's TTL has passed
}

func TestWait_IsRejectedBelowVersion6(t *testing.T) {
	h := fsmtest.NewHarness(t)
	h.Apply(kernel.FinishUpgrade(meta.Version5))
	h.Refused(queued("1", fsmtest.OneStep(t, dag.Options{})), refusal.CodeInvalid)
}

func TestWait_AChildIsRetriedAloneOnlyUnderTheKey(t *testing.T) {
	l, one := newLine(t), fsmtest.OneStep(t, dag.Options{})
	l.do(queued("1", parentOf(t, one, dag.Options{})), queued("2", one))
	child := l.running["t 1"].Task.Job
	l.fail("t 1")
	l.rejects(fsmtest.Retry(child), refusal.CodeExists, "cannot run now")
	l.do(fsmtest.Retry(fsmtest.JobID("1")))
	l.rejects(fsmtest.Retry(child), refusal.CodeExists, "is waiting for the unique key")
	l.do(fsmtest.Cancel(fsmtest.JobID("1")))
	l.succeed("t 2")

	l.do(fsmtest.Retry(child), queued("3", one))
	l.runs("t 1")
	l.do(fsmtest.Retry(fsmtest.JobID("1"))) // it holds the key for its child, and so does not queue
	l.succeed("t 1")
	l.runs("t 3")
	if got := l.State("1"); got != record.JobSuccess {
		t.Fatalf("the parent is %s", got)
	}
}

var inLockScope = dag.Options{LockScope: "locks"}

func TestLock_AChildQueuesAndSoDoesItsCompensation(t *testing.T) {
	l, one := newLine(t), fsmtest.OneStep(t, dag.Options{})
	g := fsmtest.Build(t, "outer", func(b *dag.Builder) {
		b.Job("child", uniqueSaga(t), dag.Step{Input: dag.Input(), Options: inLockScope})
		b.Output(b.Task("after", dag.Step{Task: "t", Input: dag.Const([]byte("0")), After: []string{"child"}}))
	})
	rival := func(name string) *fsmpb.Command { return fsmtest.Unique(fsmtest.Submit(name, one, name), waitFor("7")) }
	l.do(rival("1"), fsmtest.Submit("outer", g, "7"), rival("2"))
	l.runs("t 1")
	l.succeed("t 1")
	l.succeed("t 7")
	l.succeed(`t "last"`)
	l.runs("t 0", "t 2")
	l.fail("t 0")
	l.runs("t 2")
	l.do(rival("3"))
	l.succeed("t 2")
	l.runs("u 7")
	l.succeed("u 7")
	l.runs("t 3")
	l.CheckColdReplica()
}

func TestLock_AGrandchildIsNotRetriedWithoutIt(t *testing.T) {
	l := newLine(t)
	l.do(fsmtest.Submit("outer", parentOf(t, parentOf(t, fsmtest.OneStep(t, dag.Options{}), dag.Options{}), inLockScope), "7"))
	grandchild := l.running["t 7"].Task.Job
	l.fail("t 7")
	l.rejects(fsmtest.Retry(grandchild), refusal.CodeConflict, "runs under the unique key")
	l.do(fsmtest.Retry(fsmtest.JobID("outer")))
	l.runs("t 7")
}

func TestLock_AChildWithItsAncestorsKeyOrNoneIsRejected(t *testing.T) {
	l := newLine(t)
	g := parentOf(t, parentOf(t, fsmtest.OneStep(t, dag.Options{}), inLockScope), dag.Options{Detached: true})
	l.do(fsmtest.Unique(fsmtest.Submit("same", g, "7"), waitFor("7")), fsmtest.Submit("none", g, "{}"),
		fsmtest.Unique(fsmtest.Submit("fine", g, "8"), waitFor("7")))
	l.runs("t 8")
	for _, c := range [][2]string{{"same", "would wait forever"}, {"none", "no string or number"}} {
		if j := l.Job(fsmtest.JobID(c[0])); j.State != record.JobFailure || !strings.Contains(j.Error.Err.GetMessage(), c[1]) {
			t.Errorf("job %s is %s: %v", c[0], j.State, j.Error)
		}
	}
}

// drain runs n jobs over the given number of keys, canceling every third while it is queued. It
// returns the cost of all entries, and that of an unrelated job while all are waiting.
func drain(t *testing.T, n, keys int) (total, unrelated int) {
	h, one := fsmtest.NewHarness(t), fsmtest.OneStep(t, dag.Options{})
	h.M.Opts.CheckInvariants = false
	var grants []txn.Grant
	apply := func(cmds ...*fsmpb.Command) {
		h.Now++
		r := h.Accepted(h.Apply(cmds...))
		h.Log, grants = nil, append(grants, r.Grants...)
		total += r.Work.KeysRead + r.Work.KeysWritten + r.Work.Skipped + r.Work.Visits
	}
	apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 100, "t"), fsmtest.OpenWorker("other", 1, "u"))
	for first := 0; first < n; first += 100 {
		var cmds []*fsmpb.Command
		for i := first; i < first+100; i++ {
			cmds = append(cmds, fsmtest.Unique(fsmtest.Submit(fmt.Sprint(i), one, fmt.Sprint(i)), waitFor(fmt.Sprint(i%keys))))
			if i%3 == 2 {
				cmds = append(cmds, fsmtest.Cancel(fsmtest.JobID(fmt.Sprint(i))))
			}
		}
		apply(cmds...)
	}
	before, running := total, len(grants)
	apply(fsmtest.Submit("unrelated", fsmtest.Build(t, "u", func(b *dag.Builder) { b.Output(b.Task("u", dag.Step{Task: "u", Input: dag.Input()})) }), "0"))
	apply(fsmtest.Complete(grants[running], "0"))
	unrelated, grants = total-before, grants[:running]
	for next := 0; len(grants) > 0; {
		var cmds []*fsmpb.Command
		for _, g := range grants {
			if next += next % 3 / 2; g.Task.Job != fsmtest.JobID(fmt.Sprint(next)) {
				t.Fatalf("another job runs in the place of job %d", next)
			}
			cmds, next = append(cmds, fsmtest.Complete(g, "0")), next+1
		}
		grants = nil
		apply(cmds...)
	}
	if got, want := int(h.M.State.JobsSucceeded), n-n/3+1; got != want {
		t.Fatalf("%d jobs succeeded, want %d", got, want)
	}
	return total, unrelated
}

func TestWait_CostIsLinear(t *testing.T) {
	n := 3000
	if os.Getenv("FANFOLD_TEST_SCALE") != "" {
		n = 100_000
	}
	for _, oneKey := range []bool{true, false} {
		keys := func(n int) int { return map[bool]int{true: 1, false: n}[oneKey] }
		small, alone := drain(t, n/10, keys(n/10))
		large, beside := drain(t, n, keys(n))
		t.Logf("%d jobs with %d keys cost %d, a tenth of them %d; an unrelated job costs %d and %d", n, keys(n), large, small, beside, alone)
		if large > 12*small || beside > 2*alone {
			t.Errorf("the cost grows with the number of waiting jobs")
		}
	}
}

func TestLock_ACompensationIsNeitherReplacedNorReturned(t *testing.T) {
	l := newLine(t)
	g := fsmtest.Build(t, "tidy", func(b *dag.Builder) {
		b.Task("tidy", dag.Step{Task: "t", Input: dag.Const([]byte("0")), Finally: true})
		b.Output(b.Task("a", dag.Step{Task: "t", Input: dag.Input()}))
	})
	submit := func(name string, policy fsmpb.Unique_Conflict) *fsmpb.Command {
		return fsmtest.Unique(fsmtest.Submit(name, g, name), &fsmpb.Unique{Key: "k", OnConflict: policy})
	}
	l.do(submit("1", fsmpb.Unique_WAIT), submit("2", fsmpb.Unique_WAIT))
	l.fail("t 1")
	l.runs("t 0")
	l.succeed("t 0")
	l.runs("t 2")
	l.do(fsmtest.Retry(fsmtest.JobID("1")), fsmtest.Cancel(fsmtest.JobID("1")))
	l.succeed("t 2")
	l.succeed("t 0")
	l.runs("t 0") // in the compensation job of the first
	l.rejects(submit("3", fsmpb.Unique_REPLACE), refusal.CodeExists, "as a compensation")
	l.rejects(submit("3", fsmpb.Unique_EXISTING), refusal.CodeExists, "as a compensation")
	l.succeed("t 0")
	l.runs()
	l.do(submit("3", fsmpb.Unique_EXISTING))
	l.runs("t 3")
}
