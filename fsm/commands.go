package fsm

import (
	"github.com/fanfold/fanfold/fsm/audit"
	"github.com/fanfold/fanfold/fsm/batches"
	"github.com/fanfold/fanfold/fsm/dead"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/namespaces"
	"github.com/fanfold/fanfold/fsm/queues"
	"github.com/fanfold/fanfold/fsm/schedules"
	"github.com/fanfold/fanfold/fsm/signals"
	"github.com/fanfold/fanfold/fsm/tasklog"
	"github.com/fanfold/fanfold/fsm/tokens"
	"github.com/fanfold/fanfold/fsm/unique"
	"github.com/fanfold/fanfold/fsm/webhooks"
)

// Run applies one command, and notes by whom it is.
func (joined) Run(t *kernel.Tx, c *fsmpb.Command) (a kernel.Answer, known bool) {
	t.WithPromptTimers(func() { a, known = run(t, c) })
	if c.By != nil && a.Refusal == nil {
		audit.In(t).Note(c.By)
	}
	return a, known
}

// run is the list of all that can ever be in the log. A kind that this binary does not know stops the node: skipping it would make the
// node diverge.
func run(t *kernel.Tx, c *fsmpb.Command) (a kernel.Answer, known bool) {
	switch k := c.Kind.(type) {
	case *fsmpb.Command_SubmitJob:
		return batches.In(t).Adopt(k.SubmitJob, kernel.SubmitJob(t, k.SubmitJob, kernel.OfCaller)), true
	case *fsmpb.Command_CancelJob:
		return kernel.CancelJob(t, k.CancelJob), true
	case *fsmpb.Command_RetryJob:
		return kernel.RetryJob(t, k.RetryJob), true
	case *fsmpb.Command_StartJob:
		return kernel.StartJob(t, k.StartJob), true
	case *fsmpb.Command_PurgeJob:
		return kernel.PurgeJob(t, k.PurgeJob), true
	case *fsmpb.Command_OpenSession:
		return kernel.OpenSession(t, k.OpenSession), true
	case *fsmpb.Command_CloseSession:
		return kernel.CloseSession(t, k.CloseSession), true
	case *fsmpb.Command_DrainSession:
		return kernel.DrainSession(t, k.DrainSession), true
	case *fsmpb.Command_SetPrefetch:
		return kernel.SetPrefetch(t, k.SetPrefetch), true
	case *fsmpb.Command_Announce:
		return kernel.Announce(t, k.Announce), true
	case *fsmpb.Command_SetConnected:
		return kernel.SetConnected(t, k.SetConnected), true
	case *fsmpb.Command_CompleteTask:
		return kernel.CompleteTask(t, k.CompleteTask), true
	case *fsmpb.Command_FailTask:
		return kernel.FailTask(t, k.FailTask), true
	case *fsmpb.Command_ReleaseTask:
		return kernel.ReleaseTask(t, k.ReleaseTask), true
	case *fsmpb.Command_PutChunk:
		return kernel.PutChunk(t, k.PutChunk), true
	case *fsmpb.Command_HashState:
		return kernel.HashState(t, k.HashState), true
	case *fsmpb.Command_InitCluster:
		return kernel.InitCluster(t, k.InitCluster), true
	case *fsmpb.Command_FinishUpgrade:
		return kernel.LiftVersion(t, k.FinishUpgrade), true

		// Queues, keys and limits.
	case *fsmpb.Command_SetQueue:
		return queues.In(t).SetQueue(k.SetQueue), true
	case *fsmpb.Command_SetLimit:
		return queues.In(t).SetLimit(k.SetLimit), true
	case *fsmpb.Command_DeleteLimit:
		return queues.In(t).DeleteLimit(k.DeleteLimit), true
	case *fsmpb.Command_SetBudget:
		return queues.In(t).SetBudget(k.SetBudget), true
	case *fsmpb.Command_PauseQueue:
		return queues.In(t).PauseQueue(k.PauseQueue), true
	case *fsmpb.Command_ResumeQueue:
		if r := namespaces.In(t).Deleting(k.ResumeQueue.Namespace); r != nil {
			return kernel.Answer{Refusal: r}, true
		}
		return queues.In(t).ResumeQueue(k.ResumeQueue), true
	case *fsmpb.Command_DrainQueue:
		return queues.In(t).DrainQueue(k.DrainQueue), true
	case *fsmpb.Command_UndrainQueue:
		return queues.In(t).UndrainQueue(k.UndrainQueue), true
	case *fsmpb.Command_PurgeQueue:
		return queues.In(t).PurgeQueue(k.PurgeQueue), true

		// Schedules.
	case *fsmpb.Command_SetSchedule:
		return schedules.In(t).SetSchedule(k.SetSchedule), true
	case *fsmpb.Command_SetZones:
		return schedules.In(t).SetZones(k.SetZones), true
	case *fsmpb.Command_DeleteSchedule:
		return schedules.In(t).DeleteSchedule(k.DeleteSchedule), true
	case *fsmpb.Command_PauseSchedule:
		return schedules.In(t).PauseSchedule(k.PauseSchedule), true
	case *fsmpb.Command_TriggerSchedule:
		return schedules.In(t).TriggerSchedule(k.TriggerSchedule), true
	case *fsmpb.Command_BackfillSchedule:
		return schedules.In(t).BackfillSchedule(k.BackfillSchedule), true

		// Retries, dead jobs and time limits.
	case *fsmpb.Command_StartRedrive:
		return dead.In(t).StartRedrive(k.StartRedrive), true
	case *fsmpb.Command_StopRedrive:
		return dead.In(t).StopRedrive(k.StopRedrive), true
	case *fsmpb.Command_DiscardJob:
		return dead.In(t).DiscardJob(k.DiscardJob), true
	case *fsmpb.Command_TimeOutTask:
		return kernel.TimeOutTask(t, k.TimeOutTask), true

		// Unique jobs and batches.
	case *fsmpb.Command_CreateBatch:
		return batches.In(t).CreateBatch(k.CreateBatch), true
	case *fsmpb.Command_CloseBatch:
		return batches.In(t).CloseBatch(k.CloseBatch), true
	case *fsmpb.Command_ReopenBatch:
		return batches.In(t).ReopenBatch(k.ReopenBatch), true
	case *fsmpb.Command_CancelBatch:
		return batches.In(t).CancelBatch(k.CancelBatch), true
	case *fsmpb.Command_PurgeBatch:
		return batches.In(t).PurgeBatch(k.PurgeBatch), true

		// Webhooks.
	case *fsmpb.Command_SetWebhook:
		return webhooks.In(t).SetWebhook(k.SetWebhook), true
	case *fsmpb.Command_ChangeWebhook:
		return webhooks.In(t).ChangeWebhook(k.ChangeWebhook), true
	case *fsmpb.Command_ReceiveWebhook:
		return webhooks.In(t).ReceiveWebhook(k.ReceiveWebhook), true
	case *fsmpb.Command_ReportDelivery:
		return webhooks.In(t).ReportDelivery(k.ReportDelivery), true
	case *fsmpb.Command_ReplayDelivery:
		return webhooks.In(t).ReplayDelivery(k.ReplayDelivery), true

		// Tokens, and what people change.
	case *fsmpb.Command_SetToken:
		return tokens.In(t).SetToken(k.SetToken), true
	case *fsmpb.Command_DeleteToken:
		return tokens.In(t).DeleteToken(k.DeleteToken), true
	case *fsmpb.Command_SetNodeRemoved:
		return tokens.In(t).SetNodeRemoved(k.SetNodeRemoved), true
	case *fsmpb.Command_Note:
		return kernel.Answer{}, true

		// Namespaces.
	case *fsmpb.Command_SetNamespace:
		return namespaces.In(t).SetNamespace(k.SetNamespace), true
	case *fsmpb.Command_DeleteNamespace:
		return namespaces.In(t).DeleteNamespace(k.DeleteNamespace), true

		// Signals.
	case *fsmpb.Command_SendSignal:
		return signals.In(t).SendSignal(k.SendSignal), true
	case *fsmpb.Command_CreateLink:
		return signals.In(t).CreateLink(k.CreateLink), true
	case *fsmpb.Command_UseLink:
		return signals.In(t).UseLink(k.UseLink), true

		// Steering one job.
	case *fsmpb.Command_PauseJob:
		return kernel.PauseJob(t, k.PauseJob), true
	case *fsmpb.Command_BindJob:
		return kernel.BindJob(t, k.BindJob), true
	case *fsmpb.Command_TellJob:
		return kernel.TellJob(t, k.TellJob), true
	case *fsmpb.Command_ChangeInput:
		return unique.In(t).ChangeInput(k.ChangeInput), true
	case *fsmpb.Command_CompleteItems:
		return kernel.CompleteItems(t, k.CompleteItems), true
	case *fsmpb.Command_SetMap:
		return kernel.SetMap(t, k.SetMap), true

		// Checkpoints and logs of tasks.
	case *fsmpb.Command_SaveTask:
		return kernel.SaveTask(t, k.SaveTask), true
	case *fsmpb.Command_LogTask:
		return tasklog.In(t).LogTask(k.LogTask), true
	}
	return kernel.Answer{}, false
}
