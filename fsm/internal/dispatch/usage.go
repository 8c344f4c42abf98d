package dispatch

import "github.com/fanfold/fanfold/fsm/internal/record"

// Usage is updated whenever a job is created, ends or is deleted, so admission and retention never
// have to scan jobs. A job counts in the queue of its first step. Its bytes are those of its input
// and results. Graphs do not count because they are shared, and errors do not because their size is
// limited.

// Usage counts jobs and their bytes.
type Usage struct{ Jobs, Bytes uint64 }

// Add counts one job of a given size.
func (a *Usage) Add(bytes uint64) { a.Jobs++; a.Bytes += bytes }

// Sub is the inverse of Add.
func (a *Usage) Sub(bytes uint64) { a.Jobs--; a.Bytes -= bytes }

func (a *Usage) change(jobs, bytes int64) {
	a.Jobs += uint64(jobs)
	a.Bytes += uint64(bytes)
}

// EndedStates lists the terminal job states in the order of Queue.Ended, which is stored.
var EndedStates = [...]record.JobState{record.JobSuccess, record.JobFailure, record.JobCanceled}

// EndedUsage returns the usage of the queue's jobs that ended in state s.
func (q *Queue) EndedUsage(s record.JobState) *Usage { return &q.Ended[s-record.JobSuccess] }

// Stored returns the bytes of all jobs of the queue, unfinished or ended, and of their replies.
func (q *Queue) Stored() uint64 {
	n := q.Live.Bytes + q.ReplyBytes
	for i := range q.Ended {
		n += q.Ended[i].Bytes
	}
	return n
}

// NamespaceUsage holds the totals of a namespace's queues. It is never deleted.
type NamespaceUsage struct {
	Queues     []uint32 // queue IDs, ascending
	Total      Usage    // unfinished jobs and the bytes of all jobs
	leaseLimit *Limit   // the concurrency limit of the whole namespace, or nil
}

// FindNamespace returns the usage of a namespace, or nil if it never had a queue.
func (n *Registry) FindNamespace(name string) *NamespaceUsage { return n.namespaces[name] }

// ensureNamespace returns the usage of a namespace, which it creates if necessary.
func (n *Registry) ensureNamespace(name string) *NamespaceUsage {
	s := n.namespaces[name]
	if s == nil {
		s = new(NamespaceUsage)
		n.namespaces[name] = s
	}
	return s
}

// atLeaseLimit reports whether the namespace has reached its concurrency limit.
func (s *NamespaceUsage) atLeaseLimit() bool {
	return s.leaseLimit != nil && s.leaseLimit.States[""] != nil && s.leaseLimit.States[""].Held >= s.leaseLimit.N
}

// AddUsage changes the jobs and bytes that a queue counts under a state. It also updates the totals
// of the namespace and the cluster, which count the bytes of all jobs but the number of unfinished
// jobs only.
func (n *Registry) AddUsage(q *Queue, s record.JobState, jobs, bytes int64) {
	if s.Ended() {
		q.EndedUsage(s).change(jobs, bytes)
		jobs = 0
	} else {
		q.Live.change(jobs, bytes)
		n.UseQueue(q)
	}
	q.Space.Total.change(jobs, bytes)
	n.Total.change(jobs, bytes)
	n.TouchQueue(q)
}

// AddReplyBytes is AddUsage for replies.
func (n *Registry) AddReplyBytes(q *Queue, bytes int64) {
	q.ReplyBytes += uint64(bytes)
	q.Space.Total.change(0, bytes)
	n.Total.change(0, bytes)
	n.TouchQueue(q)
}

// ResetUsage sets all counts of jobs, their bytes and unfinished steps to zero, for a recount.
func (n *Registry) ResetUsage() {
	n.Total = Usage{}
	for _, q := range n.Queues[1:] {
		q.Live, q.Space.Total = Usage{}, Usage{}
		clear(q.Ended[:])
		n.TouchQueue(q)
	}
	for _, q := range n.Queues[1:] {
		q.Space.Total.Bytes += q.ReplyBytes
		n.Total.Bytes += q.ReplyBytes
	}
	for _, k := range n.Kinds[1:] {
		k.LiveSteps = 0
		n.TouchKind(k)
	}
}
