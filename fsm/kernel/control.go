package kernel

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm/record"
)

// Control is what an operator has set for a queue, and what is under way for it. Most queues have none.
// Queue 0 is the cluster, of which only the budget is used.
type Control struct {
	Draining bool
	Budget   FsmBudget
	Keep     [len(EndedStates)]Keep

	// A purge under way, or the last one.

	PurgeSeq    uint64 // places up to this are purged; 0: no purge is under way
	PurgeCursor []byte // the runnable key that it has come to
	PurgeDue    int64  // when it goes on, unix ms
	Purged      uint64 // jobs that it has canceled so far
}

type FsmBudget struct{ Jobs, Bytes uint64 }

// Bounded says that there is a bound for which the jobs must be listed.
func (k *Keep) Bounded() bool { return k.Count > 0 || k.Bytes > 0 }

func (k *Keep) Exceeded(n *Tally) bool {
	return k.over(n, 0, 0)
}

// over reports whether the jobs that are not set aside exceed a limit by more than a margin.
func (k *Keep) over(n *Tally, jobs, bytes uint64) bool {
	return k.Count > 0 && n.Jobs > k.Count+k.Aside.Jobs+jobs || k.Bytes > 0 && n.Bytes > k.Bytes+k.Aside.Bytes+bytes
}

func (c *Control) Encode() []byte {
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
	if slices.ContainsFunc(c.Keep[:], func(k Keep) bool { return k.Aside.Jobs > 0 }) {
		for i := range c.Keep {
			e.Uint(c.Keep[i].Aside.Jobs)
			e.Uint(c.Keep[i].Aside.Bytes)
		}
	}
	return e
}

func DecodeControl(b []byte) *Control {
	d := record.NewDecoder("queue control", b)
	c := &Control{Draining: d.Bool(), Budget: FsmBudget{d.Uint(), d.Uint()}}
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
			c.Keep[i].Aside = Tally{Jobs: d.Uint(), Bytes: d.Uint()}
		}
	}
	d.End()
	return c
}

// Control returns what is set for a queue, for changing it; the caller ends with SaveControl.
func (t *Tx) Control(q *Queue) *Control {
	if q.Control == nil {
		q.Control = new(Control)
		t.M.Names.Controlled++
	}
	return q.Control
}

func (t *Tx) SaveControl(q *Queue) { t.Set(record.KeyControl(q.ID), q.Control.Encode()) }

// loadControls reads all of them; there are at most as many as queues.
func (m *Machine) loadControls() {
	m.Disk.Scan([]byte{record.TagControl}, []byte{record.TagControl + 1}, func(k, v []byte) bool {
		c := DecodeControl(append([]byte(nil), v...))
		if id := record.BigEndian.Uint32(k[1:]); id == 0 {
			m.Names.Budget = c
		} else {
			m.Names.Queues[id].Control = c
			m.Names.Controlled++
		}
		return true
	})
}

// DumpControls prints what is set, after the queues.
func (v *View) DumpControls(b *strings.Builder, queues map[uint32]*Queue) {
	v.Disk.Scan([]byte{record.TagControl}, []byte{record.TagControl + 1}, func(k, val []byte) bool {
		c, name := DecodeControl(bytes.Clone(val)), "of the cluster"
		if q := queues[record.BigEndian.Uint32(k[1:])]; q != nil {
			name = "queue " + q.Name
			fmt.Fprintf(b, "jobs %s unfinished %v", name, q.Live)
			for i, s := range EndedStates {
				fmt.Fprintf(b, " %s %v", s, q.Ended[i])
			}
			b.WriteByte('\n')
		}
		fmt.Fprintf(b, "control %s draining %v budget %v", name, c.Draining, c.Budget)
		for i, s := range EndedStates {
			if k := &c.Keep[i]; k.AgeMS > 0 || k.Bounded() {
				fmt.Fprintf(b, " %s age %d count %d bytes %d listed %v due %d", s, k.AgeMS, k.Count, k.Bytes, k.Listed, k.Due)
			}
		}
		fmt.Fprintf(b, " purge to %d, %d purged\n", c.PurgeSeq, c.Purged)
		return true
	})
}

const (
	// GraceMS is longer than a client needs to find the next leader and ask again.
	GraceMS     = 30_000
	sparedBytes = 256 << 20
)

var SparedJobs uint64 = 100_000 // a variable for tests

// Overfull reports whether there is so much above a bound that not even the grace keeps it.
func (k *Keep) Overfull(n *Tally) bool {
	return k.over(n, SparedJobs, sparedBytes)
}

// Keep bounds the ended jobs of one state.
type Keep struct {
	AgeMS        int64
	Count, Bytes uint64

	Due    int64 // when the timer fires that lists or purges, unix ms; 0: nothing to do
	Listed bool  // all ended jobs are in the index; until then the walk is at cursor
	Cursor record.JobID
	Aside  Tally // jobs that do not count toward the limits because they are still needed

	From int64 // derived: the oldest job in the index ended no earlier
}

var keepDefault Keep

// Keep is the bounds for a state's ended jobs. Read only.
func (q *Queue) Keep(s record.JobState) *Keep {
	if q.Control == nil {
		return &keepDefault
	}
	return &q.Control.Keep[s-record.JobSuccess]
}

// ageMS is how long an ended job of the queue is kept unless it says so itself; 0: the state's default.
func (q *Queue) ageMS(s record.JobState) int64 { return q.Keep(s).AgeMS }
