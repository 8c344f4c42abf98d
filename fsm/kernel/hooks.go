package kernel

import (
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/invariant"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/fsm/record"
)

// Tx is the transaction type that feature packages use. Released signatures name it.
type Tx struct {
	txn.Tx
	M *Machine
}

// Core returns the transaction as the functions of the internal packages take it.
func (t *Tx) Core() *txn.Tx { return &t.Tx }

// Checker is the invariant checker that feature packages use.
type Checker struct {
	invariant.Checker
	M *Machine
}

// features is what package fsm implements to connect the feature packages. It has the methods of
// txn.Env.Hooks, which are documented in txn/hooks.go, with this package's Tx. It adds Deferrable,
// Load to read the features' memory from the store, WouldReopen for the dry run of a retry, and
// CheckJob and Check for their invariants.
type features interface {
	Run(t *Tx, c *fsmpb.Command) (a txn.Answer, known bool)
	// Deferrable reports whether a command may be left to a later entry when the budget is spent.
	Deferrable(c *fsmpb.Command) bool
	Fire(t *Tx, d record.Duty, ref record.TaskRef)
	Load(m *Machine)
	Flush(t *Tx)
	WallSetBack(t *Tx)
	Upgraded(t *Tx, from uint32)
	Recount(t *Tx)
	DescribeTimer(d record.Duty) (name string, owner txn.TimerOwner)
	TimerSubject(t *Tx, d record.Duty, ref record.TaskRef) string

	Admit(t *Tx, id record.JobID, c *fsmpb.SubmitJob, o *fsmpb.JobOptions, from txn.Origin) (a txn.Answer, done bool)
	JobCreated(t *Tx, j *job.Job)
	JobDue(t *Tx, j *job.Job) (held bool)
	JobHeld(t *Tx, j *job.Job) bool
	AtQuota(t *Tx, namespace string) bool
	JobGranted(t *Tx, j *job.Job)
	PeekSignals(t *Tx, j *job.Job, limit int) []job.BufferedSignal
	TaskDead(t *Tx, j *job.Job, ref record.TaskRef, tk *job.Task, e *fsmpb.Error)
	StepWaits(t *Tx, j *job.Job, i uint32)
	WaitOver(t *Tx, j *job.Job, i uint32)
	WaitJudged(t *Tx, j *job.Job, i, race uint32, interrupted bool)
	Reply(t *Tx, j *job.Job, replies []*fsmpb.Reply)
	FieldMissing(t *Tx, j *job.Job, i uint32, field string)
	RunEnded(t *Tx, j *job.Job) (consumed bool)
	JobEnded(t *Tx, j *job.Job)
	JobSettled(t *Tx, j *job.Job)
	RaceDecided(t *Tx, j *job.Job)
	LosersPending(t *Tx, j *job.Job) bool
	StepCleared(t *Tx, j *job.Job, i uint32)
	FunctionRerun(t *Tx, j *job.Job, i uint32, action dag.RerunAction)
	MayReopen(t *Tx, j *job.Job) *refusal.Refusal
	WouldReopen(v *View, a manage.Ancestry, j *job.Job) *refusal.Refusal
	FamilyResumed(t *Tx, top *job.Job)
	EndUndone(t *Tx, j *job.Job)
	JobPurged(t *Tx, j *job.Job)
	JobReopened(t *Tx, j *job.Job)

	CheckJob(c *Checker, j *job.Job) (held bool)
	Check(c *Checker)
}

// featureHooks implements txn.Env.Hooks by forwarding each call to the features, with the Tx that
// wraps the current transaction.
type featureHooks struct{ m *Machine }

func (h featureHooks) Run(_ *txn.Tx, c *fsmpb.Command) (a txn.Answer, known bool) {
	return h.m.features.Run(h.m.featureTx, c)
}

func (h featureHooks) Fire(_ *txn.Tx, d record.Duty, ref record.TaskRef) {
	h.m.features.Fire(h.m.featureTx, d, ref)
}

func (h featureHooks) Flush(_ *txn.Tx) { h.m.features.Flush(h.m.featureTx) }

func (h featureHooks) WallSetBack(_ *txn.Tx) { h.m.features.WallSetBack(h.m.featureTx) }

func (h featureHooks) Upgraded(_ *txn.Tx, from uint32) { h.m.features.Upgraded(h.m.featureTx, from) }

func (h featureHooks) Recount(_ *txn.Tx) { h.m.features.Recount(h.m.featureTx) }

func (h featureHooks) DescribeTimer(d record.Duty) (name string, owner txn.TimerOwner) {
	return h.m.features.DescribeTimer(d)
}

func (h featureHooks) TimerSubject(_ *txn.Tx, d record.Duty, ref record.TaskRef) string {
	return h.m.features.TimerSubject(h.m.featureTx, d, ref)
}

func (h featureHooks) Admit(_ *txn.Tx, id record.JobID, c *fsmpb.SubmitJob, o *fsmpb.JobOptions, from txn.Origin) (a txn.Answer, done bool) {
	return h.m.features.Admit(h.m.featureTx, id, c, o, from)
}

func (h featureHooks) JobCreated(_ *txn.Tx, j *job.Job) { h.m.features.JobCreated(h.m.featureTx, j) }

func (h featureHooks) JobDue(_ *txn.Tx, j *job.Job) (held bool) {
	return h.m.features.JobDue(h.m.featureTx, j)
}

func (h featureHooks) JobHeld(_ *txn.Tx, j *job.Job) bool {
	return h.m.features.JobHeld(h.m.featureTx, j)
}

func (h featureHooks) AtQuota(_ *txn.Tx, namespace string) bool {
	return h.m.features.AtQuota(h.m.featureTx, namespace)
}

func (h featureHooks) JobGranted(_ *txn.Tx, j *job.Job) { h.m.features.JobGranted(h.m.featureTx, j) }

func (h featureHooks) PeekSignals(_ *txn.Tx, j *job.Job, limit int) []job.BufferedSignal {
	return h.m.features.PeekSignals(h.m.featureTx, j, limit)
}

func (h featureHooks) TaskDead(_ *txn.Tx, j *job.Job, ref record.TaskRef, tk *job.Task, e *fsmpb.Error) {
	h.m.features.TaskDead(h.m.featureTx, j, ref, tk, e)
}

func (h featureHooks) StepWaits(_ *txn.Tx, j *job.Job, i uint32) {
	h.m.features.StepWaits(h.m.featureTx, j, i)
}

func (h featureHooks) WaitOver(_ *txn.Tx, j *job.Job, i uint32) {
	h.m.features.WaitOver(h.m.featureTx, j, i)
}

func (h featureHooks) WaitJudged(_ *txn.Tx, j *job.Job, i, race uint32, interrupted bool) {
	h.m.features.WaitJudged(h.m.featureTx, j, i, race, interrupted)
}

func (h featureHooks) Reply(_ *txn.Tx, j *job.Job, replies []*fsmpb.Reply) {
	h.m.features.Reply(h.m.featureTx, j, replies)
}

func (h featureHooks) FieldMissing(_ *txn.Tx, j *job.Job, i uint32, field string) {
	h.m.features.FieldMissing(h.m.featureTx, j, i, field)
}

func (h featureHooks) RunEnded(_ *txn.Tx, j *job.Job) (consumed bool) {
	return h.m.features.RunEnded(h.m.featureTx, j)
}

func (h featureHooks) JobEnded(_ *txn.Tx, j *job.Job) { h.m.features.JobEnded(h.m.featureTx, j) }

func (h featureHooks) JobSettled(_ *txn.Tx, j *job.Job) { h.m.features.JobSettled(h.m.featureTx, j) }

func (h featureHooks) RaceDecided(_ *txn.Tx, j *job.Job) { h.m.features.RaceDecided(h.m.featureTx, j) }

func (h featureHooks) LosersPending(_ *txn.Tx, j *job.Job) bool {
	return h.m.features.LosersPending(h.m.featureTx, j)
}

func (h featureHooks) StepCleared(_ *txn.Tx, j *job.Job, i uint32) {
	h.m.features.StepCleared(h.m.featureTx, j, i)
}

func (h featureHooks) FunctionRerun(_ *txn.Tx, j *job.Job, i uint32, action dag.RerunAction) {
	h.m.features.FunctionRerun(h.m.featureTx, j, i, action)
}

func (h featureHooks) MayReopen(_ *txn.Tx, j *job.Job) *refusal.Refusal {
	return h.m.features.MayReopen(h.m.featureTx, j)
}

func (h featureHooks) FamilyResumed(_ *txn.Tx, top *job.Job) {
	h.m.features.FamilyResumed(h.m.featureTx, top)
}

func (h featureHooks) EndUndone(_ *txn.Tx, j *job.Job) { h.m.features.EndUndone(h.m.featureTx, j) }

func (h featureHooks) JobPurged(_ *txn.Tx, j *job.Job) { h.m.features.JobPurged(h.m.featureTx, j) }

func (h featureHooks) JobReopened(_ *txn.Tx, j *job.Job) { h.m.features.JobReopened(h.m.featureTx, j) }
