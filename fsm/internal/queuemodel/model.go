// Package queuemodel is a naive reference model of the manual's rules for idempotency keys, unique
// keys, batches, quotas, concurrency limits, pauses and purges ([Cluster]), and for a schedule
// under a rate limit ([Schedule]). Every job has one task.
//
// The model imports nothing from the state machine. Its tests apply random histories to both, and
// compare them after every log entry.
package queuemodel

import (
	"fmt"
	"slices"
)

// States of jobs and batches, as users see them.
const (
	Running  = "RUNNING"
	Success  = "SUCCESS"
	Failure  = "FAILURE"
	Canceled = "CANCELED"
)

// Job is a job that has not been purged.
type Job struct {
	Submission
	State   string
	Tenant  string // the current input, which is also the fairness key
	changed bool
	created int
	due     int
	batches []string
}

// Attempt is a task that a worker has received and not yet reported.
type Attempt struct {
	ID, Tenant string
	Revoked    bool
}

// Cluster is one namespace with one queue, whose worker has slots for everything. Each tenant may
// run one attempt at a time.
type Cluster struct {
	Jobs     map[string]*Job
	Batches  map[string]*Batch
	Attempts []*Attempt
	Paused   bool
	Quota    int // of unfinished jobs; 0 is none

	now        int
	idempotent map[string]*idempotencyKey
	unique     map[Mode]*uniqueKey // one key for each mode
	merged     map[string]string   // the job that each debounced submission was merged into
	debounced  *uniqueKey          // the debounced job that has started and not yet stopped, or nil
}

// New returns a cluster with open batches and no jobs.
func New(batches ...string) *Cluster {
	c := &Cluster{Jobs: map[string]*Job{}, Batches: map[string]*Batch{}, idempotent: map[string]*idempotencyKey{},
		unique: map[Mode]*uniqueKey{}, merged: map[string]string{}}
	for _, name := range batches {
		c.Batches[name] = &Batch{Members: map[string]string{}}
	}
	return c
}

// Tick lets one unit of time pass.
func (c *Cluster) Tick() {
	c.now++
	if k := c.debounced; k != nil && k.stopping && !c.stillRuns(k.holder.ID) {
		c.debounced = nil
	}
	for mode, k := range c.unique { // Order-independent: keys do not affect each other.
		if mode == Debounce && k.until <= c.now {
			if c.debounced != nil {
				k.holder.due = c.now + 1
				continue
			}
			c.debounced = &uniqueKey{holder: k.holder}
		}
		if (k.until != 0 && k.until <= c.now) || (k.stopping && !c.stillRuns(k.holder.ID)) {
			c.rememberMerged(k)
			c.release(mode)
		}
	}
}

// waiting reports whether a job's task is in the queue.
func (c *Cluster) waiting(j *Job) bool {
	k := c.unique[j.Mode]
	return j.State == Running && j.due <= c.now && (k == nil || (k.next != j && !slices.Contains(k.queue, j))) && !c.runs(j)
}

func (c *Cluster) runs(j *Job) bool {
	return slices.ContainsFunc(c.Attempts, func(a *Attempt) bool { return a.ID == j.ID && !a.Revoked })
}

func (c *Cluster) stillRuns(id string) bool {
	return slices.ContainsFunc(c.Attempts, func(a *Attempt) bool { return a.ID == id && a.Revoked })
}

// MayStart reports whether a job's task must be dispatched now.
func (c *Cluster) MayStart(j *Job) bool {
	return c.waiting(j) && !c.Paused && !slices.ContainsFunc(c.Attempts, func(a *Attempt) bool { return a.Tenant == j.Tenant })
}

// Start begins an attempt, or says why it may not begin.
func (c *Cluster) Start(id, tenant string) error {
	j := c.Jobs[id]
	if j == nil || !c.MayStart(j) || j.Tenant != tenant {
		return fmt.Errorf("job %s starts for tenant %s, but may not", id, tenant)
	}
	c.Attempts = append(c.Attempts, &Attempt{ID: id, Tenant: tenant})
	if k := c.unique[j.Mode]; k != nil && k.holder == j {
		k.started = true
		if j.Mode == UntilStart {
			c.release(j.Mode)
		}
	}
	return nil
}

// Report ends the nth attempt and gives its job that state. Running means that the task was
// released.
func (c *Cluster) Report(n int, state string) {
	a := c.Attempts[n]
	c.Attempts = slices.Delete(c.Attempts, n, n+1)
	if !a.Revoked && state != Running {
		c.end(c.Jobs[a.ID], state)
	}
}

func (c *Cluster) end(j *Job, state string) {
	j.State = state
	for _, a := range c.Attempts {
		a.Revoked = a.Revoked || a.ID == j.ID
	}
	c.leaveKey(j)
	c.count(j)
}

// Cancel cancels a job if it is unfinished.
func (c *Cluster) Cancel(id string) {
	if j := c.Jobs[id]; j != nil && j.State == Running {
		c.end(j, Canceled)
	}
}

// Retry runs a failed or canceled job again, if it can reacquire its unique key.
func (c *Cluster) Retry(id string) {
	if j := c.Jobs[id]; j != nil && (j.State == Failure || j.State == Canceled) && c.retakeKey(j) {
		j.State = Running
		c.count(j)
	}
}

// Purge removes a finished job.
func (c *Cluster) Purge(id string) {
	if j := c.Jobs[id]; j != nil && j.State != Running {
		delete(c.Jobs, id)
		if k := c.idempotent[j.Key]; k != nil && k.job == id {
			k.outcome = j.State
		}
	}
}

// Change replaces the input of an unfinished job, unless its task is running.
func (c *Cluster) Change(id, tenant string) {
	if j := c.Jobs[id]; j != nil && j.State == Running && !c.runs(j) {
		j.Tenant, j.changed = tenant, true
	}
}

// PurgeQueue cancels the jobs that are in the queue now.
func (c *Cluster) PurgeQueue() {
	var waiting []*Job
	for _, j := range c.Jobs { // Order-independent: all are canceled.
		if c.waiting(j) {
			waiting = append(waiting, j)
		}
	}
	for _, j := range waiting {
		c.end(j, Canceled)
	}
}
