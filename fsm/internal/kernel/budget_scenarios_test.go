package kernel_test

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/samplecommands"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/webhooks"
)

// scenarios has the scenario of each command, keyed by its field name in fsmpb.Command.
var scenarios = withSamples(map[string]scenario{
	"submit_job": func(w *fixture) (cmds []*fsmpb.Command) {
		list := longList()
		for i := range scenarioJobs {
			g := fsmtest.Build(w.T, w.name("all"), func(b *dag.Builder) {
				o := dag.Options{Queue: w.name("q")}
				m := b.Map("m", dag.Step{
					Task: w.name("t"), Input: dag.Input(), Options: dag.Options{Queue: w.name("q"), MaxParallel: 5},
				})
				for i := range 20 {
					b.Fold(fmt.Sprint("f", i), dag.Step{
						Task: w.name("t"), Input: m, Options: dag.Options{Queue: w.name("q"), FanIn: 1000},
					})
				}
				for i := range scenarioSteps {
					b.Task(fmt.Sprint("p", i), dag.Step{
						Task: w.name("t"), Input: dag.Input(),
						Options: dag.Options{Queue: o.Queue, PartitionBy: fmt.Sprint("/", i)},
					})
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
			b.Output(b.Map("m", dag.Step{
				Task: w.name("t"), Input: dag.Input(), Options: dag.Options{Queue: w.name("q"), MaxParallel: 1},
			}))
		})
		var jobs, sets []*fsmpb.Command
		for i := range scenarioJobs {
			name := fmt.Sprint(w.name("maps"), "-", i)
			jobs, sets = append(jobs, fsmtest.Submit(name, g, longList())),
				append(sets, fsmtest.SetMap(fsmtest.JobID(name), "m", dag.MaxParallel, 1))
		}
		w.all(jobs...)
		return sets
	},
	"retry_job": func(w *fixture) []*fsmpb.Command { return each(w.failedJobs(), fsmtest.Retry) },
	"start_job": func(w *fixture) []*fsmpb.Command {
		return each(w.jobs(func(_ int, c *fsmpb.SubmitJob) {
			c.NotBeforeMs = w.Wall() + 1_000_000
		}), func(id record.JobID) *fsmpb.Command { return fsmtest.Start(id, 0, 0) })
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
	"advance_bulk": func(w *fixture) []*fsmpb.Command {
		failed := w.failedJobs()
		id := fsmtest.JobID(w.name("bulk"))
		w.all(&fsmpb.Command{Kind: &fsmpb.Command_StartRedrive{StartRedrive: &fsmpb.StartRedrive{
			Id: id[:], Namespace: "default", Jobs: 1000, PeriodMs: 100, Bulk: &fsmpb.Bulk{Action: fsmpb.Bulk_RETRY},
		}}})
		w.Wait(100)
		c := &fsmpb.AdvanceBulk{Id: id[:]}
		for _, job := range failed[:min(len(failed), 250)] {
			c.Jobs = append(c.Jobs, &fsmpb.BulkJob{Job: job[:], State: uint32(record.JobFailure)})
		}
		return one(&fsmpb.Command{Kind: &fsmpb.Command_AdvanceBulk{AdvanceBulk: c}})
	},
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
	"announce_workflows": func(w *fixture) []*fsmpb.Command { return one(w.announcement()) },
	"purge_replies": func(w *fixture) []*fsmpb.Command {
		w.all(each(w.listening(), func(id record.JobID) *fsmpb.Command {
			c := fsmtest.Signal(id, "", "k", "2")
			c.GetSendSignal().Request = true
			return c
		})...)
		return one(&fsmpb.Command{Kind: &fsmpb.Command_PurgeReplies{PurgeReplies: &fsmpb.PurgeReplies{Namespace: "default"}}})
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
	"detach_sessions": func(w *fixture) []*fsmpb.Command {
		w.startedJobs()
		w.worker(scenarioSlots, "t")
		return one(&fsmpb.Command{Kind: &fsmpb.Command_DetachSessions{DetachSessions: &fsmpb.DetachSessions{}}})
	},
	"set_connected": func(w *fixture) []*fsmpb.Command {
		w.worker(scenarioSlots, "t")
		session := w.Last.Answers[0].Session
		w.all(fsmtest.Connected(session, false))
		w.jobs(nil)
		return one(fsmtest.Connected(session, true))
	},
	"complete_task": func(w *fixture) []*fsmpb.Command {
		return w.gates(func(g txn.Grant) *fsmpb.Command { return fsmtest.Complete(g, `1`) })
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
		return each(grants, func(g txn.Grant) *fsmpb.Command { return fsmtest.Failure(g, "dead", true) })
	},
	"release_task": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		return each(grants, fsmtest.Release)
	},
	"time_out_task": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		return each(grants, func(g txn.Grant) *fsmpb.Command {
			return &fsmpb.Command{Kind: &fsmpb.Command_TimeOutTask{
				TimeOutTask: &fsmpb.TimeOutTask{Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto()},
			}}
		})
	},
	"mark_finished": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		return each(grants, func(g txn.Grant) *fsmpb.Command { return fsmtest.Finished(g, 1) })
	},
	"save_task": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		return each(grants, func(g txn.Grant) *fsmpb.Command {
			return fsmtest.Save(g, 0, "", 1, `"`+strings.Repeat("x", 2000)+`"`)
		})
	},
	"write_journal": func(w *fixture) []*fsmpb.Command { // each task becomes a function and starts calls
		callee := dag.Encode(fsmtest.Build(w.T, w.name("callee"), func(b *dag.Builder) {
			b.Output(b.Task("t", dag.Step{Task: w.name("t"), Input: dag.Input(), Options: dag.Options{Queue: w.name("q")}}))
		}))
		records := slices.Repeat([]*fsmpb.JournalRecord{{Kind: 2, Name: "call", Occurrence: 1, Value: fsmtest.Inline("1"), Graph: callee}}, 20)
		_, grants := w.startedJobs()
		return each(grants, func(g txn.Grant) *fsmpb.Command {
			return &fsmpb.Command{Kind: &fsmpb.Command_WriteJournal{WriteJournal: &fsmpb.WriteJournal{
				Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto(), Sequence: 1, Records: records, Suspend: true, Await: []uint64{20},
			}}}
		})
	},
	"tell_job": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		return each(grants, func(g txn.Grant) *fsmpb.Command {
			return fsmtest.Tell(g, map[string]string{"a": strings.Repeat("x", 4000)}, "v", `"`+strings.Repeat("x", 60_000)+`"`)
		})
	},
	"append_stream": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		batches := slices.Repeat([]string{strings.Repeat("x", 600)}, 100)
		return each(grants, func(g txn.Grant) *fsmpb.Command { return fsmtest.Append(g, 1, batches...) })
	},
	"log_task": func(w *fixture) []*fsmpb.Command {
		_, grants := w.startedJobs()
		return each(grants, func(g txn.Grant) *fsmpb.Command { return fsmtest.LogLines(g, strings.Repeat("x", 2000)) })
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
	"delete_queue": func(w *fixture) []*fsmpb.Command {
		w.all(each(w.jobs(nil), fsmtest.Cancel)...)
		c := &fsmpb.DeleteQueue{Namespace: "default", Queue: w.name("q")}
		return one(&fsmpb.Command{Kind: &fsmpb.Command_DeleteQueue{DeleteQueue: c}})
	},
	"delete_workflow": func(w *fixture) []*fsmpb.Command {
		announce := w.announcement()
		release := announce.GetAnnounceWorkflows()
		w.all(announce, drainWorker(release.Session))
		return each(release.Workflows, func(retired *fsmpb.Workflow) *fsmpb.Command {
			c := &fsmpb.DeleteWorkflow{Namespace: "default", Name: retired.Name}
			return &fsmpb.Command{Kind: &fsmpb.Command_DeleteWorkflow{DeleteWorkflow: c}}
		})
	},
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
		return one(&fsmpb.Command{Kind: &fsmpb.Command_ReplayDelivery{
			ReplayDelivery: &fsmpb.ReplayDelivery{Namespace: "default", Endpoint: w.deliveries()},
		}})
	},

	"set_token": func(w *fixture) (cmds []*fsmpb.Command) {
		for i := range scenarioJobs {
			sum := sha256.Sum256([]byte(fmt.Sprint(w.name("token"), i)))
			cmds = append(cmds, &fsmpb.Command{Kind: &fsmpb.Command_SetToken{
				SetToken: &fsmpb.SetToken{Name: fmt.Sprint(w.name("token"), i), Sha256: sum[:], Role: 5},
			}})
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
		return one(&fsmpb.Command{Kind: &fsmpb.Command_SetNodeRemoved{
			SetNodeRemoved: &fsmpb.SetNodeRemoved{Node: w.name("node"), Removed: true},
		}})
	},
	"set_disk_pause": func(*fixture) []*fsmpb.Command {
		return one(&fsmpb.Command{Kind: &fsmpb.Command_SetDiskPause{SetDiskPause: &fsmpb.SetDiskPause{}}})
	},
	"resume_cluster": func(*fixture) []*fsmpb.Command { // the timers that follow have their own scenarios
		return one(&fsmpb.Command{Kind: &fsmpb.Command_ResumeCluster{ResumeCluster: &fsmpb.ResumeCluster{}}})
	},
	"note": func(*fixture) (cmds []*fsmpb.Command) {
		for range scenarioJobs {
			cmds = append(cmds, &fsmpb.Command{
				Kind: &fsmpb.Command_Note{Note: &fsmpb.Note{}}, By: &fsmpb.Deed{What: strings.Repeat("x", 10_000)},
			})
		}
		return cmds
	},
	"set_namespace": func(w *fixture) (cmds []*fsmpb.Command) {
		for i := range scenarioJobs {
			jobs := uint64(i + 1)
			cmds = append(cmds, &fsmpb.Command{Kind: &fsmpb.Command_SetNamespace{
				SetNamespace: &fsmpb.SetNamespace{Name: fmt.Sprint(w.name("ns"), i), Jobs: &jobs, Slots: &jobs},
			}})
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
	"finish_upgrade": func(w *fixture) []*fsmpb.Command { return one(kernel.FinishUpgrade(meta.Version)) },
})

// withSamples adds a scenario for each job command of the samples table that has no hand-written
// one. It applies the command to many large jobs.
func withSamples(byKind map[string]scenario) map[string]scenario {
	for _, row := range samplecommands.JobCommands() {
		if byKind[row.Kind()] != nil {
			continue
		}
		byKind[row.Kind()] = func(w *fixture) []*fsmpb.Command {
			if row.Target == samplecommands.FailedJob {
				return each(w.failedJobs(), row.For)
			}
			return each(w.jobs(nil), row.For)
		}
	}
	return byKind
}

// announcement returns the command with which a worker announces many workflows.
func (w *fixture) announcement() *fsmpb.Command {
	_, grants := w.startedJobs()
	c := &fsmpb.AnnounceWorkflows{Session: grants[0].Session, Release: make([]byte, 16)}
	for i := range scenarioJobs {
		c.Workflows = append(c.Workflows, &fsmpb.Workflow{Name: fmt.Sprint(w.name("w"), 10_000+i)})
	}
	return &fsmpb.Command{Kind: &fsmpb.Command_AnnounceWorkflows{AnnounceWorkflows: c}}
}
