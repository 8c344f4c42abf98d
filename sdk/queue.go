package sdk

import (
	"context"
	"errors"
	"fmt"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// QueueStatus is a queue's backlog, running tasks, settings and job counts.
type QueueStatus = apiv1.Queue

// QueueSettings are the changes that [Client.SetQueue] makes. A zero field is left unchanged.
type QueueSettings struct {
	// Ageing is the waiting time that raises a task by one priority level, which prevents
	// starvation. A negative value disables it. A queue's default is one minute. The resolution is
	// 1 ms.
	Ageing time.Duration
	// Weights sets the weights of partitions, from 1 to 1,000. They are merged into the existing
	// weights; 0 restores the default of 1. A queue can have weights for 1,000 partitions.
	Weights map[string]int
	// Success, Failure and Canceled set the retention of finished jobs by state. Failure is the
	// dead-letter queue.
	Success, Failure, Canceled *Retention
	// Budget limits the queue's unfinished jobs. Submissions beyond it fail with [ErrOverBudget].
	Budget *Budget
	// Order says where the later tasks of a job join the queue.
	Order QueueOrder
}

// QueueOrder is the order of a queue's tasks that have the same priority and partition.
type QueueOrder string

const (
	// OrderFIFO puts every task at the back of the queue when it becomes runnable.
	OrderFIFO QueueOrder = "fifo"
	// OrderStartedFirst, the default, lets a job's next steps, child jobs, calls and compensation keep
	// its place, so that started jobs finish before others start. A job queues again after a signal,
	// a timer, a backoff or continue-as-new, and after about 100 steps in a row.
	OrderStartedFirst QueueOrder = "started-first"
)

// Retention limits the finished jobs that a queue keeps in one state. Jobs beyond the limit are
// purged, oldest first, even if their [Retain] period has not expired. Zero fields mean the default
// age (a day for Success, otherwise a week) and no limit on count or bytes.
type Retention struct {
	Age   time.Duration // applies to jobs that finish from now on and have no Retain option
	Count int
	Bytes int64 // of inputs and results
}

// Budget is an admission limit, for backpressure. Zero means unlimited.
type Budget struct {
	Jobs int // unfinished jobs
	// Bytes limits the size of inputs and results: for a queue, of its unfinished jobs; for the
	// cluster, of all stored jobs.
	Bytes int64
}

// ErrOverBudget means that the queue or cluster has reached its [Budget]. The client does not
// retry; RetryAfter in the [*APIError] suggests when to.
var ErrOverBudget = errors.New("over budget")

// ErrQueueDraining means that the queue rejects new jobs. See [Client.DrainQueue].
var ErrQueueDraining = errors.New("queue draining")

// Queue returns a queue's current status. The read is linearizable. It returns [ErrNotFound] if no
// job or worker has used the name.
func (c *Client) Queue(ctx context.Context, name string) (q *QueueStatus, err error) {
	res, err := c.unary(ctx, readCall, rpc.GetQueue, &apiv1.GetQueueRequest{Name: c.queueName(name)})
	return res.GetQueue(), queueError("read", name, err)
}

// Queues lists the queues of the namespace by name.
func (c *Client) Queues(ctx context.Context) (all []*QueueStatus, err error) {
	res, err := c.unary(ctx, readCall, rpc.ListQueues, &apiv1.ListQueuesRequest{Namespace: c.cfg.Namespace})
	if err != nil {
		return nil, fmt.Errorf("sdk: list queues: %w", err)
	}
	return res.GetQueues(), nil
}

// SetQueue changes a queue's settings, creating the queue if necessary.
func (c *Client) SetQueue(ctx context.Context, name string, s QueueSettings) error {
	set := &apiv1.QueueSettings{Success: s.Success.message(), Failure: s.Failure.message(), Canceled: s.Canceled.message(), Budget: s.Budget.message()}
	if s.Ageing != 0 {
		ms := int64(-1)
		if s.Ageing > 0 {
			ms = milliseconds(s.Ageing)
		}
		set.AgeingMs = &ms
	}
	switch s.Order {
	case "":
	case OrderFIFO, OrderStartedFirst:
		set.StartedFirst = new(s.Order == OrderStartedFirst)
	default:
		return fmt.Errorf("sdk: set queue %s: %w: order %q is not fifo or started-first", name, ErrInvalid, s.Order)
	}
	for partition, w := range s.Weights {
		if w < 0 || w > 1000 {
			return fmt.Errorf("sdk: set queue %s: %w: partition %q has weight %d, not 0 to 1,000", name, ErrInvalid, partition, w)
		}
		if set.Weights == nil {
			set.Weights = make(map[string]uint32)
		}
		set.Weights[partition] = uint32(w)
	}
	q := &apiv1.SetQueueRequest{Name: c.queueName(name), Settings: set}
	return c.onQueue(ctx, "set", name, sending(rpc.SetQueue, q))
}

// PauseQueue stops dispatching a queue's tasks. Running tasks continue, and waiting tasks keep
// their positions.
func (c *Client) PauseQueue(ctx context.Context, name string) error {
	q := &apiv1.PauseQueueRequest{Name: c.queueName(name)}
	return c.onQueue(ctx, "pause", name, sending(rpc.PauseQueue, q))
}

// ResumeQueue resumes dispatching from a paused queue.
func (c *Client) ResumeQueue(ctx context.Context, name string) error {
	q := &apiv1.ResumeQueueRequest{Name: c.queueName(name)}
	return c.onQueue(ctx, "resume", name, sending(rpc.ResumeQueue, q))
}

// DrainQueue makes a queue reject new jobs with [ErrQueueDraining]. Waiting tasks still run, as do
// tasks that unfinished jobs add later.
func (c *Client) DrainQueue(ctx context.Context, name string) error {
	q := &apiv1.DrainQueueRequest{Name: c.queueName(name)}
	return c.onQueue(ctx, "drain", name, sending(rpc.DrainQueue, q))
}

// UndrainQueue makes a queue accept new jobs again.
func (c *Client) UndrainQueue(ctx context.Context, name string) error {
	q := &apiv1.UndrainQueueRequest{Name: c.queueName(name)}
	return c.onQueue(ctx, "undrain", name, sending(rpc.UndrainQueue, q))
}

// PurgeQueue clears a queue. It cancels, with the reason QUEUE_PURGED, every job that has no
// running task and whose runnable tasks are all in this queue. It waits for the purge and returns
// the number of jobs. If ctx is done first, the purge continues in the cluster.
func (c *Client) PurgeQueue(ctx context.Context, name string) (jobs int, err error) {
	q := &apiv1.PurgeQueueRequest{Name: c.queueName(name)}
	err = c.onQueue(ctx, "purge", name, sending(rpc.PurgeQueue, q))
	for err == nil {
		var q *QueueStatus
		if q, err = c.Queue(ctx, name); err == nil && !q.GetJobs().GetPurging() {
			return int(q.GetJobs().GetPurged()), nil
		}
		select {
		case <-time.After(purgePoll):
		case <-ctx.Done():
			return 0, fmt.Errorf("sdk: purge queue %s: %w", name, context.Cause(ctx))
		}
	}
	return 0, err
}

const purgePoll = 50 * time.Millisecond

// SetBudget sets the cluster-wide admission limit. By default there is none.
func (c *Client) SetBudget(ctx context.Context, b Budget) error {
	q := &apiv1.SetBudgetRequest{Budget: b.message()}
	err := c.retry(ctx, writeCall, sending(rpc.SetBudget, q))
	if err != nil {
		return fmt.Errorf("sdk: set the cluster's budget: %w", err)
	}
	return nil
}

// Budget returns the cluster-wide admission limit and its current usage.
func (c *Client) Budget(ctx context.Context) (bound, used Budget, err error) {
	err = c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.GetBudget(ctx, &apiv1.GetBudgetRequest{})
		if err == nil {
			b, u := res.GetBudget(), res.GetUsed()
			bound, used = Budget{int(b.GetJobs()), int64(b.GetBytes())}, Budget{int(u.GetJobs()), int64(u.GetBytes())}
		}
		return err
	})
	if err != nil {
		err = fmt.Errorf("sdk: read the cluster's budget: %w", err)
	}
	return bound, used, err
}

func (c *Client) queueName(name string) *apiv1.QueueName {
	return &apiv1.QueueName{Namespace: c.cfg.Namespace, Queue: name}
}

func (c *Client) onQueue(ctx context.Context, verb, name string, f func(context.Context, apiv1connect.FanfoldClient) error) error {
	return queueError(verb, name, c.retry(ctx, writeCall, f))
}

func queueError(verb, name string, err error) error {
	if err != nil {
		return fmt.Errorf("sdk: %s queue %s: %w", verb, name, err)
	}
	return nil
}

func (r *Retention) message() *apiv1.Retention {
	if r == nil {
		return nil
	}
	return &apiv1.Retention{AgeMs: milliseconds(r.Age), Count: uint64(max(0, r.Count)), Bytes: uint64(max(0, r.Bytes))}
}

func (b *Budget) message() *apiv1.Budget {
	if b == nil {
		return nil
	}
	return &apiv1.Budget{Jobs: uint64(max(0, b.Jobs)), Bytes: uint64(max(0, b.Bytes))}
}

// LimitScope says what a limit applies to.
type LimitScope string

// Scopes of a limit.
const (
	LimitQueue LimitScope = "QUEUE" // all tasks of a queue
	LimitTask  LimitScope = "TASK"  // all tasks with a name, in any queue
)

// LimitKind selects a limit's algorithm.
type LimitKind string

// Kinds of limit.
const (
	// N attempts per Period, evenly spaced, with a Burst (GCRA)
	LimitRate LimitKind = "RATE"
	// sliding window: at most N attempts start in any Period
	LimitWindow      LimitKind = "WINDOW"
	LimitConcurrency LimitKind = "CONCURRENCY" // at most N attempts at a time
)

// Limit is a cluster-wide rate limit or concurrency limit. Its counts are replicated, so a failover
// or restart never lets an extra attempt through. A throttled task keeps its position in the queue
// and occupies no slot. If several limits apply to a task, it must satisfy all of them.
type Limit struct {
	Scope LimitScope // LimitQueue or LimitTask
	Name  string     // of the queue or the task
	// PerPartition applies N to each [Partition] separately, for example per tenant.
	PerPartition bool
	Kind         LimitKind
	N            int           // 1 to 1,000,000; for LimitWindow, 1 to 10,000
	Period       time.Duration // LimitRate, LimitWindow: 1 ms to 30 days
	Burst        int           // LimitRate: how many may start at once after idle time. Default 1
}

// LimitStatus is a limit's settings and current usage.
type LimitStatus = apiv1.LimitStatus

// SetLimit creates a rate limit or concurrency limit. If one with the same Scope, Name,
// PerPartition and Kind exists, SetLimit updates its N, Period and Burst. The change applies
// immediately, also to waiting tasks.
func (c *Client) SetLimit(ctx context.Context, l Limit) error {
	return c.onLimit(ctx, "set", l, func(ctx context.Context, api apiv1connect.FanfoldClient, m *apiv1.Limit) error {
		_, err := api.SetLimit(ctx, &apiv1.SetLimitRequest{Limit: m})
		return err
	}, nil)
}

// DeleteLimit deletes a limit; N, Period and Burst are ignored. Tasks that only this limit blocked
// can start immediately. It returns [ErrNotFound] if there is no such limit.
func (c *Client) DeleteLimit(ctx context.Context, l Limit) error {
	return c.onLimit(ctx, "delete", l, func(ctx context.Context, api apiv1connect.FanfoldClient, m *apiv1.Limit) error {
		_, err := api.DeleteLimit(ctx, &apiv1.DeleteLimitRequest{Limit: m})
		return err
	}, ErrNotFound)
}

// Limits lists the namespace's limits in order of creation.
func (c *Client) Limits(ctx context.Context) (all []*LimitStatus, err error) {
	res, err := c.unary(ctx, readCall, rpc.ListLimits, &apiv1.ListLimitsRequest{Namespace: c.cfg.Namespace})
	if err != nil {
		return nil, fmt.Errorf("sdk: list limits: %w", err)
	}
	return res.GetLimits(), nil
}

// onLimit changes a limit. For done, see mutate.
func (c *Client) onLimit(ctx context.Context, verb string, l Limit, f func(context.Context, apiv1connect.FanfoldClient, *apiv1.Limit) error, done error) error {
	m := &apiv1.Limit{
		Namespace: c.cfg.Namespace, Scope: string(l.Scope), Name: l.Name, PerPartition: l.PerPartition, Kind: string(l.Kind),
		N: uint64(max(0, l.N)), PeriodMs: milliseconds(l.Period), Burst: uint64(max(0, l.Burst)),
	}
	return c.mutate(ctx, verb+" limit on "+l.Name, func(ctx context.Context, api apiv1connect.FanfoldClient) error { return f(ctx, api, m) }, done)
}
