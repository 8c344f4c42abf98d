package kernel

import "github.com/fanfold/fanfold/fsm/record"

// What jobs there are and what they hold, counted as they come and go, so that admission and retention
// never have to look. A job belongs to the queue of its first step. Its bytes are those of its input and of
// its results; a graph is shared, and errors are small and bounded.

// Tally counts jobs and their bytes.
type Tally struct{ Jobs, Bytes uint64 }

func (a *Tally) Add(bytes uint64) { a.Jobs++; a.Bytes += bytes }

func (a *Tally) Sub(bytes uint64) { a.Jobs--; a.Bytes -= bytes }

// EndedStates are the states that a queue counts ended jobs by, in the stored order.
var EndedStates = [...]record.JobState{record.JobSuccess, record.JobFailure, record.JobCanceled}

func (q *Queue) EndedTally(s record.JobState) *Tally { return &q.Ended[s-record.JobSuccess] }

// Stored is the bytes of all jobs of a queue.
func (q *Queue) Stored() uint64 {
	n := q.Live.Bytes
	for i := range q.Ended {
		n += q.Ended[i].Bytes
	}
	return n
}

// Home is the queue that a job belongs to.
func (t *Tx) Home(j *Job) *Queue { return t.M.Names.Queues[j.Plan.Steps[0].Queue] }

// TallyIn adds a job to its queue's tally, under the state that it has now.
func (t *Tx) TallyIn(j *Job) {
	q := t.Home(j)
	if j.State.Ended() {
		q.EndedTally(j.State).Add(j.Bytes)
	} else {
		q.Live.Add(j.Bytes)
		t.M.Names.Total.Jobs++
		q.Space.Total.Jobs++
	}
	t.M.Names.Total.Bytes += j.Bytes
	q.Space.Total.Bytes += j.Bytes
	t.M.Names.TouchQueue(q)
}

// TallyOut takes it out again.
func (t *Tx) TallyOut(j *Job) {
	q := t.Home(j)
	if j.State.Ended() {
		q.EndedTally(j.State).Sub(j.Bytes)
	} else {
		q.Live.Sub(j.Bytes)
		t.M.Names.Total.Jobs--
		q.Space.Total.Jobs--
	}
	t.M.Names.Total.Bytes -= j.Bytes
	q.Space.Total.Bytes -= j.Bytes
	t.M.Names.TouchQueue(q)
}

// charge counts a value that a running job has taken in.
func (t *Tx) charge(j *Job, v Value) {
	t.chargeBytes(j, v.Size())
}

func (t *Tx) chargeBytes(j *Job, n uint64) {
	q := t.Home(j)
	j.Bytes += n
	j.Dirty = true
	q.Live.Bytes += n
	t.M.Names.Total.Bytes += n
	q.Space.Total.Bytes += n
	t.M.Names.TouchQueue(q)
}

// Size is how many bytes a value has.
func (v Value) Size() uint64 {
	if v.Blob != nil {
		return v.Blob.size
	}
	return uint64(len(v.Inline))
}

// AtQuota reports whether the cluster or a namespace has as many unfinished jobs as it may. Quotas
// hold back child jobs and redrives from VersionQueueRules on.
func (t *Tx) AtQuota(namespace string) bool {
	return t.Since(VersionQueueRules) && t.M.features.AtQuota(t, namespace)
}
