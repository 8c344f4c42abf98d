package replay

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const questionIDBytes = 16

// The types of Entry.Err for a question that has not timed out.
const (
	ErrorWithdrawn      = "fanfold.QuestionWithdrawn" // by a retry or fork
	ErrorQuestionClosed = "fanfold.QuestionClosed"    // by CloseQuestion
)

// Button is one possible answer to a question.
type Button struct {
	Label string
	Value []byte // JSON
}

// sumOfQuestion returns the checksum of all that a person approves. Values are compared like the
// inputs of calls, so a deploy may add a field.
func sumOfQuestion(text string, buttons []Button) uint64 {
	h := sha256.New()
	fmt.Fprintf(h, "%d:%s", len(text), text)
	for _, b := range buttons {
		fmt.Fprintf(h, "%d:%s%016x", len(b.Label), b.Label, sumOfInput("", b.Value))
	}
	return binary.BigEndian.Uint64(h.Sum(nil))
}

// Ask opens a question with the next write. The timeout must not be 0.
func (x *Execution) Ask(name, text string, buttons []Button, timeout time.Duration) *Entry {
	x.enter(name)
	defer x.leave()
	sum := sumOfQuestion(text, buttons)
	id := x.next(name)
	if e := x.find(id, kindQuestion); e != nil {
		// This holds in a fork too: the yes to one amount must not approve the amount of a new input.
		if mayBeAnswered := e.Err == nil; mayBeAnswered && e.sum != sum {
			x.mismatch(kindQuestion, e,
				"it was recorded with another text or other answers: keep those for older jobs with Changed")
		}
		return e
	}
	r := &apiv1.JournalRecord{
		Kind: kindQuestion, Sum: sum, DelayMs: x.timeoutMS(name, timeout), Question: make([]byte, questionIDBytes),
	}
	rand.Read(r.Question)
	return x.append(id, r)
}

// QuestionRef names a question for its links.
func (x *Execution) QuestionRef(e *Entry) *apiv1.QuestionRef {
	return &apiv1.QuestionRef{Step: x.host().Assignment().GetTask().GetStep(), Entry: x.numberOf(e), Id: e.question}
}

// CloseQuestion closes a question, with the next write.
func (x *Execution) CloseQuestion(e *Entry) {
	x.enter(e.name)
	defer x.leave()
	if n := x.numberOf(e); !e.finished && !slices.Contains(x.cancels, n) {
		x.cancels = append(x.cancels, n)
	}
	if len(x.cancels) >= maxRunningCalls { // the limit of one write
		x.flush()
	}
}

// Answer passes the answer to a question to into, or returns why it has none. Precondition: the
// question has won a First. Before that, a retry could still change its outcome.
func (x *Execution) Answer(e *Entry, into Decoder) *apiv1.TaskError {
	x.enter(e.name)
	defer x.leave()
	if !e.finished { // the answer has come after the execution had read the question
		x.stopIfDry()
		x.refresh([]uint64{e.number})
	}
	if e.Err == nil {
		x.decode(e, x.value(e), into)
	}
	return e.Err
}
