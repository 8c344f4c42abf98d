package kernel_test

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
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

var workloads = []struct {
	name string
	n    int
	run  func(w *workload, n int)
}{
	{"two long chains", 100, func(w *workload, n int) {
		for _, name := range []string{"a", "b"} {
			w.submit(name, chainOf(w.T, name, n, func(_ int, s *dag.Step) {
				s.Input = dag.Object(dag.Field{Name: "a", Of: s.Input}, dag.Field{Name: "b", Of: dag.Input()})
			}), `1`)
		}
		w.work(2*n, succeed, "t")
	}},
	{"a workflow for each job", 120, func(w *workload, n int) {
		kinds := strings.Fields("a b c d e") // so that each lane fits its window
		for round := range 2 {
			w.each(n, func(i int) *fsmpb.Command {
				return fsmtest.Submit(fmt.Sprint(round, "j", i),
					chainOf(w.T, fmt.Sprint("w", i), 1, func(_ int, s *dag.Step) { s.Task = kinds[i%len(kinds)] }), `1`)
			})
		}
		w.work(2*n, succeed, kinds...)
	}},
	{"map and fold", 300, func(w *workload, n int) {
		w.submit("j", fsmtest.MapFold(w.T, 1000, dag.Options{}), listOf(n, 100))
		w.work(n, succeed, "t")
	}},
	{"retried items of an inline list", 200, retriedItems(dag.Input(), "%s", 100)},
	{"retried items of a blob", 100, retriedItems(dag.Input(), "%s", 3000)},
	{"retried items of a Pick", 200, retriedItems(dag.Pick(dag.Input(), "/rows"), `{"n":1,"rows":%s}`, 100)},
	{"retried items of a Pick of a blob", 100, retriedItems(dag.Pick(dag.Input(), "/rows"), `{"n":1,"rows":%s}`, 3000)},
	{"steps that pick from the input", 100, func(w *workload, n int) {
		w.submit("j", chainOf(w.T, "picks", n, func(i int, s *dag.Step) {
			s.Input = dag.Pick(dag.Input(), fmt.Sprint("/", i))
			if i > 0 {
				s.After = []string{fmt.Sprint("s", i-1)}
			}
		}), listOf(n, 100))
		w.work(n, succeed, "t")
	}},
	{"compensation of a chain", 100, compensatedChain(10)},
	{"compensation of a chain with large results", 50, compensatedChain(3000)},
	{"child jobs", 40, func(w *workload, n int) {
		w.submit("j", fsmtest.Build(w.T, "parent", func(b *dag.Builder) {
			b.Output(b.Jobs("m", fsmtest.Chain(w.T, 1), dag.Step{Input: dag.Input()}))
		}), listOf(n, 10))
		w.work(n, succeed, "t")
	}},
	{"continue-as-new", 50, func(w *workload, n int) {
		w.submit("j", fsmtest.Build(w.T, "loop", func(b *dag.Builder) {
			b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Input()}))
			b.Again(dag.Again{Input: dag.Input()})
		}), `1`)
		w.work(n, succeed, "t")
	}},
	{"task types", 100, taskTypes(func(*workload, int) {}, noPartition)},
	{"task types with fairness keys", 100, taskTypes(func(*workload, int) {}, func(i int) string { return fmt.Sprint("p", i) })},
	{"task types behind others without a worker", 100, taskTypes(func(w *workload, n int) {
		w.each(n, func(i int) *fsmpb.Command { return jobOfType(w, fmt.Sprint("orphan", i), "") })
	}, noPartition)},
	{"task types under limits", 100, taskTypes(func(w *workload, _ int) {
		w.do(fsmtest.SetLimitOf(&fsmpb.Limit{
			Namespace: "default", Scope: fsmpb.LimitScope_LIMIT_SCOPE_QUEUE, Name: "default",
			Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: 4,
		}))
	}, noPartition)},
	{"task types of which one has a limit", 100, taskTypes(func(w *workload, _ int) {
		w.do(fsmtest.SetLimitOf(&fsmpb.Limit{
			Namespace: "default", Scope: fsmpb.LimitScope_LIMIT_SCOPE_TASK, Name: "k0",
			Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: 1,
		}))
	}, noPartition)},
	{"signals to one subject", 100, func(w *workload, n int) {
		g := fsmtest.Build(w.T, "waits", func(b *dag.Builder) {
			b.Output(b.Signal("a", dag.Step{Task: "go", Input: dag.Input(), Options: dag.Options{Subject: "/0"}}))
		})
		w.each(n, func(i int) *fsmpb.Command { return fsmtest.Submit(fmt.Sprint("j", i), g, `["s"]`) })
		w.each(n, func(int) *fsmpb.Command { return fsmtest.Signal(record.JobID{}, "s", "", `1`) })
		w.expect("jobs that succeeded", w.M.State.JobsSucceeded, n)
	}},
	{"one unique key", 100, func(w *workload, n int) {
		w.each(n, func(i int) *fsmpb.Command {
			return fsmtest.Unique(fsmtest.Submit(fmt.Sprint("j", i), fsmtest.Chain(w.T, 1), `1`),
				&fsmpb.Unique{Key: "k", Mode: fsmpb.Unique_KEEP_LATEST})
		})
		w.work(1, succeed, "t")
	}},
	{"a purged batch", 1000, func(w *workload, n int) {
		b, g := fsmtest.NewBatch(w.T, "b").Batch, fsmtest.Chain(w.T, 1)
		w.do(fsmtest.CreateBatchCmd(&fsmpb.CreateBatch{Batch: b, Namespace: "default"}))
		w.each(n, func(i int) *fsmpb.Command {
			return fsmtest.With(fsmtest.Submit(fmt.Sprint("j", i), g, `1`), &fsmpb.JobOptions{Batch: b})
		})
		w.do(fsmtest.CancelBatchCmd("b"))
		w.wait(10_000)
		w.total = nodestats.Work{} // measure only the purge, because only the smaller batch fits the job cache
		w.do(fsmtest.PurgeBatchCmd("b"))
		w.wait(10_000)
		w.expect("keys of the batch", uint64(w.Count(record.TagMember)), 0)
	}},
	{"a schedule that cancels its last run", 100, func(w *workload, n int) {
		w.do(fsmtest.Every(w.T, "s", 1000, func(c *fsmpb.SetSchedule) { c.Overlap = fsmpb.Overlap_OVERLAP_CANCEL_OLD }))
		w.wait(int64(n) * 1000)
		w.expect("runs", w.M.State.TicksFired, n)
	}},
}

func retriedItems(list dag.Expr, input string, itemBytes int) func(*workload, int) {
	return func(w *workload, n int) {
		w.submit("j", fsmtest.Build(w.T, "map", func(b *dag.Builder) {
			b.Output(b.Map("m", dag.Step{
				Task: "t", Input: list, Options: dag.Options{RunAll: true, Retry: dag.Retry{MaxAttempts: 2}},
			}))
		}), fmt.Sprintf(input, listOf(n, itemBytes)))
		failures := 0
		w.work(3*n, func(g txn.Grant, in string) *fsmpb.Command {
			if want := itemOf(int(g.Task.Shard), itemBytes); in != want {
				w.T.Fatalf("%s has the input %.20s, want %.20s", g.Task, in, want)
			}
			failures++
			if failures <= 2*n {
				return fsmtest.Failure(g, "no", false)
			}
			return succeed(g, in)
		}, "t")
	}
}

func compensatedChain(resultBytes int) func(*workload, int) {
	return func(w *workload, n int) {
		w.submit("j", chainOf(w.T, "saga", n+1, func(_ int, s *dag.Step) { s.Undo = &dag.Undo{Task: "u"} }), `1`)
		w.work(2*n+1, func(g txn.Grant, in string) *fsmpb.Command {
			if g.Kind == "u" && !strings.Contains(in, "/"+g.Step+"/0") {
				w.T.Fatalf("the compensation of %s has the input of another step", g.Step)
			}
			if g.Kind == "t" && int(g.Task.Step) == n {
				return fsmtest.Failure(g, "no", true)
			}
			return fsmtest.Complete(g, itemOf(0, resultBytes))
		}, "t", "u")
	}
}

func noPartition(int) string { return "" }

func taskTypes(prepare func(*workload, int), partition func(int) string) func(*workload, int) {
	return func(w *workload, n int) {
		prepare(w, n)
		kinds := make([]string, n)
		w.each(n, func(i int) *fsmpb.Command {
			kinds[i] = fmt.Sprint("k", i)
			return jobOfType(w, kinds[i], partition(i))
		})
		w.work(n, succeed, kinds...)
	}
}

func jobOfType(w *workload, kind, partition string) *fsmpb.Command {
	g := chainOf(w.T, kind, 1, func(_ int, s *dag.Step) { s.Task = kind })
	return fsmtest.With(fsmtest.Submit(kind, g, `1`), &fsmpb.JobOptions{Partition: partition})
}

func chainOf(t testing.TB, name string, steps int, change func(int, *dag.Step)) *dag.Graph {
	return fsmtest.Build(t, name, func(b *dag.Builder) {
		v := dag.Input()
		for i := range steps {
			s := dag.Step{Task: "t", Input: v}
			if change != nil {
				change(i, &s)
			}
			v = b.Task(fmt.Sprint("s", i), s)
		}
		b.Output(v)
	})
}

func itemOf(i, bytes int) string { return fmt.Sprintf(`"%-*d"`, bytes, i) }

func listOf(n, itemBytes int) string {
	items := make([]string, n)
	for i := range items {
		items[i] = itemOf(i, itemBytes)
	}
	return "[" + strings.Join(items, ",") + "]"
}

func succeed(g txn.Grant, _ string) *fsmpb.Command { return fsmtest.Complete(g, `1`) }

// workload adds up the work of a machine that commits every entry, so that each deletion leaves a
// tombstone.
type workload struct {
	*fsmtest.Harness
	total  nodestats.Work
	grants []txn.Grant
}

func measure(t *testing.T, n int, run func(*workload, int)) nodestats.Work {
	w := &workload{Harness: fsmtest.NewHarness(t)}
	w.M.Opts.CheckInvariants = false
	w.Apply(kernel.FinishUpgrade(meta.Version))
	run(w, n)
	if err := w.M.Check(); err != nil {
		t.Error(err)
	}
	return w.total
}

func (w *workload) do(cmds ...*fsmpb.Command) {
	w.T.Helper()
	r := w.Apply(cmds...)
	for i, a := range r.Answers {
		if a.Refusal != nil || a.Again {
			w.T.Fatalf("command %d: %+v", i, a)
		}
	}
	w.M.Settle()
	w.total.Add(r.Work)
	w.grants = append(w.grants, r.Grants...)
}

// each applies n commands, ten to an entry.
func (w *workload) each(n int, command func(i int) *fsmpb.Command) {
	w.T.Helper()
	var cmds []*fsmpb.Command
	for i := range n {
		cmds = append(cmds, command(i))
		if len(cmds) == 10 || i == n-1 {
			w.do(cmds...)
			cmds = nil
		}
	}
}

func (w *workload) submit(name string, g *dag.Graph, input string) {
	c := fsmtest.Submit(name, g, input)
	if len(input) > job.MaxInline {
		var chunks []*fsmpb.Command
		chunks, c.GetSubmitJob().Input = fsmtest.Upload(name, []byte(input))
		w.do(chunks...)
	}
	w.do(c)
}

// wait fires the timers of the next ms milliseconds, and stops at the first grant.
func (w *workload) wait(ms int64) {
	for end := w.Now + ms; len(w.grants) == 0 && (w.Last.More || (w.Last.NextDueMS != 0 && w.Last.NextDueMS <= end)); w.do() {
		if !w.Last.More {
			w.Now = max(w.Now, w.Last.NextDueMS)
		}
	}
}

// work runs a number of tasks on a worker with eight slots. If none is left before that, it retries
// the job "j" once.
func (w *workload) work(tasks int, run func(g txn.Grant, input string) *fsmpb.Command, kinds ...string) {
	w.T.Helper()
	w.do(fsmtest.OpenWorker("w", 8, kinds...))
	for done, retried := 0, false; done < tasks; {
		w.wait(60_000)
		if len(w.grants) == 0 && !retried {
			w.do(fsmtest.Retry(fsmtest.JobID("j")))
			retried = true
			continue
		}
		if len(w.grants) == 0 {
			w.T.Fatalf("%d of %d tasks ran", done, tasks)
		}
		var reports []*fsmpb.Command
		for _, g := range w.grants {
			in, err := w.M.GrantInputCounted(&g, &w.total)
			if err != nil {
				w.T.Fatal(err)
			}
			reports = append(reports, run(g, string(in)))
		}
		done, w.grants = done+len(reports), nil
		w.do(reports...)
	}
}

func (w *workload) expect(what string, got uint64, want int) {
	w.T.Helper()
	if got != uint64(want) {
		w.T.Fatalf("%s: %d, want %d", what, got, want)
	}
}
