package queues

import (
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Check compares the usage counters of queues, namespaces and the cluster with the stored jobs, and
// verifies the timers of retention and purges.
func (c Checker) Check() {
	var total kernel.Tally
	controlled := 0
	spaces := make(map[string]kernel.Tally)
	for _, q := range c.M.AllQueues()[1:] {
		want := c.Tallies[q.ID]
		if want == nil {
			want = new(kernel.Queue)
		}
		if q.Live != want.Live || q.Ended != want.Ended {
			c.Bad("queue %s has jobs %v, ended %v, and says %v, %v", q.Name, want.Live, want.Ended, q.Live, q.Ended)
		}
		total.Jobs += q.Live.Jobs
		total.Bytes += q.Stored()
		of := spaces[q.Namespace]
		spaces[q.Namespace] = kernel.Tally{Jobs: of.Jobs + q.Live.Jobs, Bytes: of.Bytes + q.Stored()}
		if q.Control != nil {
			controlled++
			c.checkControl(q)
		}
	}
	for name, want := range spaces {
		if got := c.M.FindSpace(name).Total; got != want {
			c.Bad("namespace %s has jobs %v, and says %v", name, want, got)
		}
	}
	if total != *c.M.ClusterUsage() || controlled != c.M.ControlledQueues() {
		c.Bad("the cluster has jobs %v and %d controls, and says %v and %d", total, controlled, *c.M.ClusterUsage(), c.M.ControlledQueues())
	}
}

func (c Checker) checkControl(q *kernel.Queue) {
	for i := range q.Control.Keep {
		k, s := &q.Control.Keep[i], kernel.EndedStates[i]
		c.checkAside(q, s)
		if k.Due != 0 {
			c.Timers[string(record.KeyTimer(k.Due, record.DutyRetain, retainTimer(q, s)))] = true
		} else if k.Bounded() && (!k.Listed || k.Exceeded(q.EndedTally(s))) {
			c.Bad("queue %s has %v jobs in %s above its bound, and no timer", q.Name, *q.EndedTally(s), s)
		}
	}
	if q.Control.PurgeDue != 0 {
		c.Timers[string(record.KeyTimer(q.Control.PurgeDue, record.DutyPurgeQueue, purgeTimer(q)))] = true
	}
	if b := c.M.Stored().Get(record.KeyControl(q.ID)); b == nil || string(b) != string(q.Control.Encode()) {
		c.Bad("the control of queue %s is not what is stored", q.Name)
	}
}
