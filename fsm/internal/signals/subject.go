package signals

import (
	"math"

	"github.com/fanfold/fanfold/dag/subcode"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/payload"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A sender may not know the job: a payment provider's webhook knows only the order. So a step can
// wait for a signal with a subject, such as the order number, which it reads from its input. A
// signal for a subject that no step waits for is buffered for a week.

// usage is the number and total size of the signals that are buffered for all subjects.
type usage struct{ n, bytes uint64 }

func (a usage) encode() []byte {
	e := record.NewEncoder(16)
	e.Uint(a.n)
	e.Uint(a.bytes)
	return e
}

func decodeUsage(b []byte) (a usage) {
	if b == nil {
		return a
	}
	d := record.NewDecoder("signals kept", b)
	a.n, a.bytes = d.Uint(), d.Uint()
	d.End()
	return a
}

// addUsage adds a signal of the given size to the usage, or removes it if n is -1.
func addUsage(t *txn.Tx, n, size int) {
	a := decodeUsage(t.Get(keyUsage()))
	t.Set(keyUsage(), usage{a.n + uint64(n), a.bytes + uint64(n*size)}.encode())
}

// toSubject delivers a signal to the step that has waited longest for its subject, or buffers it.
func toSubject(t *txn.Tx, c *fsmpb.SendSignal, key string, l *bufferedSignal) txn.Answer {
	if !t.Since(meta.VersionSignalBuffers) {
		return toSubjectV4(t, c, l)
	}
	dedup := dedupHash(c.Namespace, c.Name, c.Subject, key)
	h := subjectOf(c.Namespace, c.Name, c.Subject)
	o, isRepeated := repeated(t, key, dedup, 0)
	if isRepeated && !replacesSetAside(t, c, dedup, o, func() *job.Job { return firstWaiter(t, h) }) {
		return txn.Answer{Existing: true}
	}
	waiter, n := firstWaiter(t, h), loadSubject(t, h).signals.count
	if a := decodeUsage(t.Get(keyUsage())); (waiter == nil || n > 0) && (n >= bufferMax || a.n >= subjectSignalsMax || a.bytes >= subjectBytesMax) {
		r := refusal.New(refusal.CodeTooLarge,
			"the signal buffer is full (%d signals %s for subject %q, %d for all subjects): start the jobs that wait for them",
			n, c.Name, c.Subject, a.n)
		return txn.Answer{Refusal: r.WithSubcode(subcode.SubjectFull)}
	}
	rememberIn(t, c.Namespace, key, dedup)
	bufferForSubject(t, c.Namespace, h, t.NextSeq(), l)
	serveSubject(t, h)
	if waiter == nil || loadSubject(t, h).signals.count > 0 {
		return txn.Answer{}
	}
	return txn.Answer{Job: waiter.ID, State: waiter.State}
}

// ExpireBuffered deletes a signal for a subject that no step has received within a week.
func ExpireBuffered(t *txn.Tx, h record.KeyHash, seq uint64) {
	b := t.Get(keySubjectSignal(h, seq))
	if b == nil {
		return
	}
	addUsage(t, -1, len(b))
	if !t.Since(meta.VersionSignalBuffers) {
		t.Del(keySubjectSignal(h, seq))
		return
	}
	drop(t, decodeSignal(b).request, record.JobID{}, "a week passed")
	x := loadSubject(t, h)
	remove(t, &x.signals, prefixSubjectSignals(h), seq)
	saveSubject(t, h, x)
}

// subjectText returns the subject that a step waits for, or "" if it has none.
func subjectText(t *txn.Tx, j *job.Job, i uint32) string {
	sp := &j.Plan.Steps[i]
	if sp.Opts.Subject == "" {
		return ""
	}
	return payload.ScalarOfInput(t, j, i, sp.Opts.Subject)
}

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
	if len(d.Rest) > 0 {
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

// loadSubject reads the index of a subject, and builds it for old records if necessary. The result is a
// copy: a caller that changes it must call saveSubject before anything else uses the subject.
func loadSubject(t *txn.Tx, h record.KeyHash) *subjectIndex {
	t.Spend(txn.KeyCost)
	if b := t.Get(keySubject(h)); b != nil {
		return decodeSubjectIndex(b)
	}
	x, end := new(subjectIndex), unindexedBelow(t.Get)
	t.Ascend(keySubjectSignal(h, 0), keySubjectSignal(h, end), 0, func(k, _ []byte) { x.signals.note(seqOf(k)) })
	t.Ascend(keyWaits(h, 0), keyWaits(h, end), 0, func(k, _ []byte) { x.waits.note(seqOf(k)) })
	if n := x.signals.count + x.waits.count; n > 0 {
		t.Spend(txn.KeyCost * int(n))
		saveSubject(t, h, x)
	}
	return x
}

func saveSubject(t *txn.Tx, h record.KeyHash, x *subjectIndex) {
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
func bufferForSubject(t *txn.Tx, namespace string, h record.KeyHash, seq uint64, l *bufferedSignal) {
	l.until = t.Now + keptMS
	b, x := l.encode(), loadSubject(t, h)
	x.namespace = namespace
	push(t, &x.signals, prefixSubjectSignals(h), seq, b)
	saveSubject(t, h, x)
	addUsage(t, +1, len(b))
	t.SetTimer(l.until, record.TimerBufferedSignal, record.TaskRef{Job: record.JobID(h), Shard: seq})
}

// popForSubject removes and returns a subject's oldest signal. Precondition: there is one.
func popForSubject(t *txn.Tx, h record.KeyHash) (seq uint64, l *bufferedSignal) {
	x := loadSubject(t, h)
	seq, b := pop(t, &x.signals, prefixSubjectSignals(h))
	saveSubject(t, h, x)
	addUsage(t, -1, len(b))
	l = decodeSignal(b)
	t.ClearTimer(l.until, record.TimerBufferedSignal, record.TaskRef{Job: record.JobID(h), Shard: seq})
	return seq, l
}

// subjectOfStep returns the hash of the subject that a step waits for, and whether it has one.
func subjectOfStep(t *txn.Tx, j *job.Job, i uint32) (h record.KeyHash, ok bool) {
	subject := subjectText(t, j, i)
	if subject == "" {
		return h, false
	}
	return subjectOf(j.Namespace, j.Plan.Steps[i].Step.Task, subject), true
}

// unlisten removes a step from the waiters of its subject, if it is among them.
func unlisten(t *txn.Tx, j *job.Job, i uint32) {
	h, ok := subjectOfStep(t, j, i)
	if ok && t.Get(keyWaits(h, j.Steps[i].Seq)) != nil {
		dropWaiter(t, h, j.Steps[i].Seq)
	}
}

func dropWaiter(t *txn.Tx, h record.KeyHash, seq uint64) {
	x := loadSubject(t, h)
	remove(t, &x.waits, prefixWaits(h), seq)
	saveSubject(t, h, x)
}

// firstWaiter returns the job whose step has waited longest for a subject, or nil. It checks each
// entry against its job, whose ID may have been reused, and drops the entries of steps that no
// longer wait.
func firstWaiter(t *txn.Tx, h record.KeyHash) *job.Job {
	for {
		waits := loadSubject(t, h).waits
		if waits.count == 0 {
			return nil
		}
		ref, _ := record.ParseRef(t.MustGet(keyWaits(h, waits.first)))
		if j := t.Job(ref.Job); j != nil && int(ref.Step) < len(j.Steps) &&
			j.Steps[ref.Step].Seq == waits.first && listens(j, ref.Step) {
			if own, _ := subjectOfStep(t, j, ref.Step); own == h {
				return j
			}
		}
		dropWaiter(t, h, waits.first)
	}
}

// serveSubject delivers a subject's buffered signals to its waiting steps, both in FIFO order.
func serveSubject(t *txn.Tx, h record.KeyHash) {
	for loadSubject(t, h).signals.count > 0 {
		j := firstWaiter(t, h)
		if j == nil {
			return
		}
		if !deliverOldest(t, j, false) || (t.Spent() && loadSubject(t, h).signals.count > 0) {
			t.SetTimerSoon(record.TimerSubjectSignals, record.TaskRef{Job: record.JobID(h)})
			return
		}
	}
}

// FireSubject resumes the delivery of a subject's signals.
func FireSubject(t *txn.Tx, h record.KeyHash) { serveSubject(t, h) }

// DropSubjectIn deletes the buffered signals of the subject with hash h, if the subject belongs to
// the namespace. The argument stored is its encoded index.
func DropSubjectIn(t *txn.Tx, namespace string, h record.KeyHash, stored []byte) {
	x := decodeSubjectIndex(stored)
	if x.namespace != namespace {
		return
	}
	for range x.signals.count {
		t.Spend(2 * txn.KeyCost)
		_, l := popForSubject(t, h)
		drop(t, l.request, record.JobID{}, "its namespace was deleted")
	}
}
