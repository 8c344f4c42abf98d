// Package queues implements the operator's controls over queues: settings,
// pausing and draining (settings.go), purging (purge_queue.go), deletion (delete_queue.go), rate
// and concurrency limits (limits.go), pauses of tasks (pause_task.go), quotas (admission.go), and
// the retention of ended jobs by count and size (retention.go).
//
// The records, dispatch.Queue and dispatch.Limit, belong to the kernel, which dispatches by them.
// This package validates and applies the commands that change them. A job counts toward the queue
// of its first step. Work that grows with the size of a queue is spread over entries by timers.
package queues

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Checker adds the invariants of queues to the kernel's consistency check.
type Checker struct{ *kernel.Checker }

// For returns c as this package's Checker.
func For(c *kernel.Checker) Checker { return Checker{c} }

// Check compares the usage counters of queues, namespaces and the cluster with the stored jobs, and
// verifies the timers of retention and purges.
func (c Checker) Check() {
	var total dispatch.Usage
	controlled := 0
	spaces := make(map[string]dispatch.Usage)
	for _, q := range c.Machine.AllQueues()[1:] {
		want := c.QueueUsage[q.ID]
		if want == nil {
			want = new(dispatch.Queue)
		}
		if q.Live != want.Live || q.Ended != want.Ended {
			c.Bad("queue %s has jobs %v, ended %v, and says %v, %v", q.Name, want.Live, want.Ended, q.Live, q.Ended)
		}
		if q.Deleted && useOf(q, nil) != "" {
			c.Bad("queue %s is deleted, and has %s", q.Name, useOf(q, nil))
		}
		total.Jobs += q.Live.Jobs
		total.Bytes += q.Stored()
		sum := spaces[q.Namespace]
		spaces[q.Namespace] = dispatch.Usage{Jobs: sum.Jobs + q.Live.Jobs, Bytes: sum.Bytes + q.Stored()}
		if q.Control != nil {
			controlled++
			c.checkControl(q)
		}
	}
	for name, want := range spaces {
		if got := c.Machine.FindSpace(name).Total; got != want {
			c.Bad("namespace %s has jobs %v, and says %v", name, want, got)
		}
	}
	if total != *c.Machine.ClusterUsage() || controlled != c.Machine.ControlledQueues() {
		c.Bad("the cluster has jobs %v and %d controls, and says %v and %d", total, controlled, *c.Machine.ClusterUsage(), c.Machine.ControlledQueues())
	}
}

func (c Checker) checkControl(q *dispatch.Queue) {
	for i := range q.Control.Keep {
		k, s := &q.Control.Keep[i], dispatch.EndedStates[i]
		c.checkAside(q, s)
		if k.Due != 0 {
			c.Timers[string(record.KeyTimer(k.Due, record.TimerRetention, retainTimer(q, s)))] = true
		} else if k.Bounded() && (!k.Listed || k.Exceeded(q.EndedUsage(s))) {
			c.Bad("queue %s has %v jobs in %s above its bound, and no timer", q.Name, *q.EndedUsage(s), s)
		}
	}
	if q.Control.PurgeDue != 0 {
		c.Timers[string(record.KeyTimer(q.Control.PurgeDue, record.TimerPurgeQueue, purgeTimer(q)))] = true
	}
	if b := c.Machine.Stored().Get(record.KeyControl(q.ID)); b == nil || string(b) != string(q.Control.Encode()) {
		c.Bad("the control of queue %s is not what is stored", q.Name)
	}
}
