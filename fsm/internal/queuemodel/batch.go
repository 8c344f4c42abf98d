package queuemodel

import "slices"

// Batch is a batch of jobs. Members maps the ID of each job that it waits for to that job's state.
type Batch struct {
	Members map[string]string
	Closed  bool
}

// Count returns how many members are in a state.
func (b *Batch) Count(state string) (n int) {
	for _, s := range b.Members { // Order-independent: only counts.
		if s == state {
			n++
		}
	}
	return n
}

func (b *Batch) finished() bool { return b != nil && b.Closed && b.Count(Running) == 0 }

// State returns the batch's state as users see it.
func (b *Batch) State() string {
	switch {
	case !b.Closed:
		return "OPEN"
	case !b.finished():
		return "CLOSED"
	case b.Count(Success) == len(b.Members):
		return Success
	}
	return "COMPLETE"
}

func (c *Cluster) join(j *Job, batch string) {
	if batch != "" {
		j.batches = append(j.batches, batch)
		c.Batches[batch].Members[j.ID] = j.State
	}
}

// count updates the batches of a job whose state has changed.
func (c *Cluster) count(j *Job) {
	for _, name := range j.batches {
		if b := c.Batches[name]; b.Members[j.ID] != "" {
			b.Members[j.ID] = j.State
		}
	}
}

// answer answers a submission with an existing job, and adds that job to the submission's batch.
func (c *Cluster) answer(s Submission, id string) Answer {
	b, j := c.Batches[s.Batch], c.Jobs[id]
	switch {
	case b == nil, j == nil && b.Members[id] != "", j != nil && slices.Contains(j.batches, s.Batch):
	case b.finished():
		return Answer{}
	case j != nil:
		c.join(j, s.Batch)
	case c.idempotent[s.Key] != nil:
		b.Members[id] = c.idempotent[s.Key].outcome
	default:
		b.Members[id] = Success
	}
	return Answer{Job: id, Existing: true}
}

// supersede cancels a job, and puts another in its place in its batches.
func (c *Cluster) supersede(old, by *Job) {
	for _, name := range old.batches {
		if b := c.Batches[name]; b.Members[old.ID] != "" {
			delete(b.Members, old.ID)
			c.join(by, name)
		}
	}
	c.end(old, Canceled)
}
