package fsm

import (
	"math"
	"reflect"
	"sync"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/audit"
	"github.com/fanfold/fanfold/fsm/internal/batches"
	"github.com/fanfold/fanfold/fsm/internal/catalog"
	"github.com/fanfold/fanfold/fsm/internal/deadletter"
	"github.com/fanfold/fanfold/fsm/internal/journal"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/namespaces"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/queues"
	"github.com/fanfold/fanfold/fsm/internal/schedules"
	"github.com/fanfold/fanfold/fsm/internal/signals"
	"github.com/fanfold/fanfold/fsm/internal/submit"
	"github.com/fanfold/fanfold/fsm/internal/tasklog"
	"github.com/fanfold/fanfold/fsm/internal/tokens"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/internal/unique"
	"github.com/fanfold/fanfold/fsm/internal/webhooks"
	"github.com/fanfold/fanfold/fsm/internal/worker"
)

// commands lists everything that a log entry can contain. A node stops at a command that has no row
// here, because skipping it would make its state diverge. A new row must therefore state its
// version gate with since.
var commands = []command{
	// Jobs.
	row(deferrable, (*fsmpb.Command).GetSubmitJob, submitJob),
	row(inOrder, (*fsmpb.Command).GetPutChunk, payload.PutChunk),
	row(deferrable, (*fsmpb.Command).GetCancelJob, manage.CancelJob),
	row(deferrable, (*fsmpb.Command).GetRetryJob, retryJob),
	row(deferrable, (*fsmpb.Command).GetStartJob, manage.StartJob).since(meta.VersionStartJob),
	row(deferrable, (*fsmpb.Command).GetPurgeJob, manage.PurgeJob),
	row(deferrable, (*fsmpb.Command).GetPauseJob, manage.PauseJob).since(meta.VersionManageJobs),
	row(deferrable, (*fsmpb.Command).GetBindJob, manage.BindJob).since(meta.VersionManageJobs),
	row(deferrable, (*fsmpb.Command).GetChangeInput, unique.ChangeInput).since(meta.VersionManageJobs),
	row(inOrder, (*fsmpb.Command).GetSetMap, manage.SetMap).since(meta.VersionManageJobs),

	// Worker sessions.
	row(inOrder, (*fsmpb.Command).GetOpenSession, journal.OpenSession),
	row(inOrder, (*fsmpb.Command).GetCloseSession, closeSession),
	row(inOrder, (*fsmpb.Command).GetDrainSession, drainSession),
	row(inOrder, (*fsmpb.Command).GetSetPrefetch, worker.SetPrefetch),
	row(inOrder, (*fsmpb.Command).GetSetConnected, worker.SetConnected).since(meta.VersionConnected),
	row(inOrder, (*fsmpb.Command).GetDetachSessions, worker.DetachSessions).since(meta.VersionSilence),
	row(inOrder, (*fsmpb.Command).GetAnnounce, worker.Announce).since(meta.VersionAnnounce),
	row(deferrable, (*fsmpb.Command).GetAnnounceWorkflows, catalog.Announce).since(meta.VersionCatalog),
	row(deferrable, (*fsmpb.Command).GetDeleteWorkflow, catalog.Delete).since(meta.VersionDeleteNames),

	// Reports about tasks.
	row(inOrder, (*fsmpb.Command).GetCompleteTask, worker.CompleteTask),
	row(inOrder, (*fsmpb.Command).GetCompleteItems, worker.CompleteItems).since(meta.VersionItems),
	row(inOrder, (*fsmpb.Command).GetFailTask, journal.FailOrWait),
	row(inOrder, (*fsmpb.Command).GetReleaseTask, journal.ReleaseTask),
	row(inOrder, (*fsmpb.Command).GetTimeOutTask, worker.TimeOutTask),
	row(inOrder, (*fsmpb.Command).GetMarkFinished, worker.MarkFinished).since(meta.VersionFinished),
	row(inOrder, (*fsmpb.Command).GetSaveTask, worker.SaveTask),
	row(deferrable, (*fsmpb.Command).GetWriteJournal, journal.Write).since(meta.VersionFunctions),
	row(deferrable, (*fsmpb.Command).GetTellJob, worker.TellJob).since(meta.VersionManageJobs),
	row(inOrder, (*fsmpb.Command).GetLogTask, tasklog.LogTask),
	row(deferrable, (*fsmpb.Command).GetAppendStream, worker.AppendStream).since(meta.VersionStreams),

	// The cluster.
	row(inOrder, (*fsmpb.Command).GetInitCluster, manage.InitCluster),
	row(inOrder, (*fsmpb.Command).GetFinishUpgrade, manage.FinishUpgrade),
	row(inOrder, (*fsmpb.Command).GetHashState, manage.HashState),
	row(inOrder, (*fsmpb.Command).GetSetDiskPause, manage.SetDiskPause).since(meta.VersionDiskPause),
	// Proposed only during the pause after a restore, and no earlier release opens such a state.
	row(inOrder, (*fsmpb.Command).GetResumeCluster, manage.ResumeCluster).since(meta.Version1),
	row(inOrder, (*fsmpb.Command).GetSetNodeRemoved, tokens.SetNodeRemoved).since(meta.VersionRemovedNodes),

	// Queues, limits and quotas.
	row(inOrder, (*fsmpb.Command).GetSetQueue, queues.SetQueue),
	row(inOrder, (*fsmpb.Command).GetSetLimit, queues.SetLimit),
	row(inOrder, (*fsmpb.Command).GetDeleteLimit, queues.DeleteLimit),
	row(inOrder, (*fsmpb.Command).GetSetBudget, queues.SetBudget),
	row(inOrder, (*fsmpb.Command).GetPauseQueue, queues.PauseQueue),
	row(inOrder, (*fsmpb.Command).GetResumeQueue, resumeQueue),
	row(inOrder, (*fsmpb.Command).GetDrainQueue, queues.DrainQueue),
	row(inOrder, (*fsmpb.Command).GetUndrainQueue, queues.UndrainQueue),
	row(deferrable, (*fsmpb.Command).GetPurgeQueue, queues.PurgeQueue),
	row(inOrder, (*fsmpb.Command).GetDeleteQueue, queues.DeleteQueue).since(meta.VersionDeleteNames),

	// Schedules.
	row(inOrder, (*fsmpb.Command).GetSetSchedule, schedules.SetSchedule),
	row(inOrder, (*fsmpb.Command).GetSetZones, schedules.SetZones).since(meta.VersionZones),
	row(inOrder, (*fsmpb.Command).GetDeleteSchedule, schedules.DeleteSchedule),
	row(inOrder, (*fsmpb.Command).GetPauseSchedule, schedules.PauseSchedule),
	row(deferrable, (*fsmpb.Command).GetTriggerSchedule, schedules.TriggerSchedule),
	row(deferrable, (*fsmpb.Command).GetBackfillSchedule, schedules.BackfillSchedule),

	// The dead-letter queue and bulk operations.
	row(inOrder, (*fsmpb.Command).GetStartRedrive, deadletter.StartRedrive),
	row(inOrder, (*fsmpb.Command).GetStopRedrive, deadletter.StopRedrive),
	row(deferrable, (*fsmpb.Command).GetAdvanceBulk, advanceBulk).since(meta.VersionBulk),
	row(deferrable, (*fsmpb.Command).GetDiscardJob, deadletter.DiscardJob),

	// Batches.
	row(inOrder, (*fsmpb.Command).GetCreateBatch, batches.CreateBatch),
	row(inOrder, (*fsmpb.Command).GetCloseBatch, batches.CloseBatch),
	row(inOrder, (*fsmpb.Command).GetReopenBatch, batches.ReopenBatch),
	row(deferrable, (*fsmpb.Command).GetCancelBatch, batches.CancelBatch),
	row(inOrder, (*fsmpb.Command).GetPurgeBatch, batches.PurgeBatch),

	// Webhooks.
	row(inOrder, (*fsmpb.Command).GetSetWebhook, webhooks.SetWebhook),
	row(inOrder, (*fsmpb.Command).GetChangeWebhook, webhooks.ChangeWebhook),
	row(deferrable, (*fsmpb.Command).GetReceiveWebhook, webhooks.ReceiveWebhook),
	row(inOrder, (*fsmpb.Command).GetReportDelivery, webhooks.ReportDelivery),
	row(inOrder, (*fsmpb.Command).GetReplayDelivery, webhooks.ReplayDelivery),

	// Tokens and the audit log.
	row(inOrder, (*fsmpb.Command).GetSetToken, tokens.SetToken).since(meta.VersionTokens),
	row(inOrder, (*fsmpb.Command).GetDeleteToken, tokens.DeleteToken).since(meta.VersionTokens),
	row(inOrder, (*fsmpb.Command).GetNote, note).since(meta.VersionAudit),

	// Namespaces.
	row(inOrder, (*fsmpb.Command).GetSetNamespace, namespaces.SetNamespace).since(meta.VersionNamespaces),
	row(inOrder, (*fsmpb.Command).GetDeleteNamespace, namespaces.DeleteNamespace).since(meta.VersionNamespaces),

	// Signals and approval links.
	row(deferrable, (*fsmpb.Command).GetSendSignal, namespaces.SendSignal).since(meta.VersionSignals),
	row(deferrable, (*fsmpb.Command).GetPurgeReplies, signals.PurgeReplies).since(meta.VersionAccounts),
	row(deferrable, (*fsmpb.Command).GetCreateLink, signals.CreateLink).since(meta.VersionSignals),
	row(deferrable, (*fsmpb.Command).GetUseLink, signals.UseLink).since(meta.VersionSignals).
		inOrderBefore(meta.VersionLinksClose),
}

func submitJob(t *txn.Tx, c *fsmpb.SubmitJob) txn.Answer {
	return batches.Adopt(t, c, submit.SubmitJob(t, c, txn.FromCaller))
}

func closeSession(t *txn.Tx, c *fsmpb.CloseSession) txn.Answer {
	catalog.Withdraw(t, c.Session)
	return journal.CloseSession(t, c)
}

func drainSession(t *txn.Tx, c *fsmpb.DrainSession) txn.Answer {
	catalog.Withdraw(t, c.Session)
	return worker.DrainSession(t, c)
}

func advanceBulk(t *txn.Tx, c *fsmpb.AdvanceBulk) txn.Answer {
	return deadletter.AdvanceBulk(t, c, redriveWaits, journal.RetryJob)
}

func resumeQueue(t *txn.Tx, c *fsmpb.ResumeQueue) txn.Answer {
	if r := namespaces.Deleting(t, c.Namespace); r != nil {
		return txn.Answer{Refusal: r}
	}
	return queues.ResumeQueue(t, c)
}

// note has no effect of its own. It carries an audit event, which Run records for any command.
func note(*txn.Tx, *fsmpb.Note) txn.Answer { return txn.Answer{} }

// ordering says what happens to a command whose entry has spent its work budget. It is part of the
// entry's effect, so the ordering of an existing command changes only with a cluster version.
type ordering bool

const (
	// inOrder commands always run. Workers rely on the order of their reports.
	inOrder ordering = false
	// deferrable commands are answered with Again, and the leader proposes them in a later entry.
	// They can be expensive, and their callers wait for the answer instead of relying on their order.
	deferrable ordering = true
)

// command describes one kind of command. It is a row of the table above.
type command struct {
	message  proto.Message // a nil pointer of the command's type
	ordering ordering
	ordered  uint32 // the cluster version from which its ordering applies
	gate     uint32 // the cluster version from which it may be proposed; 0 for any
	run      func(*txn.Tx, *fsmpb.Command) txn.Answer
}

// row declares a command and its handler.
func row[M proto.Message](o ordering, get func(*fsmpb.Command) M, run func(*txn.Tx, M) txn.Answer) command {
	return command{message: get(nil), ordering: o, run: func(t *txn.Tx, c *fsmpb.Command) txn.Answer {
		return run(t, get(c))
	}}
}

// since returns the row with the version gate from which its command may be proposed. It does not
// affect how the command is applied.
func (c command) since(gate uint32) command {
	c.gate = gate
	return c
}

// inOrderBefore returns the row of a command that always runs below a cluster version.
func (c command) inOrderBefore(version uint32) command {
	c.ordered = version
	return c
}

// commandsByKind indexes commands by the Go type of Command.Kind. It is built on first use, so that
// a binary that applies no log does not load the descriptors.
var commandsByKind = sync.OnceValue(func() map[reflect.Type]*command {
	byMessage := make(map[protoreflect.MessageDescriptor]*command, len(commands))
	for i := range commands {
		byMessage[commands[i].message.ProtoReflect().Descriptor()] = &commands[i]
	}
	byKind := make(map[reflect.Type]*command, len(commands))
	sample := new(fsmpb.Command)
	kinds := sample.ProtoReflect().Descriptor().Oneofs().ByName("kind").Fields()
	for i := range kinds.Len() {
		sample.ProtoReflect().Mutable(kinds.Get(i))
		byKind[reflect.TypeOf(sample.Kind)] = byMessage[kinds.Get(i).Message()]
	}
	return byKind
})

// commandOf returns the row of a command, or nil if this binary does not know its kind.
func commandOf(c *fsmpb.Command) *command { return commandsByKind()[reflect.TypeOf(c.Kind)] }

// RequiredVersion returns the cluster version from which commands of c's kind may be proposed, or 0
// if any version will do. No version suffices for an unknown kind. A field that was added to the
// command later has its own gate, which the proposer must check too.
func RequiredVersion(c *fsmpb.Command) uint32 {
	cmd := commandOf(c)
	if cmd == nil {
		return math.MaxUint32
	}
	return cmd.gate
}

// Run applies one command, and records its caller in the audit log.
func (features) Run(t *txn.Tx, c *fsmpb.Command) (a txn.Answer, known bool) {
	cmd := commandOf(c)
	if cmd == nil {
		return a, false
	}
	defaults := t.Env.Declarations()
	t.WithPromptTimers(func() { a = cmd.run(t, c) })
	if t.Env.Declarations() != defaults {
		auditDefaults(t, c, a.Session, defaults)
	}
	if c.By != nil && a.Refusal == nil {
		audit.Note(t, c.By)
	}
	return a, true
}

// Deferrable reports whether a command may be put into a later entry when the budget is spent.
func (features) Deferrable(t *txn.Tx, c *fsmpb.Command) bool {
	cmd := commandOf(c)
	return cmd != nil && cmd.ordering == deferrable && t.Since(cmd.ordered)
}
