package signals

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// A link can belong to a question in the journal of a durable function. Its answer then goes into
// that entry, and never into the inbox, where another wait could take it. Whether the link is open
// is read from the entry each time, so nothing that removes or ends a question has to find its links.

// QuestionState says whether the question of a link can be answered.
type QuestionState int

const (
	NoQuestion       QuestionState = iota // the link sends a signal, and its wait has not ended
	QuestionOpen                          // it can be answered
	QuestionAnswered                      // through this link or another
	QuestionExpired                       // its timeout has passed
	QuestionGone                          // it was withdrawn or removed, or its function or wait has ended
)

// questionRef names a question of a link's job.
type questionRef struct {
	step  uint32
	entry uint64
	id    job.QuestionID
}

// read returns the state of the question, and its entry if that exists.
func (q *questionRef) read(r job.Reader, j *job.Job, nowMS int64) (QuestionState, *job.Entry) {
	if uint64(q.step) >= uint64(len(j.Steps)) || q.entry == 0 || q.entry > job.ReadJournal(r, j.Ref(q.step)).Count {
		return QuestionGone, nil
	}
	switch e := job.ReadEntry(r, j.Ref(q.step), q.entry); {
	case e.Kind != job.EntryQuestion || e.Question != q.id:
		return QuestionGone, nil
	case e.Finished() && e.Err == nil:
		return QuestionAnswered, e
	case e.Err.GetType() == job.ErrorWaitTimeout:
		return QuestionExpired, e
	case e.Finished() || j.Steps[q.step].State.Ended():
		return QuestionGone, e
	case nowMS >= e.DueMS: // only a wait records that
		return QuestionExpired, e
	default:
		return QuestionOpen, e
	}
}

// openQuestion returns the entry of a question that can be answered, and otherwise nil.
func openQuestion(t *txn.Tx, j *job.Job, q *questionRef) *job.Entry {
	t.Spend(2 * txn.KeyCost)
	if state, e := q.read(t, j, t.Now); state == QuestionOpen {
		return e
	}
	return nil
}

func questionClosed() *refusal.Refusal {
	return refusal.New(refusal.CodeConflict, "the question has been answered, has expired or was withdrawn")
}

// attachQuestion makes a new link answer a question, and expire with it.
func attachQuestion(t *txn.Tx, j *job.Job, l *Link, q *fsmpb.QuestionRef) *refusal.Refusal {
	if size := len(job.QuestionID{}); len(q.Id) != size {
		return refusal.New(refusal.CodeInvalid, "the ID of a question has %d bytes", size)
	}
	l.question = &questionRef{step: q.Step, entry: q.Entry, id: job.QuestionID(q.Id)}
	e := openQuestion(t, j, l.question)
	if e == nil {
		return questionClosed()
	}
	l.Signal = e.Name
	l.UntilMS = t.Wall + e.DueMS - t.Now
	return nil
}

// answerQuestion finishes the question of a link with a value.
func answerQuestion(t *txn.Tx, j *job.Job, l *Link, value []byte) txn.Answer {
	e := openQuestion(t, j, l.question)
	if e == nil {
		return txn.Answer{Refusal: questionClosed()}
	}
	answer := received{Value: value, By: l.Person, Link: l.By}
	e.Value = job.Value{Inline: answer.doc(t.Wall)}
	e.FinishedMS = t.Now
	e.Seq = t.NextSeq()
	ref := j.Ref(l.question.step)
	h := job.ReadJournal(t, ref)
	h.Bytes += e.Value.Size()
	t.Charge(j, e.Value.Size())
	t.Set(job.KeyEntry(ref, l.question.entry), e.Encode())
	t.Set(job.KeyJournal(ref), h.Encode())
	t.Spend(2*txn.KeyCost + len(value)/txn.WriteBytesPerCost)
	t.MarkChanged(j)
	wakeFunctions(t, j)
	return txn.Answer{Job: j.ID, State: j.State}
}
