package featuretest

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// driver simulates a worker whose tasks finish when the test says so. A task is named by its kind
// and its input, as in "do1", and a compensation task by its kind alone.
type driver struct {
	*fsmtest.Harness
	running map[string]txn.Grant
	jobOf   map[string]record.JobID // the job that last ran a task
}

func newDriver(t *testing.T, version uint32) *driver {
	d := &driver{fsmtest.NewHarness(t), map[string]txn.Grant{}, map[string]record.JobID{}}
	d.Apply(kernel.FinishUpgrade(version), fsmtest.OpenWorker("w", 100, "do", "undo", "ship", "last"))
	t.Cleanup(func() {
		if !t.Failed() {
			d.Replay(5)
		}
	})
	return d
}

// do applies commands in one entry, followed by enough entries, a millisecond apart, for the timers
// to finish.
func (d *driver) do(commands ...*fsmpb.Command) {
	d.T.Helper()
	for range 12 {
		commands = d.entry(commands...)
		d.Now++
	}
}

// entry applies one entry. It returns the commands that release the leases it revoked.
func (d *driver) entry(commands ...*fsmpb.Command) (releases []*fsmpb.Command) {
	d.T.Helper()
	r := d.Apply(commands...)
	for i, a := range r.Answers {
		if a.Refusal != nil && commands[i].GetReleaseTask() == nil {
			d.T.Fatalf("%v: %v", commands[i], a.Refusal)
		}
	}
	for _, v := range r.Revokes {
		for name, g := range d.running {
			if g.Fence == v.Fence {
				releases = append(releases, fsmtest.Release(g))
				delete(d.running, name)
			}
		}
	}
	for _, g := range r.Grants {
		name := g.Kind
		if name != "undo" {
			name += d.Input(g)
		}
		d.running[name], d.jobOf[name] = g, g.Task.Job
	}
	return releases
}

func (d *driver) wait(ms int64) {
	d.T.Helper()
	d.Now += ms
	d.do()
}

func (d *driver) take(name string) txn.Grant {
	d.T.Helper()
	g, ok := d.running[name]
	if !ok {
		d.T.Fatalf("%s is not running; these are: %s", name, d.names())
	}
	delete(d.running, name)
	return g
}

// finish completes tasks one after the other. Each returns its input.
func (d *driver) finish(names ...string) {
	d.T.Helper()
	for _, name := range names {
		g := d.take(name)
		d.do(fsmtest.Complete(g, d.Input(g)))
	}
}

func (d *driver) fail(name string) {
	d.T.Helper()
	d.do(fsmtest.Rejection(d.take(name), name+" broke"))
}

func (d *driver) names() string {
	var names []string
	for name := range d.running {
		names = append(names, name)
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

func (d *driver) wantRunning(want string) {
	d.T.Helper()
	if got := d.names(); got != want {
		d.T.Fatalf("running: %q, want %q", got, want)
	}
}

func (d *driver) wantState(id record.JobID, want record.JobState) {
	d.T.Helper()
	if j := d.Job(id); j.State != want {
		d.T.Fatalf("job %s is %s, want %s: %+v", id, j.State, want, j.Error)
	}
}

func (d *driver) wantResult(want string) {
	d.T.Helper()
	d.wantState(jobA, record.JobSuccess)
	if got := d.Result(jobA); got != want {
		d.T.Fatalf("result %s, want %s", got, want)
	}
}

func (d *driver) exists(id record.JobID) bool {
	v := d.M.View()
	defer v.Close()
	_, err := v.Job(id)
	if err != nil && !errors.Is(err, job.ErrNotFound) {
		d.T.Fatal(err)
	}
	return err == nil
}

// plainGraph runs the task "do".
func plainGraph(t *testing.T) *dag.Graph {
	return fsmtest.Build(t, "plain", func(b *dag.Builder) {
		b.Output(b.Task("do", dag.Step{Task: "do", Input: dag.Input()}))
	})
}

// sagaGraph runs "do", which "undo" compensates, and then "ship".
func sagaGraph(t *testing.T) *dag.Graph {
	return fsmtest.Build(t, "saga", func(b *dag.Builder) {
		done := b.Task("do", dag.Step{Task: "do", Input: dag.Input(), Undo: &dag.Undo{Task: "undo"}})
		b.Output(b.Task("ship", dag.Step{Task: "ship", Input: done}))
	})
}

// parent runs a child workflow in a step of kind dag.StepJob or dag.StepJobs. If last is set, the
// task "last" follows, with the input 0.
func parent(t *testing.T, kind dag.StepKind, child *dag.Graph, o dag.Options, last bool) *dag.Graph {
	return fsmtest.Build(t, "parent", func(b *dag.Builder) {
		add := b.Job
		if kind == dag.StepJobs {
			add = b.Jobs
		}
		b.Output(add("child", child, dag.Step{Input: dag.Input(), Options: o}))
		if last {
			b.Task("last", dag.Step{Task: "last", Input: dag.Const([]byte("0")), After: []string{"child"}})
		}
	})
}
