package dispatch

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/record"
)

// QueueSettings holds what an operator has configured for a queue, and the progress of its purge
// and retention. Most queues have none. The settings under queue ID 0 are the cluster's, and use
// only Budget.
type QueueSettings struct {
	Draining bool // the queue rejects new jobs
	Budget   Quota
	Keep     [len(EndedStates)]Retention

	LatencyTargetMS int64 // 0: none
	ResumedMS       int64 // with a latency target: the elapsed time at which the latest pause ended

	// The remaining fields describe the current purge, or the last one.

	PurgeSeq    uint64 // tasks up to this sequence number are purged; 0: no purge is running
	PurgeCursor []byte // the runnable key that the purge has reached
	PurgeDue    int64  // when the purge continues, unix ms
	Purged      uint64 // jobs canceled so far
}

func (c *QueueSettings) Encode() []byte {
	e := record.NewEncoder(64 + len(c.PurgeCursor))
	e.Bool(c.Draining)
	e.Uint(c.Budget.Jobs)
	e.Uint(c.Budget.Bytes)
	for i := range c.Keep {
		k := &c.Keep[i]
		e.Int(k.AgeMS)
		e.Uint(k.Count)
		e.Uint(k.Bytes)
		e.Int(k.Due)
		e.Bool(k.Listed)
		e.Raw(k.Cursor[:])
	}
	e.Uint(c.PurgeSeq)
	e.Bytes(c.PurgeCursor)
	e.Int(c.PurgeDue)
	e.Uint(c.Purged)
	if c.LatencyTargetMS != 0 || slices.ContainsFunc(c.Keep[:], func(k Retention) bool { return k.Aside.Jobs > 0 }) {
		for i := range c.Keep {
			e.Uint(c.Keep[i].Aside.Jobs)
			e.Uint(c.Keep[i].Aside.Bytes)
		}
	}
	if c.LatencyTargetMS != 0 {
		e.Int(c.LatencyTargetMS)
		e.Int(c.ResumedMS)
	}
	return e
}

func DecodeQueueSettings(b []byte) *QueueSettings {
	d := record.NewDecoder("queue control", b)
	c := &QueueSettings{Draining: d.Bool(), Budget: Quota{d.Uint(), d.Uint()}}
	for i := range c.Keep {
		k := &c.Keep[i]
		k.AgeMS = d.Int()
		k.Count = d.Uint()
		k.Bytes = d.Uint()
		k.Due = d.Int()
		k.Listed = d.Bool()
		copy(k.Cursor[:], d.Raw(len(k.Cursor)))
	}
	c.PurgeSeq = d.Uint()
	c.PurgeCursor = d.Bytes()
	c.PurgeDue = d.Int()
	c.Purged = d.Uint()
	if len(d.Rest) > 0 {
		for i := range c.Keep {
			c.Keep[i].Aside = Usage{Jobs: d.Uint(), Bytes: d.Uint()}
		}
	}
	if len(d.Rest) > 0 {
		c.LatencyTargetMS = d.Int()
		c.ResumedMS = d.Int()
	}
	d.End()
	return c
}

// EnsureSettings returns the settings of a queue, which it creates if necessary.
func (n *Registry) EnsureSettings(q *Queue) *QueueSettings {
	if q.Control == nil {
		q.Control = new(QueueSettings)
		n.withSettings++
	}
	return q.Control
}

// QueuesWithSettings returns the number of queues that have settings.
func (n *Registry) QueuesWithSettings() int { return n.withSettings }

// Quota limits a Usage. A zero field means no limit.
type Quota struct{ Jobs, Bytes uint64 }

// UsedFraction returns the used fraction of the job quota or of the byte quota, whichever is
// larger.
func (b *Quota) UsedFraction(used Usage) (part float64) {
	if b.Jobs > 0 {
		part = float64(used.Jobs) / float64(b.Jobs)
	}
	if b.Bytes > 0 {
		part = max(part, float64(used.Bytes)/float64(b.Bytes))
	}
	return part
}

// Retention limits the age, number and size of a queue's ended jobs in one state. Limits on number
// and size need an index of those jobs by end time.
type Retention struct {
	AgeMS        int64
	Count, Bytes uint64

	Due    int64 // when the timer that indexes or purges fires, unix ms; 0: none is set
	Listed bool  // the index is complete; until then, indexing has reached Cursor
	Cursor record.JobID
	Aside  Usage // jobs that do not count toward the limits because they are still needed

	From int64 // a lower bound on the end times in the index; not stored
}

var defaultRetention Retention

// Keep returns the retention of the queue's jobs that ended in state s. The result must not be
// modified unless the queue has settings.
func (q *Queue) Keep(s record.JobState) *Retention {
	if q.Control == nil {
		return &defaultRetention
	}
	return &q.Control.Keep[s-record.JobSuccess]
}

// RetentionMS returns how long the queue keeps jobs that ended in state s, unless a job sets its
// own retention. 0 means the default for that state.
func (q *Queue) RetentionMS(s record.JobState) int64 { return q.Keep(s).AgeMS }

// Bounded reports whether there is a limit on number or size, which needs the index.
func (k *Retention) Bounded() bool { return k.Count > 0 || k.Bytes > 0 }

// Exceeded reports whether the usage n exceeds the limit on number or size.
func (k *Retention) Exceeded(n *Usage) bool {
	return k.exceedsBy(n, 0, 0)
}

const (
	// GraceMS is how long a job that has just ended is kept regardless of those limits. It is
	// longer than a client needs to find a new leader and ask for the result again.
	GraceMS    = 30_000
	graceBytes = 256 << 20
)

// GraceJobs and graceBytes are how far jobs in their grace period may exceed the limits.
var GraceJobs = uint64(100_000) // a variable for tests

// Overfull reports whether the usage n exceeds a limit by so much that the grace period does not
// apply.
func (k *Retention) Overfull(n *Usage) bool {
	return k.exceedsBy(n, GraceJobs, graceBytes)
}

// exceedsBy reports whether the jobs that are not set aside exceed a limit by more than a margin.
func (k *Retention) exceedsBy(n *Usage, jobs, bytes uint64) bool {
	tooMany := k.Count > 0 && n.Jobs > k.Count+k.Aside.Jobs+jobs
	tooLarge := k.Bytes > 0 && n.Bytes > k.Bytes+k.Aside.Bytes+bytes
	return tooMany || tooLarge
}
