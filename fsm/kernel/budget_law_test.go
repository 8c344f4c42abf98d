package kernel_test

import (
	"crypto/sha256"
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
	"github.com/fanfold/fanfold/fsm/internal/samples"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/webhooks"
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
func charged(w kernel.Work) int {
	return w.Micros() - w.BytesScanned/200 + w.BytesScanned/kernel.ReadPerCost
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
		first := b.Task("first", dag.Step{Task: w.name("first"), Input: dag.Input(), Options: dag.Options{Queue: w.name("q"), HeartbeatMS: 60_000}})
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
func (w *fixture) startedJobs() (ids []record.JobID, grants []kernel.Grant) {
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
	w.all(each(grants, func(g kernel.Grant) *fsmpb.Command { return fsmtest.Failure(g, "dead", true) })...)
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
		cmds = append(cmds, fsmtest.With(fsmtest.Submit(fmt.Sprint(w.name("p"), "-", i), g, `1`), &fsmpb.JobOptions{Partition: fmt.Sprint("p", i/2)}))
	}
	w.all(cmds...)
	w.worker(scenarioSlots, "t")
	return l
}

func (w *fixture) redrive() *fsmpb.Command {
	w.failedJobs()
	id := fsmtest.JobID(w.name("redrive"))
	return &fsmpb.Command{Kind: &fsmpb.Command_StartRedrive{StartRedrive: &fsmpb.StartRedrive{Id: id[:], Namespace: "default", Jobs: 1000, PeriodMs: 100}}}
}

func one(c *fsmpb.Command) []*fsmpb.Command { return []*fsmpb.Command{c} }

// scenarios has the scenario of each command, keyed by its field name in fsmpb.Command.
var scenarios = withSamples(map[string]scenario{
	"submit_job": func(w *fixture) (cmds []*fsmpb.Command) {
		list := longList()
		for i := range scenarioJobs {
			g := fsmtest.Build(w.T, w.name("all"), func(b *dag.Builder) {
				o := dag.Options{Queue: w.name("q")}
				m := b.Map("m", dag.Step{Task: w.name("t"), Input: dag.Input(), Options: dag.Options{Queue: w.name("q"), MaxParallel: 5}})
				for i := range 20 {
					b.Fold(fmt.Sprint("f", i), dag.Step{Task: w.name("t"), Input: m, Options: dag.Options{Queue: w.name("q"), FanIn: 1000}})
				}
				for i := range scenarioSteps {
					b.Task(fmt.Sprint("p", i), dag.Step{Task: w.name("t"), Input: dag.Input(), Options: dag.Options{Queue: o.Queue, PartitionBy: fmt.Sprint("/", i)}})
				}
				b.Output(dag.Result("p0"))
			})
			cmds = append(cmds, fsmtest.Submit(fmt.Sprint(w.name("all"), "-", i), g, list))
			if i == 4 { // five such jobs are enough work for many entries
				break
			}
		}
		return cmds
	},
	"pause_job": func(w *fixture) []*fsmpb.Command {
		ids := w.jobs(nil)
		w.all(each(ids, func(id record.JobID) *fsmpb.Command { return fsmtest.Pause(id, "") })...)
		return each(ids, fsmtest.Resume)
	},
	"bind_job": func(w *fixture) []*fsmpb.Command {
		ids := w.jobs(nil)
		w.all(each(ids, func(id record.JobID) *fsmpb.Command { return fsmtest.Bind(id, "v1") })...)
		return each(ids, func(id record.JobID) *fsmpb.Command { return fsmtest.Bind(id, "") })
	},
	"set_map": func(w *fixture) []*fsmpb.Command {
		g := fsmtest.Build(w.T, w.name("maps"), func(b *dag.Builder) {
			b.Output(b.Map("m", dag.Step{Task: w.name("t"), Input: dag.Input(), Options: dag.Options{Queue: w.name("q"), MaxParallel: 1}}))
		})
		var jobs, sets []*fsmpb.Command
		for i := range scenarioJobs {
			name := fmt.Sprint(w.name("maps"), "-", i)
			jobs, sets = append(jobs, fsmtest.Submit(name, g, longList())), append(sets, fsmtest.SetMap(fsmtest.JobID(name), "m", dag.MaxParallel, 1))
		}
		w.all(jobs...)
		return sets
	},
	"retry_job": func(w *fixture) []*fsmpb.Command { return each(w.failedJobs(), fsmtest.Retry) },
	"start_job": func(w *fixture) []*fsmpb.Command {
		return each(w.jobs(func(_ int, c *fsmpb.SubmitJob) { c.NotBeforeMs = w.Wall() + 1_000_000 }), func(id record.JobID) *fsmpb.Command { return fsmtest.Start(id, 0, 0) })
	},
	"send_signal": func(w *fixture) []*fsmpb.Command {
		return each(w.listening(), func(id record.JobID) *fsmpb.Command { return fsmtest.Signal(id, "", "k", `1`) })
	},
	"create_link": func(w *fixture) []*fsmpb.Command {
		ids := w.listening()
		for i := range 100 { // the maximum per job; they expire, so the next link evicts them
			w.all(each(ids, func(id record.JobID) *fsmpb.Command { return fsmtest.Link(id, fmt.Sprint(i), w.Wall()+1) })...)
		}
		w.Now += 10
		return each(ids, func(id record.JobID) *fsmpb.Command { return fsmtest.Link(id, "new", w.Wall()+30_000) })
	},
	"use_link": func(w *fixture) []*fsmpb.Command {
		ids := w.listening()
		w.all(each(ids, func(id record.JobID) *fsmpb.Command { return fsmtest.Link(id, "s", w.Wall()+30_000) })...)
		return each(ids, func(id record.JobID) *fsmpb.Command { return fsmtest.UseLink(id, "s", 1) })
	},
	"purge_job": func(w *fixture) []*fsmpb.Command {
		ids := w.jobs(nil)
		w.all(each(ids, fsmtest.Cancel)...)
		return each(ids, fsmtest.Purge)
	},
	"start_redrive": func(w *fixture) []*fsmpb.Command { return one(w.redrive()) },
	"stop_redrive": func(w *fixture) []*fsmpb.Command {
		w.all(w.redrive())
		id := fsmtest.JobID(w.name("redrive"))
		return one(&fsmpb.Command{Kind: &fsmpb.Command_StopRedrive{StopRedrive: &fsmpb.StopRedrive{Id: id[:], Namespace: "default"}}})
	},

	"open_session": func(w *fixture) []*fsmpb.Command {
		w.jobs(nil)
		c := fsmtest.OpenWorker(w.name("w"), scenarioSlots)
		o := c.GetOpenSession()
		o.Queues[0].Queue = w.name("q")
		for i := range 1000 {
			o.Kinds = append(o.Kinds, &fsmpb.TaskKind{Name: fmt.Sprint("k", i)})
		}
		o.Kinds = append(o.Kinds, &fsmpb.TaskKind{Name: w.name("t")})
		return one(c)
	},
	"close_session": func(w *fixture) (cmds []*fsmpb.Command) {
		_, grants := w.startedJobs()
		w.worker(scenarioSlots, "t")
		return []*fsmpb.Command{fsmtest.CloseWorker(grants[0].Session, true), fsmtest.CloseWorker(w.Grants[0].Session, false)}
	},
	"drain_session": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		return one(&fsmpb.Command{Kind: &fsmpb.Command_DrainSession{DrainSession: &fsmpb.DrainSession{Session: grants[0].Session}}})
	},
	"set_prefetch": func(w *fixture) []*fsmpb.Command {
		w.jobs(nil)
		w.worker(1, "t")
		return one(fsmtest.Prefetch(w.Grants[0].Session, w.name("q"), scenarioSlots))
	},
	"announce": func(w *fixture) []*fsmpb.Command {
		w.jobs(nil)
		announce, tasks := new(fsmpb.Announce), []string{"t"}
		for i := range scenarioSteps {
			tasks = append(tasks, fmt.Sprint("declared", i, "-"))
		}
		for _, task := range tasks {
			announce.Defaults = append(announce.Defaults, &fsmpb.TaskDefaults{Task: w.name(task), Options: []byte(`{"priority":1}`)})
		}
		c := fsmtest.OpenWorker(w.name("announcer"), 1)
		c.GetOpenSession().Queues[0].Queue = w.name("q")
		for _, task := range tasks {
			c.GetOpenSession().Kinds = append(c.GetOpenSession().Kinds, &fsmpb.TaskKind{Name: w.name(task)})
		}
		announce.Session = w.Do(c).Answers[0].Session
		return one(&fsmpb.Command{Kind: &fsmpb.Command_Announce{Announce: announce}})
	},
	"set_connected": func(w *fixture) []*fsmpb.Command {
		w.worker(scenarioSlots, "t")
		session := w.Last.Answers[0].Session
		w.all(fsmtest.Connected(session, false))
		w.jobs(nil)
		return one(fsmtest.Connected(session, true))
	},
	"complete_task": func(w *fixture) []*fsmpb.Command {
		return w.gates(func(g kernel.Grant) *fsmpb.Command { return fsmtest.Complete(g, `1`) })
	},
	"complete_items": func(w *fixture) (cmds []*fsmpb.Command) {
		g := fsmtest.Build(w.T, w.name("maps"), func(b *dag.Builder) {
			m := b.Map("m", dag.Step{Task: w.name("t"), Input: dag.Input(), Options: dag.Options{Queue: w.name("q")}})
			b.Output(b.Fold("f", dag.Step{Task: w.name("sum"), Input: m, Options: dag.Options{FanIn: 2, Queue: w.name("q")}}))
		})
		w.worker(1, "t")
		w.all(fsmtest.Prefetch(w.Last.Answers[0].Session, w.name("q"), scenarioSlots))
		w.all(fsmtest.Submit(w.name("maps"), g, "[1"+strings.Repeat(",2", 2000)+"]"))
		for _, g := range w.Grants {
			if n := w.Stretches[g.Fence]; n > 0 {
				cmds = append(cmds, fsmtest.Together(g, slices.Repeat([]string{"1"}, n)...))
			}
		}
		return cmds
	},
	"fail_task": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		return each(grants, func(g kernel.Grant) *fsmpb.Command { return fsmtest.Failure(g, "dead", true) })
	},
	"release_task": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		return each(grants, fsmtest.Release)
	},
	"time_out_task": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		return each(grants, func(g kernel.Grant) *fsmpb.Command {
			return &fsmpb.Command{Kind: &fsmpb.Command_TimeOutTask{TimeOutTask: &fsmpb.TimeOutTask{Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto()}}}
		})
	},
	"save_task": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		return each(grants, func(g kernel.Grant) *fsmpb.Command {
			return fsmtest.Save(g, 0, "", 1, `"`+strings.Repeat("x", 2000)+`"`)
		})
	},
	"tell_job": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		return each(grants, func(g kernel.Grant) *fsmpb.Command {
			return fsmtest.Tell(g, map[string]string{"a": strings.Repeat("x", 4000)}, "v", `"`+strings.Repeat("x", 60_000)+`"`)
		})
	},
	"log_task": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		return each(grants, func(g kernel.Grant) *fsmpb.Command { return fsmtest.LogLines(g, strings.Repeat("x", 2000)) })
	},
	"put_chunk": func(w *fixture) (cmds []*fsmpb.Command) { // uploads that no job uses
		for i := range 10 {
			chunks, _ := fsmtest.Upload(fmt.Sprint(w.name("blob"), i), []byte(`["`+strings.Repeat("x", 1<<20)+`"]`))
			w.all(chunks...)
			cmds = append(cmds[:0], chunks[0])
		}
		return cmds
	},

	"set_queue": func(w *fixture) []*fsmpb.Command { // retention indexes the finished jobs, and purges all but one
		w.all(each(w.jobs(nil), fsmtest.Cancel)...)
		keep := &fsmpb.Retention{Count: 1}
		return one(fsmtest.SetQ(&fsmpb.SetQueue{Queue: w.name("q"), Success: keep, Failure: keep, Canceled: keep}))
	},
	"pause_queue": func(w *fixture) []*fsmpb.Command {
		w.jobs(nil)
		return []*fsmpb.Command{fsmtest.PauseQ(w.name("q")), fsmtest.ResumeQ(w.name("q"))}
	},
	"resume_queue": func(w *fixture) []*fsmpb.Command {
		w.all(fsmtest.SetQ(&fsmpb.SetQueue{Queue: w.name("q")}), fsmtest.PauseQ(w.name("q")))
		w.jobs(nil)
		w.worker(scenarioSlots, "t")
		return one(fsmtest.ResumeQ(w.name("q")))
	},
	"drain_queue": func(w *fixture) []*fsmpb.Command {
		w.jobs(nil)
		return []*fsmpb.Command{fsmtest.DrainQ(w.name("q")), fsmtest.UndrainQ(w.name("q"))}
	},
	"undrain_queue": func(w *fixture) []*fsmpb.Command {
		w.jobs(nil)
		return []*fsmpb.Command{fsmtest.DrainQ(w.name("q")), fsmtest.UndrainQ(w.name("q"))}
	},
	"purge_queue": func(w *fixture) []*fsmpb.Command { w.jobs(nil); return one(fsmtest.PurgeQ(w.name("q"))) },
	"set_limit": func(w *fixture) []*fsmpb.Command {
		l := w.partitions()
		l.N = 1_000_000
		return one(fsmtest.SetLimitOf(l))
	},
	"delete_limit": func(w *fixture) []*fsmpb.Command { return one(fsmtest.DeleteLimitOf(w.partitions())) },
	"set_budget": func(w *fixture) []*fsmpb.Command {
		w.jobs(nil)
		return one(&fsmpb.Command{Kind: &fsmpb.Command_SetBudget{SetBudget: &fsmpb.SetBudget{Budget: &fsmpb.Budget{Jobs: 1 << 40}}}})
	},

	"set_schedule": func(w *fixture) []*fsmpb.Command { // many schedules that are due in the same minute
		for range scenarioJobs {
			w.schedule(60_000)
		}
		w.Wait(61_000)
		return one(fsmtest.Every(w.T, w.schedules[0], 30_000, nil))
	},
	"delete_schedule": func(w *fixture) []*fsmpb.Command {
		name := w.schedule(1000)
		w.Wait(20_000)
		w.schedules = w.schedules[:0]
		return one(fsmtest.Unschedule(name))
	},
	"pause_schedule": func(w *fixture) []*fsmpb.Command { return one(fsmtest.PauseOf(w.schedule(60_000), false)) },
	"trigger_schedule": func(w *fixture) (cmds []*fsmpb.Command) {
		name := w.schedule(3_600_000)
		for i := range scenarioJobs {
			cmds = append(cmds, fsmtest.Trigger(name, fmt.Sprint(w.name("triggered"), "-", i)))
		}
		return cmds
	},
	"backfill_schedule": func(w *fixture) []*fsmpb.Command {
		name := w.schedule(3_600_000)
		w.Now += 50 * 3_600_000
		w.all(fsmtest.PauseOf(name, false))
		return one(fsmtest.Backfill(name, 1, w.Wall()))
	},

	"create_batch": func(w *fixture) []*fsmpb.Command {
		return one(fsmtest.CreateBatchCmd(fsmtest.NewBatch(w.T, w.name("batch"))))
	},
	"close_batch": func(w *fixture) []*fsmpb.Command { return one(fsmtest.CloseBatchCmd(w.batch())) },
	"reopen_batch": func(w *fixture) []*fsmpb.Command {
		name := w.batch()
		return []*fsmpb.Command{fsmtest.CloseBatchCmd(name), fsmtest.ReopenBatchCmd(name)}
	},
	"cancel_batch": func(w *fixture) []*fsmpb.Command { return one(fsmtest.CancelBatchCmd(w.batch())) },
	"purge_batch": func(w *fixture) []*fsmpb.Command {
		name := w.batch()
		w.all(fsmtest.CancelBatchCmd(name))
		w.Wait(1000)
		return one(fsmtest.PurgeBatchCmd(name))
	},

	"set_webhook": func(w *fixture) []*fsmpb.Command { return one(fsmtest.SetEndpoint(w.name("e"))) },
	"change_webhook": func(w *fixture) []*fsmpb.Command {
		return one(fsmtest.ChangeHook(fsmtest.EndpointName("default", w.deliveries()), fsmpb.WebhookChange_WEBHOOK_CHANGE_DELETE))
	},
	"receive_webhook": func(w *fixture) (cmds []*fsmpb.Command) {
		g := wide(w.T, w.name("hook"), scenarioSteps, func(b *dag.Builder, step string) {
			b.Task(step, dag.Step{Task: w.name("t"), Input: dag.Input(), Options: dag.Options{Queue: w.name("q")}})
		})
		w.all(fsmtest.SetSource(w.name("source"), g, "secret"))
		for i := range scenarioJobs {
			cmds = append(cmds, fsmtest.Receive(w.name("source"), fmt.Sprint(i), fmt.Sprint(w.name("received"), "-", i)))
		}
		return cmds
	},
	"report_delivery": func(w *fixture) []*fsmpb.Command {
		name := w.name("endpoint")
		w.all(fsmtest.SetEndpoint(name))
		w.all(each(w.jobs(nil), fsmtest.Cancel)...)
		return each(w.Harness.Deliveries(name), func(d *webhooks.DeliveryView) *fsmpb.Command { return fsmtest.ReportOf(d, 200, 0) })
	},
	"replay_delivery": func(w *fixture) []*fsmpb.Command {
		return one(&fsmpb.Command{Kind: &fsmpb.Command_ReplayDelivery{ReplayDelivery: &fsmpb.ReplayDelivery{Namespace: "default", Endpoint: w.deliveries()}}})
	},

	"set_token": func(w *fixture) (cmds []*fsmpb.Command) {
		for i := range scenarioJobs {
			sum := sha256.Sum256([]byte(fmt.Sprint(w.name("token"), i)))
			cmds = append(cmds, &fsmpb.Command{Kind: &fsmpb.Command_SetToken{SetToken: &fsmpb.SetToken{Name: fmt.Sprint(w.name("token"), i), Sha256: sum[:], Role: 5}}})
		}
		return cmds
	},
	"delete_token": func(w *fixture) []*fsmpb.Command {
		for _, name := range []string{w.name("root"), w.name("token")} {
			sum := sha256.Sum256([]byte(name))
			w.all(&fsmpb.Command{Kind: &fsmpb.Command_SetToken{SetToken: &fsmpb.SetToken{Name: name, Sha256: sum[:], Role: 5}}})
		}
		return one(&fsmpb.Command{Kind: &fsmpb.Command_DeleteToken{DeleteToken: &fsmpb.DeleteToken{Name: w.name("token")}}})
	},
	"set_node_removed": func(w *fixture) []*fsmpb.Command {
		return one(&fsmpb.Command{Kind: &fsmpb.Command_SetNodeRemoved{SetNodeRemoved: &fsmpb.SetNodeRemoved{Node: w.name("node"), Removed: true}}})
	},
	"note": func(*fixture) (cmds []*fsmpb.Command) {
		for range scenarioJobs {
			cmds = append(cmds, &fsmpb.Command{Kind: &fsmpb.Command_Note{Note: &fsmpb.Note{}}, By: &fsmpb.Deed{What: strings.Repeat("x", 10_000)}})
		}
		return cmds
	},
	"set_namespace": func(w *fixture) (cmds []*fsmpb.Command) {
		for i := range scenarioJobs {
			jobs := uint64(i + 1)
			cmds = append(cmds, &fsmpb.Command{Kind: &fsmpb.Command_SetNamespace{SetNamespace: &fsmpb.SetNamespace{Name: fmt.Sprint(w.name("ns"), i), Jobs: &jobs, Slots: &jobs}}})
		}
		return cmds
	},
	"delete_namespace": func(w *fixture) []*fsmpb.Command {
		w.jobs(func(_ int, c *fsmpb.SubmitJob) { c.Namespace = w.name("ns") })
		return one(&fsmpb.Command{Kind: &fsmpb.Command_DeleteNamespace{DeleteNamespace: &fsmpb.DeleteNamespace{Name: w.name("ns")}}})
	},
	"hash_state": func(w *fixture) []*fsmpb.Command { return one(fsmtest.HashNow()) },
	"init_cluster": func(w *fixture) []*fsmpb.Command {
		return one(&fsmpb.Command{Kind: &fsmpb.Command_InitCluster{InitCluster: &fsmpb.InitCluster{Id: make([]byte, 16)}}})
	},
	"set_zones": func(w *fixture) []*fsmpb.Command {
		for i := range 5 * scenarioJobs { // schedules whose next run is years away
			w.all(fsmtest.Every(w.T, fmt.Sprint(w.name("zoned"), "-", i), 0, func(c *fsmpb.SetSchedule) {
				c.Cron = "0 6 29 2 *"
				c.Zone = "Europe/Berlin"
				c.ZoneData = fsmtest.RulesOf(w.T, "Europe/Berlin")
				c.ZoneRelease = "2020a"
				c.Input = fsmtest.Inline(longList())
			}))
		}
		return one(fsmtest.SetZone("Europe/Berlin", "2020b", fsmtest.RulesOf(w.T, "Europe/Athens")))
	},
	"finish_upgrade": func(w *fixture) []*fsmpb.Command { return one(kernel.FinishUpgrade(kernel.Version)) },
})

// withSamples adds a scenario for each job command of the samples table that has no hand-written
// one. It applies the command to many large jobs.
func withSamples(byKind map[string]scenario) map[string]scenario {
	for _, row := range samples.JobCommands() {
		if byKind[row.Kind()] != nil {
			continue
		}
		byKind[row.Kind()] = func(w *fixture) []*fsmpb.Command {
			if row.Target == samples.FailedJob {
				return each(w.failedJobs(), row.For)
			}
			return each(w.jobs(nil), row.For)
		}
	}
	return byKind
}

// gates leases one step of each of many jobs, on which all other steps of that job wait. It returns
// the reports that end builds for those leases.
func (w *fixture) gates(end func(kernel.Grant) *fsmpb.Command) []*fsmpb.Command {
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
		w.all(each(w.Grants, func(g kernel.Grant) *fsmpb.Command { return fsmtest.Complete(g, `1`) })...)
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
			b.Task(fmt.Sprint("p", i), dag.Step{Task: w.name("t"), Input: s, Options: o, When: []dag.Condition{{Of: dag.Pick(s, "/value"), Is: []dag.Raw{dag.Raw("1")}}}})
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
	kernel.EntryCost = scenarioBudget
	w.Measure = charged
	return w
}

// TestBudget_EveryCommand runs the scenario of each command on its own machine.
func TestBudget_EveryCommand(t *testing.T) {
	kinds := new(fsmpb.Command).ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		kind := kinds.Get(i)
		t.Run(string(kind.Name()), func(t *testing.T) {
			set := scenarios[string(kind.Name())]
			if set == nil {
				t.Fatal("the command has no scenario: give its row in fsm/internal/samples a Target, or write one")
			}
			w := newFixture(t)
			cmds := set(w)
			if !slices.ContainsFunc(cmds, func(c *fsmpb.Command) bool { return c.ProtoReflect().Has(kind) }) {
				t.Fatal("the scenario is of another command")
			}
			w.M.Forget()
			w.all(cmds...)
			w.finish(w)
			w.checkCost()
		})
	}
}

// TestBudget_MixedCommands runs four random scenarios on one machine, with their commands
// interleaved.
func TestBudget_MixedCommands(t *testing.T) {
	names := slices.Sorted(maps.Keys(scenarios))
	seeds := uint64(2)
	if fullRun {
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
