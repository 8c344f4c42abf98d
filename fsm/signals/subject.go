package signals

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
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
func (t Tx) addUsage(n, size int) {
	a := decodeUsage(t.Get(keyUsage()))
	t.Set(keyUsage(), usage{a.n + uint64(n), a.bytes + uint64(n*size)}.encode())
}

// toSubject delivers a signal to the step that has waited longest for its subject, or buffers it.
func (t Tx) toSubject(c *fsmpb.SendSignal, l *bufferedSignal) kernel.Answer {
	if !t.Since(kernel.VersionSignalBuffers) {
		return t.toSubjectV4(c, l)
	}
	once := dedupHash(c.Namespace, c.Name, c.Subject, c.Key)
	if _, yes := t.repeated(c.Key, once, 0); yes {
		return kernel.Answer{Existing: true}
	}
	h := subjectOf(c.Namespace, c.Name, c.Subject)
	waiter, n := t.firstWaiter(h), t.subject(h).signals.count
	if a := decodeUsage(t.Get(keyUsage())); (waiter == nil || n > 0) && (n >= bufferMax || a.n >= subjectSignalsMax || a.bytes >= subjectBytesMax) {
		return kernel.No(kernel.CodeTooLarge, "the signal buffer is full (%d signals %s for subject %q, %d for all subjects): start the jobs that wait for them", n, c.Name, c.Subject, a.n)
	}
	t.rememberIn(c.Namespace, c.Key, once)
	t.bufferForSubject(c.Namespace, h, t.NextSeq(), l)
	t.serveSubject(h)
	if waiter == nil || t.subject(h).signals.count > 0 {
		return kernel.Answer{}
	}
	return kernel.Answer{Job: waiter.ID, State: waiter.State}
}

// FireLetter deletes a signal for a subject that no step has received within a week.
func (t Tx) FireLetter(h record.KeyHash, seq uint64) {
	b := t.Get(keySubjectSignal(h, seq))
	if b == nil {
		return
	}
	t.addUsage(-1, len(b))
	if !t.Since(kernel.VersionSignalBuffers) {
		t.Del(keySubjectSignal(h, seq))
		return
	}
	x := t.subject(h)
	t.remove(&x.signals, prefixSubjectSignals(h), seq)
	t.saveSubject(h, x)
}

// subjectText returns the subject that a step waits for, or "" if it has none.
func (t Tx) subjectText(j *kernel.Job, i uint32) string {
	sp := &j.Plan.Steps[i]
	if sp.Opts.Subject == "" {
		return ""
	}
	return t.ScalarOfInput(j, i, sp.Opts.Subject)
}
