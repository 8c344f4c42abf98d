package kernel_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/nodestats"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/webhooks"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// These tests check the work budget's guarantee: for any commands in any state, no entry costs much
// more than its budget, and all accepted work finishes. Every command has a scenario that makes it
// as expensive as possible. The budget and the sizes are a hundredth of the real ones.

const (
	scenarioBudget = 2000 // the budget of an entry
	// maxEntryCost is the most that an entry may cost. Timers, commands and grants have one budget
	// each, and worker reports are applied regardless. Most entries use only part of these, which
	// leaves room for the operations that overrun a budget.
	maxEntryCost  = 4 * scenarioBudget
	scenarioSteps = 50
	scenarioJobs  = 100 // with scenarioSteps each, they exceed ten budgets
	// commandsPerEntry limits an entry, because worker reports are applied even beyond the budget.
	commandsPerEntry = 100
	// scenarioSlots is the size of a worker. When it is lost, one entry requeues all of its tasks.
	scenarioSlots = 200
)

// charged converts an entry's work to the units of the budget.
func charged(w nodestats.Work) int {
	return w.Micros() - w.BytesScanned/200 + w.BytesScanned/txn.ReadBytesPerCost
}

// scenario prepares a state, and returns commands that are expensive in that state.
type scenario func(w *fixture) []*fsmpb.Command

// fixture builds the state of a scenario. It appends n to all names, so that several scenarios can
// share a machine.
type fixture struct {
	*fsmtest.Load
	n         int
	schedules []string
}

func (w *fixture) name(s string) string { return fmt.Sprint(s, w.n) }

// all applies commands in as few entries as the budget allows, and proposes deferred ones again as
// the leader does. Afterwards w.Grants holds the resulting grants.
func (w *fixture) all(cmds ...*fsmpb.Command) {
	w.T.Helper()
	w.Grants = nil
	for len(cmds) > 0 {
		n := min(len(cmds), commandsPerEntry)
		r := w.Do(cmds[:n]...)
		var left []*fsmpb.Command
		for i, a := range r.Answers {
			if a.Again {
				left = append(left, cmds[i])
			}
		}
		if len(left) == n {
			w.T.Fatal("an entry has taken none of its commands")
		}
		cmds = append(left, cmds[n:]...)
	}
	for w.Last.More {
		w.Do()
	}
}

// jobs submits jobs of many parallel steps. If change is not nil, it edits each submission.
func (w *fixture) jobs(change func(i int, c *fsmpb.SubmitJob)) (ids []record.JobID) {
	var cmds []*fsmpb.Command
	graph := fsmtest.Build(w.T, w.name("wide"), func(b *dag.Builder) {
		first := b.Task("first", dag.Step{
			Task: w.name("first"), Input: dag.Input(), Options: dag.Options{Queue: w.name("q"), HeartbeatMS: 60_000},
		})
		for i := range scenarioSteps - 1 {
			b.Task(fmt.Sprint("s", i), dag.Step{Task: w.name("t"), Input: dag.Input(), Options: dag.Options{Queue: w.name("q")}})
		}
		b.Output(first)
	})
	for i := range scenarioJobs {
		name := fmt.Sprint(w.name("job"), "-", i)
		c := fsmtest.Submit(name, graph, `1`)
		if change != nil {
			change(i, c.GetSubmitJob())
		}
		cmds = append(cmds, c)
		ids = append(ids, fsmtest.JobID(name))
	}
	w.all(cmds...)
	return ids
}

func (w *fixture) worker(slots uint32, kinds ...string) {
	c := fsmtest.OpenWorker(w.name("w")+strings.Join(kinds, ","), slots)
	o := c.GetOpenSession()
	o.Queues = []*fsmpb.QueueSlots{{Queue: w.name("q"), Slots: slots}}
	for _, k := range kinds {
		o.Kinds = append(o.Kinds, &fsmpb.TaskKind{Name: w.name(k)})
	}
	w.all(c)
}

// startedJobs submits jobs and leases the first step of each.
func (w *fixture) startedJobs() (ids []record.JobID, grants []txn.Grant) {
	ids = w.jobs(nil)
	w.worker(scenarioJobs, "first")
	if len(w.Grants) != scenarioJobs {
		w.T.Fatalf("%d leases, not %d", len(w.Grants), scenarioJobs)
	}
	return ids, w.Grants
}

// failedJobs returns jobs that are in the dead-letter queue.
func (w *fixture) failedJobs() []record.JobID {
	ids, grants := w.startedJobs()
	w.all(each(grants, func(g txn.Grant) *fsmpb.Command { return fsmtest.Failure(g, "dead", true) })...)
	w.Wait(100)
	return ids
}

func (w *fixture) batch() string {
	name := w.name("batch")
	w.all(fsmtest.CreateBatchCmd(&fsmpb.CreateBatch{Batch: fsmtest.NewBatch(w.T, name).Batch, Namespace: "default"}))
	w.jobs(func(_ int, c *fsmpb.SubmitJob) {
		id := fsmtest.JobID(name)
		c.Options, _ = proto.Marshal(&fsmpb.JobOptions{Batch: id[:]})
	})
	return name
}

func each[T any](all []T, f func(T) *fsmpb.Command) (cmds []*fsmpb.Command) {
	for _, x := range all {
		cmds = append(cmds, f(x))
	}
	return cmds
}

// longList returns a list with few items but many bytes.
func longList() string { return `["` + strings.Repeat("x", 64<<10) + `",2,3]` }

func (w *fixture) schedule(ms int64) string {
	name := fmt.Sprint(w.name("schedule"), "-", len(w.schedules))
	g := wide(w.T, w.name("maps"), 5, func(b *dag.Builder, step string) {
		b.Map(step, dag.Step{Task: w.name("t"), Input: dag.Input(), Options: dag.Options{Queue: w.name("q")}})
	})
	w.all(fsmtest.Every(w.T, name, ms, func(c *fsmpb.SetSchedule) {
		c.Graph = dag.Encode(g)
		c.Input = fsmtest.Inline(longList())
		c.Overlap = fsmpb.Overlap_OVERLAP_ALLOW
	}))
	w.schedules = append(w.schedules, name)
	return name
}

// deliveries creates an endpoint with many failed deliveries, and returns its name.
func (w *fixture) deliveries() string {
	name := w.name("endpoint")
	w.all(fsmtest.SetEndpoint(name))
	var cmds []*fsmpb.Command
	for range 5 * scenarioJobs {
		cmds = append(cmds, fsmtest.ChangeHook(fsmtest.EndpointName("default", name), fsmpb.WebhookChange_WEBHOOK_CHANGE_TEST))
	}
	w.all(cmds...)
	w.all(each(w.Harness.Deliveries(name), func(d *webhooks.DeliveryView) *fsmpb.Command { return fsmtest.ReportOf(d, 410, 0) })...)
	w.all(fsmtest.ChangeHook(fsmtest.EndpointName("default", name), fsmpb.WebhookChange_WEBHOOK_CHANGE_RESUME))
	return name
}

// partitions submits tasks with a thousand fairness keys, and returns the limit that holds them
// back.
func (w *fixture) partitions() *fsmpb.Limit {
	l := &fsmpb.Limit{Namespace: "default", Scope: fsmpb.LimitScope_LIMIT_SCOPE_QUEUE, Name: w.name("q"), PerPartition: true,
		Kind: fsmpb.LimitKind_LIMIT_KIND_RATE, N: 1, PeriodMs: 3_600_000}
	w.all(fsmtest.SetLimitOf(l))
	g := fsmtest.Build(w.T, w.name("p"), func(b *dag.Builder) {
		b.Output(b.Task("s", dag.Step{Task: w.name("t"), Input: dag.Input(), Options: dag.Options{Queue: w.name("q")}}))
	})
	var cmds []*fsmpb.Command
	for i := range 2 * 10 * scenarioJobs {
		cmds = append(cmds, fsmtest.With(fsmtest.Submit(fmt.Sprint(w.name("p"), "-", i), g, `1`),
			&fsmpb.JobOptions{Partition: fmt.Sprint("p", i/2)}))
	}
	w.all(cmds...)
	w.worker(scenarioSlots, "t")
	return l
}

func (w *fixture) redrive() *fsmpb.Command {
	w.failedJobs()
	id := fsmtest.JobID(w.name("redrive"))
	return &fsmpb.Command{Kind: &fsmpb.Command_StartRedrive{
		StartRedrive: &fsmpb.StartRedrive{Id: id[:], Namespace: "default", Jobs: 1000, PeriodMs: 100},
	}}
}

func one(c *fsmpb.Command) []*fsmpb.Command { return []*fsmpb.Command{c} }

// gates leases one step of each of many jobs, on which all other steps of that job wait. It returns
// the reports that end builds for those leases.
func (w *fixture) gates(end func(txn.Grant) *fsmpb.Command) []*fsmpb.Command {
	g := fsmtest.Build(w.T, w.name("gate"), func(b *dag.Builder) {
		o := dag.Options{Queue: w.name("q")}
		b.Output(b.Task("gate", dag.Step{Task: w.name("gate"), Input: dag.Input(), Options: o}))
		for i := range scenarioSteps {
			b.Task(fmt.Sprint("s", i), dag.Step{Task: w.name("t"), Input: dag.Input(), After: []string{"gate"}, Options: o})
		}
	})
	var cmds []*fsmpb.Command
	for i := range scenarioJobs {
		cmds = append(cmds, fsmtest.Submit(fmt.Sprint(w.name("gate"), "-", i), g, `1`))
	}
	w.all(cmds...)
	w.worker(scenarioJobs, "gate")
	return each(w.Grants, end)
}

// finish checks that all accepted work ends: it runs every remaining task, lets the retention
// period pass, and expects every job to be purged.
func (w *fixture) finish(all ...*fixture) {
	w.T.Helper()
	var cmds []*fsmpb.Command
	for _, s := range all {
		for _, name := range s.schedules {
			cmds = append(cmds, fsmtest.Unschedule(name))
		}
	}
	for _, id := range w.M.SessionIDs() { // one per entry, because closing a session ignores the budget
		w.all(fsmtest.CloseWorker(id, false))
	}
	for _, q := range w.M.Names.Queues {
		// In a mixed run, the pause may come after the resume. A namespace that is being deleted
		// resumes its own queues.
		if q != nil && q.Paused && q.Namespace == "default" {
			cmds = append(cmds, fsmtest.ResumeQ(q.Name))
		}
	}
	w.all(cmds...)
	c := fsmtest.OpenWorker("end", scenarioSlots, "end")
	o := c.GetOpenSession()
	o.Slots, o.Queues = scenarioSlots, []*fsmpb.QueueSlots{{Queue: "end", Slots: 1}}
	for _, q := range w.M.Names.Queues {
		if q != nil {
			o.Queues = append(o.Queues, &fsmpb.QueueSlots{Queue: q.Name, Slots: 1})
		}
	}
	for _, k := range w.M.Names.Kinds {
		if k != nil {
			o.Kinds = append(o.Kinds, &fsmpb.TaskKind{Name: k.Name, Types: k.Types})
		}
	}
	w.all(c)
	for n := 0; w.M.Names.Total.Jobs > 0 || len(w.Grants) > 0; n++ {
		if n == 5000 {
			w.T.Fatalf("%d jobs do not end", w.M.Names.Total.Jobs)
		}
		w.all(each(w.Grants, func(g txn.Grant) *fsmpb.Command { return fsmtest.Complete(g, `1`) })...)
		if len(w.Grants) == 0 {
			w.Wait(10_000) // for timers
		}
	}
	w.Wait(8 * 24 * 3_600_000)
	if s := &w.M.State; s.JobsPurged != s.JobsSubmitted {
		w.T.Errorf("%d jobs were submitted and %d have gone when their retention had ended", s.JobsSubmitted, s.JobsPurged)
	}
	if err := w.M.Check(); err != nil {
		w.T.Error(err)
	}
}

// listening submits jobs that wait for a signal, which then starts many steps.
func (w *fixture) listening() (ids []record.JobID) {
	g := fsmtest.Build(w.T, w.name("listens"), func(b *dag.Builder) {
		o := dag.Options{Queue: w.name("q")}
		s := b.Signal("s", dag.Step{Task: "go", Input: dag.Input(), Options: dag.Options{Queue: o.Queue, WithinMS: 60_000}})
		for i := range scenarioSteps {
			b.Task(fmt.Sprint("p", i), dag.Step{
				Task: w.name("t"), Input: s, Options: o,
				When: []dag.Condition{{Of: dag.Pick(s, "/value"), Is: []dag.Raw{dag.Raw("1")}}},
			})
		}
		b.Map("m", dag.Step{Task: w.name("t"), Input: dag.Input(), After: []string{"s"}, Options: o})
		b.Output(s)
	})
	var jobs []*fsmpb.Command
	for i := range scenarioJobs {
		name := fmt.Sprint(w.name("listens"), "-", i)
		jobs, ids = append(jobs, fsmtest.Submit(name, g, longList())), append(ids, fsmtest.JobID(name))
	}
	w.all(jobs...)
	return ids
}

// checkCost fails the test if any entry has cost too much.
func (w *fixture) checkCost() {
	w.T.Helper()
	if took := charged(w.Worst); took > maxEntryCost {
		w.T.Errorf("an entry has taken %d, and %d are allowed: %+v", took, maxEntryCost, w.Worst)
	}
}

func newFixture(t *testing.T) *fixture {
	w := &fixture{Load: fsmtest.NewLoad(t)}
	txn.EntryBudget = scenarioBudget
	w.Measure = charged
	return w
}

// TestBudget_MixedCommands runs four random scenarios on one machine, with their commands
// interleaved.
func TestBudget_MixedCommands(t *testing.T) {
	names := slices.Sorted(maps.Keys(scenarios))
	seeds := uint64(2)
	if testrun.Nightly() {
		seeds = 8
	}
	for seed := range seeds {
		r := rand.New(rand.NewPCG(seed, 0))
		var mix []string
		for range 4 {
			mix = append(mix, names[r.IntN(len(names))])
		}
		t.Run(strings.Join(mix, " "), func(t *testing.T) {
			w := newFixture(t)
			w.Mixed = true
			var all []*fixture
			var cmds []*fsmpb.Command
			for n, name := range mix {
				s := &fixture{Load: w.Load, n: n}
				all = append(all, s)
				for _, c := range scenarios[name](s) {
					cmds = slices.Insert(cmds, r.IntN(len(cmds)+1), c)
				}
			}
			w.M.Forget()
			w.all(cmds...)
			w.finish(all...)
			w.checkCost()
		})
	}
}
