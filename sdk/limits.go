package sdk

import (
	"bytes"
	"context"
	"fmt"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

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
		_, err := api.SetLimit(ctx, connect.NewRequest(&apiv1.SetLimitRequest{Limit: m}))
		return err
	}, nil)
}

// DeleteLimit deletes a limit; N, Period and Burst are ignored. Tasks that only this limit blocked
// can start immediately. It returns [ErrNotFound] if there is no such limit.
func (c *Client) DeleteLimit(ctx context.Context, l Limit) error {
	return c.onLimit(ctx, "delete", l, func(ctx context.Context, api apiv1connect.FanfoldClient, m *apiv1.Limit) error {
		_, err := api.DeleteLimit(ctx, connect.NewRequest(&apiv1.DeleteLimitRequest{Limit: m}))
		return err
	}, ErrNotFound)
}

// Limits lists the namespace's limits in order of creation.
func (c *Client) Limits(ctx context.Context) (all []*LimitStatus, err error) {
	err = c.retry(ctx, readCall, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.ListLimits(ctx, connect.NewRequest(&apiv1.ListLimitsRequest{Namespace: c.cfg.Namespace}))
		if err == nil {
			all = res.Msg.Limits
		}
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("sdk: list limits: %w", err)
	}
	return all, nil
}

// onLimit changes a limit. For done, see mutate.
func (c *Client) onLimit(ctx context.Context, verb string, l Limit, f func(context.Context, apiv1connect.FanfoldClient, *apiv1.Limit) error, done error) error {
	m := &apiv1.Limit{
		Namespace: c.cfg.Namespace, Scope: string(l.Scope), Name: l.Name, PerPartition: l.PerPartition, Kind: string(l.Kind),
		N: uint64(max(0, l.N)), PeriodMs: milliseconds(l.Period), Burst: uint64(max(0, l.Burst)),
	}
	return c.mutate(ctx, verb+" limit on "+l.Name, func(ctx context.Context, api apiv1connect.FanfoldClient) error { return f(ctx, api, m) }, done)
}

// Partition sets a job's fairness key, typically a tenant ID, of at most 255 bytes. A queue shares
// its workers fairly between partitions, by weight, and limits can apply per partition. The
// default, "", is an ordinary partition.
func Partition(name string) SubmitOption {
	return submitFunc(func(s *submitSettings) { s.options().Partition = name })
}

// PlainOption is an option of a task, or of a step that runs one task ([Then]).
type PlainOption func(*settings)

func (o PlainOption) taskOption(s *settings) { o(s) }
func (o PlainOption) stepOption(s *settings) { o(s) }

// PartitionBy takes a task's fairness key from its input. pointer is a JSON pointer (RFC 6901) to a
// string, number or boolean, such as "/customer/id". If that value is missing, the job's [Partition]
// applies. With a [Codec], the client reads the value from the job's input and sends it unencrypted.
//
// It applies to standalone tasks and to [Then]. Using such a task in an Each or a Fold is a build
// error, because all items have the job's partition.
func PartitionBy(pointer string) PlainOption {
	return func(s *settings) {
		if !dag.ValidPointer(pointer) {
			s.fail("PartitionBy(%q): not a JSON pointer: put a slash before each name, as in /customer/id", pointer)
			return
		}
		optional(s, "partition_by", &s.options.PartitionBy, pointer)
	}
}

// derivePartition sets a job's fairness key from its input, which the cluster cannot read once it
// is encrypted.
func (s *submitSettings) derivePartition(job RawJob) {
	if s.job.Options.GetPartition() != "" || !bytes.Contains(job.Graph, []byte(`"partition_by"`)) {
		return
	}
	g, err := dag.Decode(job.Graph)
	if err != nil {
		return // the cluster rejects it
	}
	for i := range g.Steps {
		if step := &g.Steps[i]; step.Options.PartitionBy != "" && step.Input.Op == dag.OpInput {
			s.options().Partition = dag.PartitionOf(job.Input, step.Options.PartitionBy)
			return
		}
	}
}

// RateLimited wraps an error to say that an external system asked the caller to slow down, as with
// HTTP 429. The attempt does not count, the task keeps its position, and no task with its name
// starts in its partition for d, at most a day. RateLimited(nil, d) returns nil.
func RateLimited(err error, d time.Duration) error {
	if err == nil {
		return nil
	}
	return &delayError{err: err, delay: max(d, time.Millisecond), limited: true}
}
