package queues

import (
	"crypto/sha256"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/manage"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// overBudgetRetryMS is the retry delay suggested with OVER_BUDGET. The state machine cannot know
// when jobs will end or be purged, and a client that retries once a second costs almost nothing.
const overBudgetRetryMS = 1000

const (
	// SpareJobs and SpareBytes are the headroom for webhook messages: how far they may exceed a
	// quota, and how much they may add to a drained queue. Many senders never retry a rejected
	// message.
	SpareJobs  = 100_000
	SpareBytes = 256 << 20
)

// OverBudget rejects a submission that exceeds the quota of the cluster or of its queue, or that
// uses a drained queue. It is not called for jobs that the cluster has already committed to, such
// as batch callbacks.
//
// A job counts toward the quota of its first step's queue, but a drained queue rejects every graph
// that uses it. The byte quota is checked only on admission, so results may take the usage beyond
// it.
func OverBudget(t *txn.Tx, c *fsmpb.SubmitJob, from txn.Origin) *refusal.Refusal {
	total := *t.Env.ClusterUsage()
	if b := t.Env.ClusterQuota(); b != nil && !Spares(&b.Budget, total, from) {
		if r := checkQuota(t, &b.Budget, total, "the cluster", "`fanfold cluster budget`"); r != nil {
			if b.Budget.Bytes > 0 && total.Bytes >= b.Budget.Bytes {
				r.Message += manage.KeptHint(t, "NAME")
			}
			return r
		}
	}
	if t.Env.ControlledQueues() == 0 {
		return nil
	}
	sum := sha256.Sum256(c.Graph)
	graph, err := t.Graph(record.GraphHash(sum[:16]), c.Graph)
	if err != nil {
		return nil // an invalid graph was rejected earlier
	}
	for i, name := range append(job.QueuesOf(graph), childQueues(t, graph)...) {
		q := t.Env.FindQueue(c.Namespace, name)
		if q == nil || q.Control == nil {
			continue
		}
		if q.Control.Draining && !(from == txn.FromWebhook && q.Live.Jobs < SpareJobs && q.Live.Bytes < SpareBytes) {
			undrain := "fanfold queue undrain " + name // a schedule stores the text
			if t.Since(meta.VersionSuggestions) {
				undrain = wording.CommandOn(c.Namespace, name, "queue", "undrain")
			}
			return refusal.New(refusal.CodeQueueDraining,
				"queue %q is drained and takes no new jobs: use another queue, or `%s`", name, undrain)
		}
		if i > 0 || Spares(&q.Control.Budget, q.Live, from) {
			continue
		}
		if r := checkQuota(t, &q.Control.Budget, q.Live, "queue "+name, "`fanfold queue set`"); r != nil {
			return r
		}
	}
	return nil
}

// childQueues lists the queues that a graph's child workflows use, at any depth.
func childQueues(t *txn.Tx, g *dag.Graph) (names []string) {
	if !g.Parental() || !t.Since(meta.VersionQueueRules) {
		return nil
	}
	for i := range g.Steps {
		if encoded := g.Steps[i].Graph; len(encoded) > 0 {
			if child, err := t.Graph(job.GraphHashOf([]byte(encoded)), []byte(encoded)); err == nil {
				names = append(append(names, job.QueuesOf(child)...), childQueues(t, child)...)
			}
		}
	}
	return names
}

// ClusterAtQuota reports whether the cluster has reached its quota of unfinished jobs.
func ClusterAtQuota(t *txn.Tx) bool {
	b := t.Env.ClusterQuota()
	return b != nil && b.Budget.Jobs > 0 && t.Env.ClusterUsage().Jobs >= b.Budget.Jobs
}

// Closed reports whether the queue of a job's first step is drained or has reached its job quota.
func Closed(t *txn.Tx, j *job.Job) bool {
	q := t.Home(j)
	return q.Control != nil && (q.Control.Draining || (q.Control.Budget.Jobs > 0 && q.Live.Jobs >= q.Control.Budget.Jobs))
}

// checkQuota rejects a submission if usage n has reached quota b. The error message names who as
// the owner of the quota, and suggests the command in the argument how for raising it.
func checkQuota(t *txn.Tx, b *dispatch.Quota, n dispatch.Usage, who, how string) *refusal.Refusal {
	var r *refusal.Refusal
	switch {
	case b.Jobs > 0 && n.Jobs >= b.Jobs:
		r = refusal.New(refusal.CodeOverBudget, t.StoredText(
			"%s has %d unfinished jobs, and its quota is %d: submit again when some have finished, add workers, or raise the quota with %s",
			"%s has %d unfinished jobs, and its budget is %d: submit again when some have ended, add workers, or raise the budget by %s"),
			who, n.Jobs, b.Jobs, how)
	case b.Bytes > 0 && n.Bytes >= b.Bytes:
		r = refusal.New(refusal.CodeOverBudget, t.StoredText(
			"%s holds %d bytes of inputs and results, and its quota is %d: "+
				"submit again when jobs have finished or were purged, or raise the quota with %s",
			"%s holds %d bytes of inputs and results, and its budget is %d: "+
				"submit again when jobs have ended or were purged, or raise the budget by %s"),
			who, n.Bytes, b.Bytes, how)
	default:
		return nil
	}
	r.RetryAfterMS = overBudgetRetryMS
	return r
}

// SetBudget sets the quota of the whole cluster, for Client.SetBudget. It is idempotent.
//
// Refusals: INVALID.
func SetBudget(t *txn.Tx, c *fsmpb.SetBudget) txn.Answer {
	b, r := budgetOf(c.Budget)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	t.SetClusterQuota(b)
	return txn.Answer{}
}

// quotaMax limits a quota of jobs or bytes, so that sums of quotas cannot overflow.
const quotaMax = 1 << 60

func budgetOf(b *fsmpb.Budget) (dispatch.Quota, *refusal.Refusal) {
	if b.GetJobs() > quotaMax || b.GetBytes() > quotaMax {
		return dispatch.Quota{}, refusal.New(refusal.CodeInvalid, "a quota can be at most 2^60 jobs or bytes; 0 means no quota")
	}
	return dispatch.Quota{Jobs: b.GetJobs(), Bytes: b.GetBytes()}, nil
}

func retentionOf(r *fsmpb.Retention) (dispatch.Retention, *refusal.Refusal) {
	if r.GetAgeMs() < 0 || r.GetAgeMs() > dag.MaxDurationMS || r.GetCount() > quotaMax || r.GetBytes() > quotaMax {
		return dispatch.Retention{}, refusal.New(refusal.CodeInvalid,
			"retention can be at most ten years, and 2^60 jobs or bytes; 0 means the default age and no limit")
	}
	return dispatch.Retention{AgeMS: r.GetAgeMs(), Count: r.GetCount(), Bytes: r.GetBytes()}, nil
}

// checkQuotaAndRetention validates the quota and the retention limits in a SetQueue command.
func checkQuotaAndRetention(c *fsmpb.SetQueue) *refusal.Refusal {
	for _, p := range []*fsmpb.Retention{c.Success, c.Failure, c.Canceled} {
		if _, r := retentionOf(p); r != nil {
			return r
		}
	}
	_, r := budgetOf(c.Budget)
	return r
}

// setQuotaAndRetention applies the quota and the retention limits that a SetQueue command contains.
func setQuotaAndRetention(t *txn.Tx, q *dispatch.Queue, c *fsmpb.SetQueue) {
	if c.Success == nil && c.Failure == nil && c.Canceled == nil && c.Budget == nil {
		return
	}
	k := t.Control(q)
	for i, p := range []*fsmpb.Retention{c.Success, c.Failure, c.Canceled} {
		if p != nil {
			to, _ := retentionOf(p)
			setRetention(t, q, dispatch.EndedStates[i], to)
		}
	}
	if c.Budget != nil {
		k.Budget, _ = budgetOf(c.Budget)
	}
	t.SaveControl(q)
}

// Spares reports whether a submission is the message of a webhook or function that fits within
// quota b plus the headroom for messages, given usage n.
func Spares(b *dispatch.Quota, n dispatch.Usage, from txn.Origin) bool {
	return (from == txn.FromWebhook || from == txn.FromFunction) &&
		(b.Jobs == 0 || n.Jobs < b.Jobs+SpareJobs) && (b.Bytes == 0 || n.Bytes < b.Bytes+SpareBytes)
}
