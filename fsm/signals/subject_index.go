package signals

import (
	"math"

	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

// subjectIndex describes the buffered signals and the waiting steps of one subject. It is stored
// only while there are any. Records from before VersionSignalBuffers have no index until their
// subject is next used. Their sequence numbers are all below the one stored under keyIndexedFrom.
type subjectIndex struct {
	signals, waits fifo
	namespace      string // set once a signal has been buffered
}

func (x *subjectIndex) encode() []byte {
	e := record.NewEncoder(32)
	x.signals.encode(&e)
	x.waits.encode(&e)
	if x.namespace != "" {
		e.Str(x.namespace)
	}
	return e
}

func decodeSubjectIndex(b []byte) *subjectIndex {
	d := record.NewDecoder("subject index", b)
	x := &subjectIndex{signals: decodeFifo(d), waits: decodeFifo(d)}
	if len(d.B) > 0 {
		x.namespace = d.Str()
	}
	d.End()
	return x
}

// unindexedBelow returns the sequence number below which records may lack an index.
func unindexedBelow(get func(key []byte) []byte) uint64 {
	if b := get(keyIndexedFrom()); b != nil {
		return record.DecodeCount("first indexed signal", b)
	}
	return math.MaxUint64
}

// subject reads the index of a subject, and builds it for old records if necessary. The result is a
// copy: a caller that changes it must call saveSubject before anything else uses the subject.
func (t Tx) subject(h record.KeyHash) *subjectIndex {
	t.Spend(kernel.KeyCost)
	if b := t.Get(keySubject(h)); b != nil {
		return decodeSubjectIndex(b)
	}
	x, end := new(subjectIndex), unindexedBelow(t.Get)
	t.Ascend(keySubjectSignal(h, 0), keySubjectSignal(h, end), 0, func(k, _ []byte) { x.signals.note(seqOf(k)) })
	t.Ascend(keyWaits(h, 0), keyWaits(h, end), 0, func(k, _ []byte) { x.waits.note(seqOf(k)) })
	if n := x.signals.count + x.waits.count; n > 0 {
		t.Spend(kernel.KeyCost * int(n))
		t.saveSubject(h, x)
	}
	return x
}

func (t Tx) saveSubject(h record.KeyHash, x *subjectIndex) {
	if t.Get(keyIndexedFrom()) == nil {
		t.Set(keyIndexedFrom(), record.EncodeCount(t.NextSeq()))
	}
	if x.signals.count+x.waits.count == 0 {
		t.Del(keySubject(h))
		return
	}
	t.Set(keySubject(h), x.encode())
}

// bufferForSubject buffers a signal for up to a week, ordered by its arrival number seq.
func (t Tx) bufferForSubject(namespace string, h record.KeyHash, seq uint64, l *bufferedSignal) {
	l.until = t.Now + keptMS
	b, x := l.encode(), t.subject(h)
	x.namespace = namespace
	t.push(&x.signals, prefixSubjectSignals(h), seq, b)
	t.saveSubject(h, x)
	t.addUsage(+1, len(b))
	t.SetTimer(l.until, record.DutyLetter, record.TaskRef{Job: record.JobID(h), Shard: seq})
}

// popForSubject removes and returns a subject's oldest signal. Precondition: there is one.
func (t Tx) popForSubject(h record.KeyHash) (seq uint64, l *bufferedSignal) {
	x := t.subject(h)
	seq, b := t.pop(&x.signals, prefixSubjectSignals(h))
	t.saveSubject(h, x)
	t.addUsage(-1, len(b))
	l = decodeSignal(b)
	t.ClearTimer(l.until, record.DutyLetter, record.TaskRef{Job: record.JobID(h), Shard: seq})
	return seq, l
}

// subjectOfStep returns the hash of the subject that a step waits for, and whether it has one.
func (t Tx) subjectOfStep(j *kernel.Job, i uint32) (h record.KeyHash, ok bool) {
	about := t.subjectText(j, i)
	if about == "" {
		return h, false
	}
	return subjectOf(j.Namespace, j.Plan.Steps[i].Step.Task, about), true
}

// unlisten removes a step from the waiters of its subject, if it is among them.
func (t Tx) unlisten(j *kernel.Job, i uint32) {
	h, ok := t.subjectOfStep(j, i)
	if ok && t.Get(keyWaits(h, j.Steps[i].Seq)) != nil {
		t.dropWaiter(h, j.Steps[i].Seq)
	}
}

func (t Tx) dropWaiter(h record.KeyHash, seq uint64) {
	x := t.subject(h)
	t.remove(&x.waits, prefixWaits(h), seq)
	t.saveSubject(h, x)
}

// firstWaiter returns the job whose step has waited longest for a subject, or nil. It checks each
// entry against its job, whose ID may have been reused, and drops the entries of steps that no
// longer wait.
func (t Tx) firstWaiter(h record.KeyHash) *kernel.Job {
	for {
		waits := t.subject(h).waits
		if waits.count == 0 {
			return nil
		}
		ref, _ := record.ParseRef(t.MustGet(keyWaits(h, waits.first)))
		if j := t.Job(ref.Job); j != nil && int(ref.Step) < len(j.Steps) &&
			j.Steps[ref.Step].Seq == waits.first && listens(j, ref.Step) {
			if own, _ := t.subjectOfStep(j, ref.Step); own == h {
				return j
			}
		}
		t.dropWaiter(h, waits.first)
	}
}

// serveSubject delivers a subject's buffered signals to its waiting steps, both in FIFO order.
func (t Tx) serveSubject(h record.KeyHash) {
	for t.subject(h).signals.count > 0 {
		j := t.firstWaiter(h)
		if j == nil {
			return
		}
		if !t.deliverOldest(j, false) || t.Spent() && t.subject(h).signals.count > 0 {
			t.SetTimerSoon(record.DutySubject, record.TaskRef{Job: record.JobID(h)})
			return
		}
	}
}

// FireSubject resumes the delivery of a subject's signals.
func (t Tx) FireSubject(h record.KeyHash) { t.serveSubject(h) }
