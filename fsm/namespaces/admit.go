package namespaces

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/queues"
)

// retryMS is the retry delay suggested to a caller that is over quota. Queue quotas use the same
// one.
const retryMS = 1000

// Admit applies a namespace's quotas to a new job. Jobs that the cluster has already committed to,
// such as batch callbacks, are exempt. Jobs from webhooks and schedules are exempt from the rate
// limit.
func (t Tx) Admit(c *fsmpb.SubmitJob, o *fsmpb.JobOptions, from kernel.Origin) *kernel.Refusal {
	if len(t.all()) == 0 {
		return nil
	}
	n := t.all()[c.Namespace]
	switch {
	case n == nil:
		return nil
	case n.stage != 0:
		return n.beingDeleted()
	case from == kernel.OfCluster:
		return nil
	}
	var used kernel.Tally
	if s := t.M.FindSpace(n.name); s != nil {
		used = s.Total
	}
	if b := (kernel.FsmBudget{Jobs: n.Jobs, Bytes: n.Bytes}); !queues.Spares(&b, used, from) {
		if r := n.checkQuota(t, used); r != nil {
			return r
		}
	}
	if n.Rate == 0 || from != kernel.OfCaller || o.GetSchedule() != "" {
		return nil
	}
	return t.checkRate(n)
}

// checkQuota rejects a submission if the namespace is at its quota of jobs or bytes.
func (n *namespace) checkQuota(t Tx, used kernel.Tally) *kernel.Refusal {
	var r *kernel.Refusal
	switch {
	case n.Jobs > 0 && used.Jobs >= n.Jobs:
		r = kernel.Refuse(kernel.CodeOverBudget, t.StoredText(
			"namespace %s has %d unfinished jobs, and its quota is %d: submit again when some have finished, add workers, or raise the quota with `fanfold namespace set %s --jobs N`",
			"namespace %s has %d unfinished jobs, and may have %d: submit again when some have ended, add workers, or raise the bound by `fanfold namespace set %s --jobs N`"), n.name, used.Jobs, n.Jobs, n.name)
	case n.Bytes > 0 && used.Bytes >= n.Bytes:
		r = kernel.Refuse(kernel.CodeOverBudget, t.StoredText(
			"namespace %s holds %d bytes of inputs and results, and its quota is %d: submit again when jobs were purged, shorten retention, or raise the quota with `fanfold namespace set %s --bytes SIZE`",
			"namespace %s holds %d bytes of inputs and results, and may hold %d: submit again when jobs were purged, keep them for less long, or raise the bound by `fanfold namespace set %s --bytes SIZE`"), n.name, used.Bytes, n.Bytes, n.name)
	default:
		return nil
	}
	r.RetryAfterMS = retryMS
	return r
}

// checkRate counts a submission against the rate limit, or rejects it with the delay after which it
// would be accepted.
func (t Tx) checkRate(n *namespace) *kernel.Refusal {
	now := uint64(max(t.Now, 0)) * n.Rate
	at := max(n.arrival, now)
	if slack := (n.Rate - 1) * uint64(n.PeriodMS); at-now > slack {
		r := kernel.Refuse(kernel.CodeOverloaded, t.StoredText(
			"namespace %s has reached its rate limit of %d jobs in %d ms: submit more slowly, or raise it with `fanfold namespace set %s --rate N/PERIOD`",
			"namespace %s may submit %d jobs in %d ms, and has: submit more slowly, or raise the bound by `fanfold namespace set %s --rate N/PERIOD`"), n.name, n.Rate, n.PeriodMS, n.name)
		r.RetryAfterMS, r.Rate, r.PeriodMS = int64((at-now-slack)/n.Rate)+1, n.Rate, n.PeriodMS
		return r
	}
	n.arrival = at + uint64(n.PeriodMS)
	if !n.dirty {
		n.dirty = true
		m := memoryOf(t.M)
		m.touched = append(m.touched, n)
	}
	return nil
}

// AtQuota reports whether a namespace has reached its quota of unfinished jobs.
func (t Tx) AtQuota(name string) bool {
	n, s := t.all()[name], t.M.FindSpace(name)
	return n != nil && s != nil && n.Jobs > 0 && s.Total.Jobs >= n.Jobs
}

// Deleting rejects a command that would start work in a namespace that is being deleted.
func (t Tx) Deleting(name string) *kernel.Refusal {
	if n := t.all()[name]; n != nil && n.stage != 0 && t.Since(kernel.VersionQueueRules) {
		return n.beingDeleted()
	}
	return nil
}
