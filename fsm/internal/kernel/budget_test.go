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
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// wide returns a graph of independent steps, each of which add defines.
func wide(t testing.TB, name string, steps int, add func(b *dag.Builder, name string)) *dag.Graph {
	return fsmtest.Build(t, name, func(b *dag.Builder) {
		for i := range steps {
			add(b, fmt.Sprint("s", i))
		}
		b.Output(dag.Result("s0"))
	})
}

func plainStep(b *dag.Builder, name string) { b.Task(name, dag.Step{Task: "t", Input: dag.Input()}) }

// When many large jobs start, are canceled with their batch, or expire at the same moment, the work
// is spread over several entries.
func TestBudget_LargeJobsAtOnce(t *testing.T) {
	testrun.Slow(t)
	const jobs, steps = 20, 1000
	l := fsmtest.NewLoad(t)
	b := &fsmpb.CreateBatch{Batch: fsmtest.NewBatch(t, "B").Batch, Namespace: "default"}
	l.Do(&fsmpb.Command{Kind: &fsmpb.Command_CreateBatch{CreateBatch: b}})
	start := l.Now + 60_000
	for i := range jobs {
		g := wide(t, fmt.Sprint("w", i), steps, plainStep)
		c := fsmtest.With(fsmtest.Submit(fmt.Sprint("j", i), g, `1`), &fsmpb.JobOptions{Batch: b.Batch})
		c.GetSubmitJob().NotBeforeMs, c.GetSubmitJob().RetainMs = start, 1000
		l.Do(c)
	}
	l.Judge("jobs of their own")

	l.Wait(60_000)
	if l.Ticks < 5 {
		t.Errorf("all jobs began in %d entries", l.Ticks)
	}
	l.Judge("one start time")

	l.Do(&fsmpb.Command{Kind: &fsmpb.Command_CancelBatch{CancelBatch: &fsmpb.CancelBatch{Batch: b.Batch}}})
	l.Wait(500)
	if n := l.M.State.JobsCanceled; n != jobs {
		t.Errorf("%d jobs were canceled, not %d", n, jobs)
	}
	l.Judge("a canceled batch")

	l.M.Forget()
	l.Now += 10_000
	l.Wait(0)
	if n := l.M.State.JobsPurged; n != jobs {
		t.Errorf("%d jobs were purged, not %d", n, jobs)
	}
	l.Judge("the end of their retention")
	l.Replay(3)
}

// An input that many steps use is parsed only once.
func TestBudget_WideGraphs(t *testing.T) {
	l := fsmtest.NewLoad(t)
	list := "[" + strings.Repeat(`{"name":"x","n":12345},`, 10_000) + "1]"
	l.Do(fsmtest.Submit("maps", wide(t, "maps", 1000, func(b *dag.Builder, name string) {
		b.Map(name, dag.Step{Task: "t", Input: dag.Input()})
	}), list))
	l.Judge("maps over one list")
	l.Do(fsmtest.Submit("partitions", wide(t, "partitions", 1000, func(b *dag.Builder, name string) {
		b.Task(name, dag.Step{Task: "t", Input: dag.Input(), Options: dag.Options{PartitionBy: "/customer/id"}})
	}), `{"list":`+list+`,"customer":{"id":7}}`))
	l.Judge("partitions by one input")
}

// When one completion starts maps over many different lists, the lists are counted over several
// entries, and every map starts.
func TestBudget_ManyListsAtOnce(t *testing.T) {
	l := fsmtest.NewLoad(t)
	const lists = 60
	l.Do(fsmtest.OpenWorker("w", lists, "list"), fsmtest.OpenWorker("v", 1, "gate"))
	r := l.Do(fsmtest.Submit("lists", fsmtest.Build(t, "lists", func(b *dag.Builder) {
		b.Task("gate", dag.Step{Task: "gate", Input: dag.Input()})
		for i := range lists {
			list := b.Task(fmt.Sprint("l", i), dag.Step{Task: "list", Input: dag.Input()})
			b.Map(fmt.Sprint("m", i), dag.Step{Task: "t", Input: list, After: []string{"gate"}})
		}
		b.Output(dag.Result("m0"))
	}), `1`))
	var gate txn.Grant
	for _, g := range r.Grants {
		if g.Kind == "gate" {
			gate = g
		} else {
			l.Do(fsmtest.Complete(g, "["+strings.Repeat("1,", 100_000)+"1]"))
		}
	}
	l.Judge("lists")
	l.Do(fsmtest.Complete(gate, `1`))
	if err := l.M.Check(); err != nil {
		t.Error(err)
	}
	l.Wait(100)
	if l.Ticks < 2 {
		t.Errorf("%d lists were counted in %d entries", lists, l.Ticks+1)
	}
	l.Judge("maps over them")
	begun := 0
	for _, s := range l.Job(fsmtest.JobID("lists")).Steps {
		if s.State == record.TaskPending {
			begun++
		}
	}
	if begun != lists {
		t.Errorf("%d of %d maps have begun", begun, lists)
	}
	l.Replay(3)
}

// The cost of completing an item does not grow with the number of folds over its map, and every
// fold gets the right input.
func TestBudget_FoldsOverOneMap(t *testing.T) {
	l := fsmtest.NewLoad(t)
	const folds, items = 300, 100
	l.Do(fsmtest.OpenWorker("w", 1000, "t", "sum"))
	r := l.Do(fsmtest.Submit("folds", fsmtest.Build(t, "folds", func(b *dag.Builder) {
		m := b.Map("m", dag.Step{Task: "t", Input: dag.Input()})
		for i := range folds {
			b.Fold(fmt.Sprint("f", i), dag.Step{Task: "sum", Input: m, Options: dag.Options{FanIn: 1000}})
		}
		b.Output(dag.Result(fmt.Sprint("f", folds-1)))
	}), "["+strings.Repeat("1,", items-1)+"1]"))
	inputs := make(map[string]int)
	for len(r.Grants) > 0 || r.More {
		var done []*fsmpb.Command
		for _, g := range r.Grants {
			if g.Kind == "sum" {
				inputs[l.Input(g)]++
			}
			done = append(done, fsmtest.Complete(g, `1`))
		}
		r = l.Do(done...)
	}
	if j := l.Job(fsmtest.JobID("folds")); j.State != record.JobSuccess || len(inputs) != 1 ||
		inputs["["+strings.Repeat("1,", items-1)+"1]"] != folds {
		t.Errorf("the job is %s, and its folds had %d different inputs", j.State, len(inputs))
	}
	l.Judge("folds over one map")
}

// A grant does not carry a large item inline, and an entry that reads such items leaves the
// remaining grants to later entries.
func TestBudget_LargeItems(t *testing.T) {
	l := fsmtest.NewLoad(t)
	chunks, input := fsmtest.Upload("list", []byte(`["`+strings.Repeat("x", 4<<20)+`",2]`))
	for _, c := range chunks {
		l.Do(c)
	}
	c := fsmtest.Submit("items", wide(t, "items", 20, func(b *dag.Builder, name string) {
		b.Map(name, dag.Step{Task: "t", Input: dag.Input()})
	}), ``)
	c.GetSubmitJob().Input = input
	l.Do(c)
	l.Judge("large items")
	grants := l.Do(fsmtest.OpenWorker("w", 20, "t")).Grants
	for l.Last.More {
		grants = append(grants, l.Do().Grants...)
		l.Ticks++
	}
	if len(grants) != 20 || l.Ticks < 5 {
		t.Errorf("%d items were leased in %d entries", len(grants), l.Ticks)
	}
	for _, g := range grants {
		if _, large, err := l.M.GrantInput(&g, job.MaxInline); g.Task.Shard == 0 && (g.Input != nil || !large || err != nil) {
			t.Errorf("the lease of %s holds %d bytes: large %v, %v", g.Task, len(g.Input), large, err)
		}
	}
	l.Judge("their leases")
}

// Jobs from schedules that are due together, and from a backfill, are charged for the input that
// they read.
func TestBudget_Schedules(t *testing.T) {
	l := fsmtest.NewLoad(t)
	list := "[" + strings.Repeat(`{"name":"x","n":12345},`, 10_000) + "1]"
	g := dag.Encode(wide(t, "maps", 20, func(b *dag.Builder, name string) { b.Map(name, dag.Step{Task: "t", Input: dag.Input()}) }))
	const schedules = 100
	for i := range schedules {
		l.Do(fsmtest.Every(t, fmt.Sprint("s", i), 60_000, func(c *fsmpb.SetSchedule) { c.Graph, c.Input = g, fsmtest.Inline(list) }))
	}
	l.Wait(60_000)
	if n := l.M.State.TicksFired; n < schedules {
		t.Errorf("%d schedules have fired, not %d", n, schedules)
	}
	l.Judge("schedules on one minute")

	l.Now += 60 * 60_000
	a := l.Do(fsmtest.Backfill("s0", l.Now-3_000_000, l.Now)).Answers[0]
	if a.Made == 0 || a.NextMS == 0 {
		t.Errorf("the backfill made %d jobs and goes on at %d", a.Made, a.NextMS)
	}
}

// Each counter of Work is at least the amount of work that it measures, and at most ten times that.
func TestWork_CountsWhatAnEntryCausesToBeDone(t *testing.T) {
	wide := func(steps int) *dag.Graph {
		return fsmtest.Build(t, "wide", func(b *dag.Builder) {
			for i := range steps {
				b.Task(fmt.Sprint("s", i), dag.Step{Task: "t", Input: dag.Input()})
			}
			b.Output(dag.Result("s0"))
		})
	}
	long := "[" + strings.Repeat("1,", 50_000) + "1]"
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Submit("warm", wide(1), `1`), fsmtest.Submit("warm2", fsmtest.MapFold(t, 2, dag.Options{}), `[1]`))
	for _, c := range []struct {
		name  string
		work  nodestats.Work
		count func(nodestats.Work) int
		least int
	}{
		{"steps of a graph", h.Apply(fsmtest.Submit("a", wide(1000), `1`)).Work, func(w nodestats.Work) int { return w.Steps }, 1000},
		{
			"keys that are written", h.Apply(fsmtest.Submit("b", wide(1000), `1`)).Work,
			func(w nodestats.Work) int { return w.KeysWritten }, 1000,
		},
		{
			"steps of a job that is canceled", h.Apply(fsmtest.Cancel(fsmtest.JobID("a"))).Work,
			func(w nodestats.Work) int { return w.Steps }, 1000,
		},
		{
			"bytes of a list", h.Apply(fsmtest.Submit("c", fsmtest.MapFold(t, 2, dag.Options{}), long)).Work,
			func(w nodestats.Work) int { return w.BytesScanned }, len(long),
		},
		{
			"bytes that are written", h.Apply(fsmtest.Submit("d", fsmtest.Chain(t, 1), long)).Work,
			func(w nodestats.Work) int { return w.BytesWritten }, len(long),
		},
	} {
		if got := c.count(c.work); got < c.least || got > 10*c.least {
			t.Errorf("%s: counted %d of %d: %+v", c.name, got, c.least, c.work)
		}
	}
	if w := h.Apply(fsmtest.Submit("e", wide(1), `1`)).Work; w.Micros() > 100 || w.KeysWritten == 0 {
		t.Errorf("a small job takes %+v", w)
	}
}

// From cluster version 2 on, a step may depend on 5,000 others, and no entry of such a job is
// expensive.
func TestWide_AStepMayWaitForThousands(t *testing.T) {
	const others = 5000
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false // too slow for so many steps
	h.Apply(fsmtest.OpenWorker("w", 500, "t", "last"))
	c := fsmtest.Submit("a", fsmtest.Build(t, "wide", func(b *dag.Builder) {
		last := dag.Step{Task: "last", Input: dag.Input()}
		for i := range others {
			name := fmt.Sprint("s", i)
			b.Task(name, dag.Step{Task: "t", Input: dag.Input()})
			last.After = append(last.After, name)
		}
		b.Output(b.Task("last", last))
	}), "1")
	if r := h.Apply(c).Answers[0].Refusal; r == nil || !strings.Contains(r.Message, "cluster upgrade finish") {
		t.Fatalf("version 1 answers %+v", r)
	}
	h.Apply(kernel.FinishUpgrade(meta.Version))
	r := h.Apply(c)
	if r.Answers[0].Refusal != nil {
		t.Fatal(r.Answers[0].Refusal)
	}
	done := 0
	for len(r.Grants) > 0 {
		if m := r.Work.Micros(); m > 100_000 {
			t.Errorf("an entry takes about %d us", m)
		}
		var reports []*fsmpb.Command
		for _, g := range r.Grants {
			if g.Kind == "last" && done != others {
				t.Errorf("the last step began after %d of %d others", done, others)
			}
			reports = append(reports, fsmtest.Complete(g, "1"))
		}
		done += len(r.Grants)
		r = h.Apply(reports...)
	}
	if j := h.Job(fsmtest.JobID("a")); j.State != record.JobSuccess || done != others+1 {
		t.Errorf("%s after %d tasks", j.State, done)
	}
}
