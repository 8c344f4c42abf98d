package view

import (
	"bytes"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// Tally counts jobs and the bytes of their inputs and results.
type Tally struct{ Jobs, Bytes uint64 }

// Retention limits the ended jobs of one state. A zero field means the default age, or no limit.
type Retention struct {
	AgeMS        int64
	Count, Bytes uint64
}

// Budget is a quota of unfinished jobs and of bytes. A zero field means no limit.
type Budget struct{ Jobs, Bytes uint64 }

// QueueJobs counts the jobs whose first step is in a queue, and gives their quota and retention.
type QueueJobs struct {
	Unfinished                 Tally
	Success, Failure, Canceled Tally
	Draining, Purging          bool
	Purged                     uint64 // jobs that the current or latest purge has canceled
	Budget                     Budget
	KeepSuccess, KeepFailure   Retention
	KeepCanceled               Retention
}

// queueJobs returns the job counts and the operator settings of a queue.
func (v View) queueJobs(q *kernel.Queue) QueueJobs {
	out := QueueJobs{
		Unfinished: Tally{q.Live.Jobs, q.Live.Bytes}, Success: Tally{q.Ended[0].Jobs, q.Ended[0].Bytes}, Failure: Tally{q.Ended[1].Jobs, q.Ended[1].Bytes}, Canceled: Tally{q.Ended[2].Jobs, q.Ended[2].Bytes},
	}
	b := v.Disk.Get(record.KeyControl(q.ID))
	if b == nil {
		return out
	}
	c := kernel.DecodeControl(bytes.Clone(b))
	out.Draining, out.Purging, out.Purged = c.Draining, c.PurgeSeq != 0, c.Purged
	out.Budget = Budget{c.Budget.Jobs, c.Budget.Bytes}
	for i, to := range []*Retention{&out.KeepSuccess, &out.KeepFailure, &out.KeepCanceled} {
		*to = Retention{c.Keep[i].AgeMS, c.Keep[i].Count, c.Keep[i].Bytes}
	}
	return out
}

// Budget returns the cluster's quota and its usage: the unfinished jobs, and the bytes of all jobs.
func (v View) Budget() (b Budget, used Tally, err error) {
	defer record.Catch(&err)
	if raw := v.Disk.Get(record.KeyControl(0)); raw != nil {
		c := kernel.DecodeControl(bytes.Clone(raw))
		b = Budget{c.Budget.Jobs, c.Budget.Bytes}
	}
	for _, q := range v.QueuesByID() {
		used.Jobs += q.Live.Jobs
		used.Bytes += q.Stored()
	}
	return b, used, nil
}
