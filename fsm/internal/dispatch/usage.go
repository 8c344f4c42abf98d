package dispatch

import "github.com/fanfold/fanfold/fsm/record"

// What jobs there are and what they hold, counted as they come and go, so that admission and retention
// never have to look. A job belongs to the queue of its first step. Its bytes are those of its input and of
// its results; a graph is shared, and errors are small and bounded.

// Usage counts jobs and their bytes.
type Usage struct{ Jobs, Bytes uint64 }

func (a *Usage) Add(bytes uint64) { a.Jobs++; a.Bytes += bytes }

func (a *Usage) Sub(bytes uint64) { a.Jobs--; a.Bytes -= bytes }

func (a *Usage) change(jobs, bytes int64) {
	a.Jobs += uint64(jobs)
	a.Bytes += uint64(bytes)
}

// EndedStates are the states that a queue counts ended jobs by, in the stored order.
var EndedStates = [...]record.JobState{record.JobSuccess, record.JobFailure, record.JobCanceled}

func (q *Queue) EndedTally(s record.JobState) *Usage { return &q.Ended[s-record.JobSuccess] }

// Stored is the bytes of all jobs of a queue.
func (q *Queue) Stored() uint64 {
	n := q.Live.Bytes
	for i := range q.Ended {
		n += q.Ended[i].Bytes
	}
	return n
}

// NamespaceUsage is a namespace: what its queues have together. There is one for each that a queue was ever in.
type NamespaceUsage struct {
	Queues     []uint32 // by id, ascending
	Total      Usage    // unfinished jobs, and the bytes of all: the sum over the queues
	leaseLimit *Limit   // bounds them all together; nil: nothing does
}

// FindNamespace returns the usage of a namespace, or nil if it never had a queue.
func (n *Registry) FindNamespace(name string) *NamespaceUsage { return n.namespaces[name] }

// ensureNamespace finds a namespace or makes it.
func (n *Registry) ensureNamespace(name string) *NamespaceUsage {
	s := n.namespaces[name]
	if s == nil {
		s = new(NamespaceUsage)
		n.namespaces[name] = s
	}
	return s
}

// atLeaseLimit reports whether no task of the namespace may begin.
func (s *NamespaceUsage) atLeaseLimit() bool {
	return s.leaseLimit != nil && s.leaseLimit.States[""] != nil && s.leaseLimit.States[""].Held >= s.leaseLimit.N
}

// AddUsage changes the jobs and bytes that a queue counts under a state, and the totals of its
// namespace and of the cluster. Those count the bytes of all jobs, but only unfinished jobs.
func (n *Registry) AddUsage(q *Queue, s record.JobState, jobs, bytes int64) {
	if s.Ended() {
		q.EndedTally(s).change(jobs, bytes)
		jobs = 0
	} else {
		q.Live.change(jobs, bytes)
	}
	q.Space.Total.change(jobs, bytes)
	n.Total.change(jobs, bytes)
	n.TouchQueue(q)
}

// ResetUsage sets all counts of jobs, bytes and unfinished steps to zero, for a recount.
func (n *Registry) ResetUsage() {
	n.Total = Usage{}
	for _, q := range n.Queues[1:] {
		q.Live, q.Space.Total = Usage{}, Usage{}
		clear(q.Ended[:])
		n.TouchQueue(q)
	}
	for _, k := range n.Kinds[1:] {
		k.LiveSteps = 0
		n.TouchKind(k)
	}
}
