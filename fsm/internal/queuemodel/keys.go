package queuemodel

import "slices"

// Mode is how a submission treats a unique key. The empty mode has no key.
type Mode string

// The modes. A throttle lasts three ticks, and a debounce two.
const (
	Unique     Mode = "unique"
	UntilStart Mode = "until-start"
	Reject     Mode = "reject"
	Replace    Mode = "replace"
	Wait       Mode = "wait"
	Throttle   Mode = "throttle"
	Debounce   Mode = "debounce"
	KeepLatest Mode = "keep-latest"
)

// Submission asks for a job. Key is its idempotency key; Key and Batch may be empty.
type Submission struct {
	ID, Input, Key, Batch string
	Mode                  Mode
}

// Answer names the job that a submission created or was merged into. Job is empty if it was
// rejected.
type Answer struct {
	Job      string
	Existing bool
}

type idempotencyKey struct {
	job, input, outcome string
	created             int
}

type uniqueKey struct {
	holder, next *Job
	queue        []*Job // with Wait: the jobs behind the holder, oldest first
	until        int
	started      bool
	stopping     bool // the holder has ended, but its task still runs on a worker
	merged       []string
}

// Submit decides on a submission.
func (c *Cluster) Submit(s Submission) Answer {
	if j := c.Jobs[s.ID]; j != nil {
		if j.Input != s.Input && !j.changed && j.Mode != Debounce {
			return Answer{}
		}
		return c.answer(s, s.ID)
	}
	if k := c.idempotent[s.Key]; k != nil {
		if j := c.Jobs[k.job]; k.input != s.Input || (j != nil && j.created > k.created) {
			return Answer{}
		}
		return c.answer(s, k.job)
	}
	k := c.unique[s.Mode]
	replaced := c.replaced(s, k)
	adds := k == nil || s.Mode == Wait || (replaced == nil && (s.Mode == KeepLatest || s.Mode == Replace))
	if (adds && c.atQuota()) || c.Batches[s.Batch].finished() {
		return Answer{}
	}
	if s.Mode == Debounce {
		if id := c.mergedInto(s.ID, k); id != "" {
			return c.answer(s, id)
		}
	}
	if adds || replaced != nil {
		return c.create(s, replaced)
	}
	now := c.Jobs[k.holder.ID]
	if s.Mode == Reject || (now != nil && now.Mode != s.Mode) { // the second case: another job has reused the holder's ID
		return Answer{}
	}
	if s.Mode == Debounce {
		k.until, k.merged = c.now+2, append(k.merged, s.ID)
		now.Tenant, now.due = s.Input, k.until
	}
	c.remember(s, k.holder.ID)
	return c.answer(s, k.holder.ID)
}

// replaced returns the job that a submission cancels, if any.
func (c *Cluster) replaced(s Submission, k *uniqueKey) *Job {
	switch {
	case k == nil:
	case k.next != nil:
		return k.next
	case k.stopping:
	case s.Mode == Replace, s.Mode == KeepLatest && !k.started, s.Mode == Debounce && k.holder.Batch != s.Batch:
		return k.holder
	}
	return nil
}

func (c *Cluster) atQuota() bool {
	unfinished := 0
	for _, j := range c.Jobs { // Order-independent: only counts.
		if j.State == Running {
			unfinished++
		}
	}
	return c.Quota > 0 && unfinished >= c.Quota
}

func (c *Cluster) create(s Submission, replaced *Job) Answer {
	j := &Job{Submission: s, State: Running, Tenant: s.Input, created: c.now}
	if replaced != nil {
		c.rememberMerged(c.unique[s.Mode])
		c.supersede(replaced, j)
	}
	c.Jobs[s.ID] = j
	c.join(j, s.Batch)
	c.remember(s, s.ID)
	switch k := c.unique[s.Mode]; {
	case s.Mode == "":
	case k != nil && s.Mode == Wait:
		k.queue = append(k.queue, j)
	case k != nil:
		k.next = j
	case s.Mode == Throttle:
		c.unique[s.Mode] = &uniqueKey{holder: j, until: c.now + 3}
	case s.Mode == Debounce:
		j.due = c.now + 2
		c.unique[s.Mode] = &uniqueKey{holder: j, until: j.due}
	default:
		c.unique[s.Mode] = &uniqueKey{holder: j}
	}
	return Answer{Job: s.ID}
}

func (c *Cluster) remember(s Submission, job string) {
	if s.Key != "" {
		c.idempotent[s.Key] = &idempotencyKey{job: job, input: s.Input, outcome: Success, created: c.now}
	}
}

// rememberMerged records that the key's holder answers for every debounced submission merged so
// far.
func (c *Cluster) rememberMerged(k *uniqueKey) {
	for _, id := range k.merged {
		c.merged[id] = ""
	}
	for id := range c.merged { // Order-independent: all get the same value.
		if len(k.merged) > 0 {
			c.merged[id] = k.holder.ID
		}
	}
}

func (c *Cluster) mergedInto(id string, k *uniqueKey) string {
	if job := c.merged[id]; job != "" || k == nil {
		return job
	}
	if slices.Contains(k.merged, id) {
		return k.holder.ID
	}
	return ""
}

func (c *Cluster) release(mode Mode) {
	k := c.unique[mode]
	delete(c.unique, mode)
	if k.next != nil {
		c.unique[mode] = &uniqueKey{holder: k.next}
	} else if len(k.queue) > 0 {
		c.unique[mode] = &uniqueKey{holder: k.queue[0], queue: k.queue[1:]}
	}
}

func (c *Cluster) leaveKey(j *Job) {
	if k := c.debounced; k != nil && k.holder == j {
		k.stopping = c.stillRuns(j.ID)
		if !k.stopping {
			c.debounced = nil
		}
	}
	switch k := c.unique[j.Mode]; {
	case k == nil || j.Mode == Throttle:
	case k.next == j:
		k.next = nil
	case slices.Contains(k.queue, j):
		k.queue = slices.DeleteFunc(k.queue, func(o *Job) bool { return o == j })
	case k.holder != j:
	case j.Mode == Wait && c.stillRuns(j.ID):
		k.stopping = true
	case j.State != Success && c.stillRuns(j.ID) && (j.Mode == Replace || (j.Mode == KeepLatest && k.started)):
		k.stopping = true
	default:
		c.release(j.Mode)
	}
}

func (c *Cluster) retakeKey(j *Job) bool {
	if j.Mode == "" || j.Mode == Throttle {
		return true
	}
	if j.Mode == Debounce {
		if c.debounced != nil && c.debounced.holder.ID != j.ID {
			return false
		}
		c.debounced = &uniqueKey{holder: j}
		return true
	}
	if k := c.unique[j.Mode]; k != nil && j.Mode == Wait {
		k.queue = append(k.queue, j)
		return true
	}
	if k := c.unique[j.Mode]; k != nil && (k.holder.ID != j.ID || k.next != nil) {
		return false
	}
	c.unique[j.Mode] = &uniqueKey{holder: j}
	return true
}
