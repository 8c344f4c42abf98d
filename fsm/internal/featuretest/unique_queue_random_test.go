package featuretest

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

var (
	lockSeed      = flag.Uint64("seed", 0, "first seed of TestLock_RandomFamilies")
	lockHistories = flag.Uint64("histories", 12, "number of its histories")
)

// member is what the test knows about a job, without looking at any record of a key.
type member struct {
	above  record.JobID // its parent, or the job that it compensates
	key    string       // of its own; a compensation job works for the job above it
	worked bool         // a task has run under its key since it last ended
}

// families runs random jobs with locks at several depths, and watches their tasks.
type families struct {
	*fsmtest.Harness
	r       *rand.Rand
	jobs    map[record.JobID]*member
	ids     []record.JobID
	running []txn.Grant
}

// owners maps each key that a job's tasks run under to the job that has it.
func (f *families) owners(id record.JobID) map[string]record.JobID {
	all := map[string]record.JobID{}
	for ; !id.IsZero(); id = f.jobs[id].above {
		if key := f.jobs[id].key; key != "" {
			all[key] = id
		}
	}
	return all
}

func (f *families) apply(cmds ...*fsmpb.Command) {
	r := f.Apply(cmds...)
	f.M.Settle()
	for i, c := range cmds {
		if id := c.GetRetryJob().GetJob(); id != nil && r.Answers[i].Refusal == nil {
			f.T.Logf("%s is retried", record.JobID(id))
		}
	}
	for _, id := range r.Touched {
		j := job.ReadJob(f.M.Disk, id)
		if j != nil && f.jobs[id] == nil {
			m := new(member)
			copy(m.above[:], slices.Concat(j.Opts.Parent, j.Opts.UndoOf))
			if len(j.Opts.UndoOf) == 0 {
				m.key = j.Opts.Unique.GetKey()
			}
			f.T.Logf("%s is a job of %s below %s, with the key %q", id, f.Job(id).Workflow, m.above, m.key)
			f.jobs[id], f.ids = m, append(f.ids, id)
		}
	}
	for _, done := range r.Finished {
		f.T.Logf("%s ends as %s", done.Job, done.State)
		f.jobs[done.Job].worked = false
	}
	for _, g := range r.Grants {
		f.T.Logf("%s runs step %s", g.Task.Job, g.Step)
		for key, owner := range f.owners(g.Task.Job) { // Order-independent: only checks.
			for _, other := range f.running {
				if o, ok := f.owners(other.Task.Job)[key]; ok && o != owner {
					f.T.Fatalf("tasks of %s and %s run at once under the key %s", owner, o, key)
				}
			}
			for _, id := range f.ids {
				if m := f.jobs[id]; m.key == key && m.worked && id != owner {
					f.T.Fatalf("%s runs in the middle of %s under the key %s", owner, id, key)
				}
			}
			j := job.ReadJob(f.M.Disk, owner)
			f.jobs[owner].worked = j != nil && !j.State.Ended()
		}
		f.running = append(f.running, g)
	}
}

// report ends a random task.
func (f *families) report(failures int) {
	if len(f.running) == 0 {
		return
	}
	n := f.r.IntN(len(f.running))
	g := f.running[n]
	f.running = slices.Delete(f.running, n, n+1)
	if f.r.IntN(10) < failures {
		f.apply(fsmtest.Failure(g, "no", true))
	} else {
		f.apply(fsmtest.Complete(g, "0"))
	}
}

// Two jobs never work under one key at once or in turns, whatever is canceled, retried or
// compensated, and every queue empties in the end. Children lock only keys that top-level jobs
// with children do not have, so no history can deadlock.
func TestLock_RandomFamilies(t *testing.T) {
	inner := dag.Options{LockScope: "locks", LockBy: "/inner"}
	then := func(name string, first func(b *dag.Builder)) *dag.Graph {
		return fsmtest.Build(t, name, func(b *dag.Builder) {
			first(b)
			b.Output(b.Task("last", dag.Step{Task: "t", Input: dag.Input(), After: []string{"first"}}))
		})
	}
	leaves := []*dag.Graph{fsmtest.OneStep(t, dag.Options{}), uniqueSaga(t), parentOf(t, uniqueSaga(t), dag.Options{}), parentOf(t, fsmtest.Chain(t, 2), dag.Options{})}
	graphs := slices.Clone(leaves)
	for _, leaf := range leaves {
		graphs = append(graphs,
			then("one", func(b *dag.Builder) { b.Job("first", leaf, dag.Step{Input: dag.Input(), Options: inner}) }),
			then("each", func(b *dag.Builder) {
				b.Jobs("first", leaf, dag.Step{Input: dag.Pick(dag.Input(), "/items"), Options: inner})
			}))
	}
	for seed := *lockSeed; seed < *lockSeed+*lockHistories; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			f := &families{Harness: fsmtest.NewHarness(t), r: rand.New(rand.NewPCG(seed, 1)), jobs: map[record.JobID]*member{}}
			f.M.Opts.CheckInvariants = seed%4 == 0
			f.apply(kernel.FinishUpgrade(meta.Version), fsmtest.OpenWorker("w", 50, "t", "u"))
			for n := range 150 {
				f.step(fmt.Sprint("job", n), graphs, len(leaves))
			}
			for idle := 0; idle < 10; idle++ {
				if len(f.running) > 0 {
					idle = 0
				}
				f.report(0)
				f.Now += 1000
				f.apply()
			}
			if err := f.M.Check(); err != nil || f.Count(record.TagUnique)+f.Count(record.TagKeyQueue) > 0 {
				t.Fatalf("keys are still held, or: %v\n%s", err, f.M.Dump())
			}
		})
	}
}

// step does one random thing. The first leaves of the graphs have no locks inside.
func (f *families) step(name string, graphs []*dag.Graph, leaves int) {
	switch n := f.r.IntN(20); {
	case n < 2 || len(f.ids) == 0:
		i := f.r.IntN(len(graphs))
		c := fsmtest.Submit(name, graphs[i], `{"inner":"x","items":[{"inner":"x"},{"inner":"y"},{"inner":"x"}]}`)
		if i < leaves {
			c = fsmtest.Unique(c, waitFor([]string{"x", "outer"}[f.r.IntN(2)]))
		} else if f.r.IntN(2) == 0 {
			c = fsmtest.Unique(c, waitFor("outer"))
		}
		f.apply(c)
	case n < 10:
		f.report(3)
	case n < 11:
		f.apply(fsmtest.Cancel(f.ids[f.r.IntN(len(f.ids))]))
	case n < 15:
		f.apply(fsmtest.Retry(f.ids[f.r.IntN(len(f.ids))]))
	default:
		f.Now += []int64{1, 1, 1000}[f.r.IntN(3)]
		f.apply()
	}
}
