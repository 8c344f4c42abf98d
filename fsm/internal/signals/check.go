package signals

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// expected collects the signal records that should exist, given the jobs.
type expected struct {
	waits    map[string]bool       // keys of the steps that wait for a subject
	buffered uint64                // number of signals in inboxes
	due      map[record.JobID]bool // jobs and subjects that have a delivery timer

	requests       map[record.KeyHash]int // how often each request is listed
	queuedRequests uint64                 // number of requests in inboxes
}

func (c Checker) expected() *expected {
	if e, ok := c.Memory[txn.MemorySignals].(*expected); ok {
		return e
	}
	e := &expected{waits: map[string]bool{}, due: map[record.JobID]bool{}, requests: map[record.KeyHash]int{}}
	c.Memory[txn.MemorySignals] = e
	c.Machine.Stored().Scan([]byte{record.TagTimer}, []byte{record.TagTimer + 1}, func(k, _ []byte) bool {
		if _, d, ref := record.ParseTimer(k); d == record.TimerJobSignals || d == record.TimerSubjectSignals {
			c.Timers[string(k)], e.due[ref.Job] = true, true
		}
		return true
	})
	return e
}

// CheckJob verifies a job's inbox, records the subjects that its steps wait for, and reports
// signals that should already have been delivered.
func (c Checker) CheckJob(j *job.Job) {
	if !j.Plan.Graph.Listens() {
		return
	}
	e := c.expected()
	buffered := c.checkInbox(j)
	c.checkUnanswered(j)
	for i := range j.Steps {
		sp := &j.Plan.Steps[i]
		s := &j.Steps[i]
		ref := j.Ref(uint32(i))
		if sp.Step.Kind != dag.StepSignal {
			continue
		}
		if c.Machine.Stored().Get(keyReceipt(ref)) != nil && j.ResultOf(c.Machine.Stored(), ref) == nil {
			c.Bad("step %s has lost the signal that it took", ref)
		}
		if s.State != record.TaskWaiting {
			continue
		}
		overdue := listens(j, ref.Step) && !e.due[j.ID]
		if overdue && buffered[sp.Step.Task] {
			c.Bad("step %s waits for a signal that is there", ref)
		}
		if sp.Opts.Subject == "" {
			continue
		}
		if subject := c.ScalarOfInput(j, ref.Step, sp.Opts.Subject); subject != "" {
			h := subjectOf(j.Namespace, sp.Step.Task, subject)
			if key := keyWaits(h, s.Seq); listens(j, ref.Step) || c.Machine.Stored().Get(key) != nil {
				e.waits[string(key)] = true // a step that lost its select stays until firstWaiter drops it
			}
			if overdue && !e.due[record.JobID(h)] && c.scanFifo(prefixSubjectSignals(h)).count > 0 {
				c.Bad("step %s waits for a signal that is there for its subject", ref)
			}
		}
	}
}

// checkInbox verifies a job's inbox and returns the names of its buffered signals.
func (c Checker) checkInbox(j *job.Job) map[string]bool {
	names := make(map[string]bool)
	low := record.KeyData(j.ID, record.PartSignal)
	c.Machine.Stored().Scan(low, record.PrefixEnd(low), func(_, v []byte) bool {
		names[decodeSignal(bytes.Clone(v)).name] = true
		return true
	})
	b := c.Machine.Stored().Get(keyInbox(j.ID))
	if len(names) > 0 && (j.State.Ended() || b != nil) {
		c.Bad("job %s has signals outside its inbox", j.ID)
	}
	if j.State.Ended() && c.scanFifo(record.KeyData(j.ID, record.PartLink)).count > 0 {
		c.Bad("job %s has ended and has links to answer it", j.ID)
	}
	if b == nil {
		return names
	}
	for _, q := range decodeInbox(b).queues {
		if got := c.scanFifo(q.prefix()); got != q.fifo || got.count == 0 {
			c.Bad("job %s has the signals %+v named %s, and says %+v", j.ID, got, q.name, q.fifo)
		}
		c.checkQueuedRequests(j, &q)
		names[q.name] = true
		c.expected().buffered += q.count
	}
	return names
}

// scanFifo computes the fifo that describes the records under a prefix.
func (c Checker) scanFifo(prefix []byte) (q fifo) {
	c.Machine.Stored().Scan(prefix, record.PrefixEnd(prefix), func(k, _ []byte) bool { q.note(seqOf(k)); return true })
	return q
}

// Check compares the indexes and counts of signals with their records.
func (c Checker) Check() {
	e := c.expected()
	c.Index("waiting step", record.TagWaits, e.waits)
	if n := c.scanFifo([]byte{record.TagBuffered}).count; n != e.buffered {
		c.Bad("%d signals are buffered for jobs, whose inboxes list %d", n, e.buffered)
	}
	var got usage
	c.Machine.Stored().Scan([]byte{record.TagBufferedSignal}, []byte{record.TagBufferedSignal + 1}, func(k, v []byte) bool {
		l := decodeSignal(bytes.Clone(v))
		if l.request != (record.KeyHash{}) {
			e.requests[l.request]++
		}
		got.n, got.bytes = got.n+1, got.bytes+uint64(len(v))
		c.Timers[string(record.KeyTimer(l.until, record.TimerBufferedSignal, record.TaskRef{Job: record.JobID(k[1:17]), Shard: seqOf(k)}))] = true
		return true
	})
	c.checkRequests()
	if want := decodeUsage(c.Machine.Stored().Get(keyUsage())); got != want {
		c.Bad("%+v signals are kept, and it says %+v", got, want)
	}
	c.Machine.Stored().Scan([]byte{record.TagSubject}, []byte{record.TagSubject + 1}, func(k, v []byte) bool {
		h := record.KeyHash(k[1:])
		want := *decodeSubjectIndex(v)
		got := subjectIndex{c.scanFifo(prefixSubjectSignals(h)), c.scanFifo(prefixWaits(h)), want.namespace}
		if got != want || got.signals.count+got.waits.count == 0 {
			c.Bad("subject %x has %+v, and its index says %+v", h, got, want)
		}
		return true
	})
	c.Machine.Stored().Scan([]byte{record.TagSignalKey}, []byte{record.TagSignalKey + 1}, func(k, v []byte) bool {
		c.Timers[string(record.KeyTimer(decodeDedup(bytes.Clone(v)).until, record.TimerSignalKey, record.TaskRef{Job: record.JobID(k[1:17])}))] = true
		return true
	})
}
