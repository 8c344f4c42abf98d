package convert

import (
	"strings"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// ParseQueueName validates the namespace and name of a queue.
func ParseQueueName(n *apiv1.QueueName) (namespace, queue string, err error) {
	if namespace, err = ParseNamespace(n.GetNamespace()); err != nil {
		return "", "", err
	}
	return namespace, n.GetQueue(), CheckName("queue", n.GetQueue())
}

// ParseBudget converts a quota. It maps nil to nil.
func ParseBudget(b *apiv1.Budget) *fsmpb.Budget {
	if b == nil {
		return nil
	}
	return &fsmpb.Budget{Jobs: b.GetJobs(), Bytes: b.GetBytes()}
}

// ParseRetention converts a retention policy. It maps nil to nil.
func ParseRetention(r *apiv1.Retention) *fsmpb.Retention {
	if r == nil {
		return nil
	}
	return &fsmpb.Retention{AgeMs: r.GetAgeMs(), Count: r.GetCount(), Bytes: r.GetBytes()}
}

func queueSettings(q *fsm.QueueView) *apiv1.QueueSettings {
	keep := func(r fsm.Retention) *apiv1.Retention {
		return &apiv1.Retention{AgeMs: r.AgeMS, Count: r.Count, Bytes: r.Bytes}
	}
	settings := &apiv1.QueueSettings{
		AgeingMs: &q.AgeingMS, Weights: q.Weights, Budget: &apiv1.Budget{Jobs: q.Jobs.Budget.Jobs, Bytes: q.Jobs.Budget.Bytes},
		Success: keep(q.Jobs.KeepSuccess), Failure: keep(q.Jobs.KeepFailure), Canceled: keep(q.Jobs.KeepCanceled),
	}
	if q.Jobs.LatencyTargetMS != 0 {
		settings.LatencyTargetMs = &q.Jobs.LatencyTargetMS
	}
	if q.Jobs.StartedFirst {
		settings.StartedFirst = new(true)
	}
	return settings
}

func queueJobs(j *fsm.QueueJobs) *apiv1.QueueJobs {
	return &apiv1.QueueJobs{
		Unfinished: Usage(j.Unfinished), Success: Usage(j.Success), Failure: Usage(j.Failure), Canceled: Usage(j.Canceled),
		Purging: j.Purging, Purged: j.Purged,
	}
}

// Usage converts a count of jobs and their bytes.
func Usage(t fsm.JobUsage) *apiv1.JobTally { return &apiv1.JobTally{Jobs: t.Jobs, Bytes: t.Bytes} }

// Queue converts the settings and counts of a queue.
func Queue(q *fsm.QueueView) *apiv1.Queue {
	return &apiv1.Queue{Name: q.Name, Namespace: q.Namespace, Pending: q.Pending, Started: q.Started, Slots: q.Slots, Free: q.Free,
		Paused: q.Paused, Draining: q.Jobs.Draining, Settings: queueSettings(q), Jobs: queueJobs(&q.Jobs),
		Revision: q.Revision}
}

const (
	scopePrefix = "LIMIT_SCOPE_"
	kindPrefix  = "LIMIT_KIND_"
)

// ParseLimit converts a rate or concurrency limit. The state machine validates its numbers.
func ParseLimit(l *apiv1.Limit) (*fsmpb.Limit, error) {
	namespace, err := ParseNamespace(l.GetNamespace())
	if err != nil {
		return nil, err
	}
	scope, ok := fsmpb.LimitScope_value[scopePrefix+l.GetScope()]
	if !ok || scope == 0 {
		return nil, Invalid("a limit's scope must be QUEUE or TASK, not %.32q", l.GetScope())
	}
	kind, ok := fsmpb.LimitKind_value[kindPrefix+l.GetKind()]
	if !ok || kind == 0 {
		return nil, Invalid("a limit's kind must be RATE, WINDOW, CONCURRENCY or PAUSE, not %.32q", l.GetKind())
	}
	if err := CheckName(strings.ToLower(l.GetScope()), l.GetName()); err != nil {
		return nil, err
	}
	if l.GetPartition() != "" && (l.GetKind() != "PAUSE" || l.GetPerPartition()) {
		return nil, Invalid("only a pause can name a partition, and it is then not per partition")
	}
	return &fsmpb.Limit{
		Namespace: namespace, Scope: fsmpb.LimitScope(scope), Name: l.GetName(), PerPartition: l.GetPerPartition(),
		Kind: fsmpb.LimitKind(kind), N: l.GetN(), PeriodMs: l.GetPeriodMs(), Burst: l.GetBurst(),
		Partition: l.GetPartition(),
	}, nil
}

// Limit is the inverse of ParseLimit.
func Limit(l *fsmpb.Limit) *apiv1.Limit {
	return &apiv1.Limit{
		Namespace: l.GetNamespace(), Scope: strings.TrimPrefix(l.GetScope().String(), scopePrefix), Name: l.GetName(),
		PerPartition: l.GetPerPartition(), Partition: l.GetPartition(),
		Kind: strings.TrimPrefix(l.GetKind().String(), kindPrefix),
		N:    l.GetN(), PeriodMs: l.GetPeriodMs(), Burst: l.GetBurst(),
	}
}

// Namespace converts the usage and quota of a namespace.
func Namespace(n *fsm.NamespaceView) *apiv1.Namespace {
	out := &apiv1.Namespace{
		Name: n.Name, UnfinishedJobs: n.Used.Jobs, EndedJobs: n.Ended, Bytes: n.Used.Bytes, WaitingTasks: n.Waiting,
		RunningTasks: n.Running,
		Workers:      n.Workers, Schedules: n.Schedules, Webhooks: n.Webhooks, Batches: n.Batches, Deleting: n.Deleting,
		DeletedJobs: n.Removed, ReplyBytes: n.Replies, Revision: n.Quota.Revision(),
	}
	if q := n.Quota; n.Bounded {
		out.Quota = &apiv1.Quota{Jobs: &q.Jobs, Bytes: &q.Bytes, Slots: &q.Slots}
		if q.Rate > 0 {
			out.Quota.Rate = &apiv1.SubmitRate{N: q.Rate, PeriodMs: q.PeriodMS}
		}
	}
	return out
}
