package dispatch

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/record"
)

// QueueSettings is what an operator has set for a queue, and what is under way for it. Most queues have none.
// Queue 0 is the cluster, of which only the budget is used.
type QueueSettings struct {
	Draining bool
	Budget   Quota
	Keep     [len(EndedStates)]Retention

	// A purge under way, or the last one.

	PurgeSeq    uint64 // places up to this are purged; 0: no purge is under way
	PurgeCursor []byte // the runnable key that it has come to
	PurgeDue    int64  // when it goes on, unix ms
	Purged      uint64 // jobs that it has canceled so far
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
	if slices.ContainsFunc(c.Keep[:], func(k Retention) bool { return k.Aside.Jobs > 0 }) {
		for i := range c.Keep {
			e.Uint(c.Keep[i].Aside.Jobs)
			e.Uint(c.Keep[i].Aside.Bytes)
		}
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
	if len(d.B) > 0 {
		for i := range c.Keep {
			c.Keep[i].Aside = Usage{Jobs: d.Uint(), Bytes: d.Uint()}
		}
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

type Quota struct{ Jobs, Bytes uint64 }

// UsedFraction is the larger part of what is bounded.
func (b *Quota) UsedFraction(used Usage) (part float64) {
	if b.Jobs > 0 {
		part = float64(used.Jobs) / float64(b.Jobs)
	}
	if b.Bytes > 0 {
		part = max(part, float64(used.Bytes)/float64(b.Bytes))
	}
	return part
}

// Retention bounds the ended jobs of one state.
type Retention struct {
	AgeMS        int64
	Count, Bytes uint64

	Due    int64 // when the timer fires that lists or purges, unix ms; 0: nothing to do
	Listed bool  // all ended jobs are in the index; until then the walk is at cursor
	Cursor record.JobID
	Aside  Usage // jobs that do not count toward the limits because they are still needed

	From int64 // derived: the oldest job in the index ended no earlier
}

var defaultRetention Retention

// Keep is the bounds for a state's ended jobs. Read only.
func (q *Queue) Keep(s record.JobState) *Retention {
	if q.Control == nil {
		return &defaultRetention
	}
	return &q.Control.Keep[s-record.JobSuccess]
}

// RetentionMS is how long an ended job of the queue is kept unless it says so itself; 0: the state's default.
func (q *Queue) RetentionMS(s record.JobState) int64 { return q.Keep(s).AgeMS }

// Bounded says that there is a bound for which the jobs must be listed.
func (k *Retention) Bounded() bool { return k.Count > 0 || k.Bytes > 0 }

func (k *Retention) Exceeded(n *Usage) bool {
	return k.over(n, 0, 0)
}

const (
	// GraceMS is longer than a client needs to find the next leader and ask again.
	GraceMS    = 30_000
	graceBytes = 256 << 20
)

var GraceJobs = new(uint64(100_000)) // a variable for tests

// Overfull reports whether there is so much above a bound that not even the grace keeps it.
func (k *Retention) Overfull(n *Usage) bool {
	return k.over(n, *GraceJobs, graceBytes)
}

// over reports whether the jobs that are not set aside exceed a limit by more than a margin.
func (k *Retention) over(n *Usage, jobs, bytes uint64) bool {
	return k.Count > 0 && n.Jobs > k.Count+k.Aside.Jobs+jobs || k.Bytes > 0 && n.Bytes > k.Bytes+k.Aside.Bytes+bytes
}
