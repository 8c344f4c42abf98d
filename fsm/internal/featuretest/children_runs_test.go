package featuretest

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	jobs "github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/tasklog"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/view"
)

// loop runs the task "do" on its previous result, until that is 0.
func loop(t *testing.T, undo *dag.Undo) *dag.Graph {
	return fsmtest.Build(t, "loop", func(b *dag.Builder) {
		n := b.Task("do", dag.Step{Task: "do", Input: dag.Input(), Undo: undo, Options: dag.Options{Retry: dag.Retry{FirstMS: 1}}})
		b.Again(dag.Again{When: []dag.Condition{{Of: n, Is: []dag.Raw{dag.Raw("0")}, Not: true}}, Input: n})
		b.Output(n)
	})
}

// attempts lists a job's attempts as "run:shard:outcome", reading pages of the given size.
func (d *driver) attempts(f view.AttemptFilter, pageSize int) (all []string) {
	d.T.Helper()
	v := d.M.View()
	defer v.Close()
	for after := (view.AttemptToken{}); ; {
		page, next, err := v.Attempts(jobA, f, after, pageSize)
		if err != nil {
			d.T.Fatal(err)
		}
		for _, a := range page {
			all = append(all, fmt.Sprint(a.Run, ":", a.Ref.Shard, ":", a.Why, a.Error.GetMessage()))
		}
		if after = next; next == (view.AttemptToken{}) {
			return all
		}
	}
}

func (d *driver) logs() (all []string) {
	d.T.Helper()
	v := d.M.View()
	defer v.Close()
	page, err := v.Logs(jobA, tasklog.LogFilter{}, 0, 1000)
	if err != nil {
		d.T.Fatal(err)
	}
	for _, l := range page.Lines {
		all = append(all, fmt.Sprint(l.Run, ":", l.Text))
	}
	return all
}

func TestAgain_KeepsTheLogAndTheAttemptsOfRecentRuns(t *testing.T) {
	const runs = jobs.PastRunsKept + 3
	for _, logged := range []bool{true, false} { // a job without a log is purged key by key
		d := newDriver(t, meta.Version)
		d.entry(fsmtest.Submit("a", loop(t, nil), strconv.Itoa(runs)))
		var attempts, lines []string
		for run := range runs {
			task, kept := "do"+strconv.Itoa(runs-run), runs-1-run <= jobs.PastRunsKept
			if run%20 == 0 {
				d.entry(fsmtest.Failure(d.take(task), " no", false))
				d.Now += 10
				d.entry()
				if kept {
					attempts = append(attempts, fmt.Sprint(run, ":0:ERROR no"))
				}
			}
			g := d.take(task)
			if logged {
				d.entry(fsmtest.LogLines(g, task))
				lines = append(lines, fmt.Sprint(run, ":", task))
			}
			d.entry(fsmtest.Complete(g, strconv.Itoa(runs-run-1)))
			d.Now += 100
			d.entry()
			if kept {
				attempts = append(attempts, fmt.Sprint(run, ":0:SUCCESS"))
			}
		}
		d.wantResult("0")
		for _, pageSize := range []int{1, 7, 1000} {
			if got := d.attempts(view.AttemptFilter{EarlierRuns: true}, pageSize); !slices.Equal(got, attempts) {
				t.Fatalf("attempts in pages of %d: %q\nwant %q", pageSize, got, attempts)
			}
		}
		if got := d.attempts(view.AttemptFilter{}, 1); !slices.Equal(got, attempts[len(attempts)-1:]) {
			t.Errorf("attempts of the last run: %q", got)
		}
		if got := d.logs(); !slices.Equal(got, lines) {
			t.Errorf("log: %q\nwant %q", got, lines)
		}
		d.do(fsmtest.Purge(jobA))
		if n := d.Own("a"); n != 0 {
			t.Errorf("the purge has left %d keys", n)
		}
	}
}

// A run of this size is deleted by range, which must spare the log.
func TestAgain_KeepsALimitedHistoryOfALargeRun(t *testing.T) {
	d := newDriver(t, meta.Version)
	g := fsmtest.Build(t, "pages", func(b *dag.Builder) {
		m := b.Map("m", dag.Step{Task: "do", Input: dag.Input(), Options: dag.Options{Tolerate: 1}})
		b.Again(dag.Again{When: []dag.Condition{{Of: dag.Pick(m, "/0"), Is: []dag.Raw{dag.Raw("1")}}}, Input: dag.Const([]byte("[2]"))})
		b.Output(m)
	})
	const items = 600
	d.Run(t, d.Apply(fsmtest.Submit("a", g, "[1"+strings.Repeat(",1", items-1)+"]")), func(g txn.Grant, in string) *fsmpb.Command {
		if g.Task.Shard == items-1 {
			d.Apply(fsmtest.LogLines(g, "last"))
			return fsmtest.Failure(g, " no", true)
		}
		return fsmtest.Complete(g, in)
	})
	d.wait(100)
	d.do(fsmtest.LogLines(d.running["do2"], "next"))
	got := d.attempts(view.AttemptFilter{EarlierRuns: true}, 1000)
	if len(got) != jobs.PastAttemptsKept+1 || got[len(got)-2] != "0:599:ERROR no" {
		t.Errorf("%d attempts: %q", len(got), got)
	}
	if got := d.logs(); !slices.Equal(got, []string{"0:last", "1:next"}) {
		t.Errorf("log: %q", got)
	}
}

func TestUndoScope_SaysWhatIsNotCompensated(t *testing.T) {
	withFinally := func(undo *dag.Undo) *dag.Graph {
		return fsmtest.Build(t, "finally", func(b *dag.Builder) {
			done := b.Task("do", dag.Step{Task: "do", Input: dag.Input(), Undo: undo})
			b.Task("finally", dag.Step{Task: "undo", Input: dag.Input(), Finally: true})
			b.Output(b.Task("last", dag.Step{Task: "last", Input: done}))
		})
	}
	undo := &dag.Undo{Task: "undo"}
	for name, c := range map[string]struct {
		graph *dag.Graph
		runs  int
		want  view.UndoScope
	}{
		"saga with finally": {withFinally(undo), 1, view.UndoScope{}},
		"only finally":      {withFinally(nil), 1, view.UndoScope{FinallyOnly: true}},
		"loop of one run":   {parent(t, dag.StepJob, loop(t, undo), dag.Options{}, true), 1, view.UndoScope{}},
		"loop":              {parent(t, dag.StepJob, nested(t, loop(t, undo)), dag.Options{}, true), 3, view.UndoScope{EarlierRuns: true}},
	} {
		d := newDriver(t, meta.Version)
		d.do(fsmtest.Submit("a", c.graph, strconv.Itoa(c.runs)))
		for n := c.runs; n > 0; n-- {
			d.do(fsmtest.Complete(d.take("do"+strconv.Itoa(n)), strconv.Itoa(n-1)))
			d.wait(100)
		}
		d.fail("last0")
		for {
			if got := d.Job(jobA).UndoScope; got != c.want {
				t.Errorf("%s, %s: %+v, want %+v", name, d.Job(jobA).Undo.State, got, c.want)
			}
			if d.names() == "" {
				break
			}
			d.finish("undo")
		}
	}
}
