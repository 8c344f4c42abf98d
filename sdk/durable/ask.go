package durable

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

const (
	// These precede the name of a question in the names of its steps and of its wait.
	sendPrefix = "ask "
	waitPrefix = "answer to "

	defaultQuestionTimeout = 7 * 24 * time.Hour
)

// sendOptions replace those of the function, whose backoff can grow to hours. While a step waits for
// its next attempt, the function can react to no answer and no timer.
var sendOptions = []sdk.AnyOption{
	sdk.Retry(sdk.RetryPolicy{MaxAttempts: 5, First: 2 * time.Second}),
	sdk.Timeout(time.Minute),
}

var errClosedUnsent = errors.New("the question closed before an attempt to send its link succeeded")

// Question is what a function has asked with [Ask]. Wait for it with Get, or with [First]. It is valid
// only in the function that asked it.
type Question[T any] struct {
	question
	answer sdk.Received[T]
}

// question is the part of a Question that does not depend on its type.
type question struct {
	future
	name       string
	link       sdk.Link[any]
	typ        any         // a nil pointer to the type of the answers
	recipients []recipient // one for each person, in the order in which they were asked
	buttons    []replay.Button
	invalid    error // why no link can be created
	unsent     error // why ask has closed the question
}

type recipient struct {
	person string
	send   func(ctx context.Context, url string) error
}

// Ask asks a person by an approval link (an awakeable). The answer counts for this question and no
// other, and no signal can stand in for it. Ask is for people who choose among fixed answers: for
// the callback of another system, such as a payment provider, see [Receive].
//
//	answer, err := durable.Ask(ctx, "pay", sdk.Link[bool]{
//		For:     "ann",
//		Asks:    fmt.Sprintf("Pay %d EUR?", amount),
//		Answers: []sdk.Answer[bool]{{Label: "Pay", Value: true}, {Label: "Decline"}},
//	}, func(ctx context.Context, url string) error {
//		return mailer.Send(ctx, sdk.Key(ctx), "ann@example.org", url)
//	}).Get(ctx)
//
// send delivers the link. It runs as a [Step], whose name is "ask" and that of the question, and gets
// a new link in each attempt. All of them work until the question closes: with its first answer,
// link.Within after Ask, or when the function cancels it, ends or continues as new.
//
// The function waits for send, which therefore has 5 attempts of up to a minute, with 30 s of backoff
// in all. If none succeeds, the question closes, and the job's log has a warning.
//
// A retry, rewind or fork of the job withdraws a question that is unanswered, or whose wait it
// repeats. The next wait then asks again: send runs with a new link and another [sdk.Key].
//
// A question is identified like a step, by a name of 1 to 245 bytes. link.Asks and link.Answers must
// state all that is being approved, and a replay must pass the same ones. Ask creates links with
// [sdk.ClientOf].
func Ask[T any](
	ctx context.Context, name string, link sdk.Link[T], send func(ctx context.Context, url string) error,
) *Question[T] {
	q := &Question[T]{
		name:       name,
		link:       sdk.Link[any]{Asks: link.Asks, Within: link.Within, At: link.At},
		typ:        (*T)(nil),
		recipients: []recipient{{link.For, send}},
	}
	q.future = future{into: &q.answer, question: &q.question}
	for _, a := range link.Answers {
		q.link.Answers = append(q.link.Answers, sdk.Answer[any]{Label: a.Label, Value: a.Value})
		value, err := jsontype.Marshal(reflect.TypeFor[T](), a.Value)
		if err != nil {
			q.invalid = fmt.Errorf("answer %q: %w", a.Label, err)
		}
		q.buttons = append(q.buttons, replay.Button{Label: a.Label, Value: value})
	}
	if link.Asks == "" {
		q.invalid = errors.New("a question needs a text: set Link.Asks to what is to be approved")
	}
	q.ask(ctx)
	return q
}

// Get waits for the answer. It may be called more than once. The error matches [ErrTimeout] if nobody
// has answered in time. It is a [*StepError] instead if no attempt to send the question has succeeded.
func (q *Question[T]) Get(ctx context.Context) (sdk.Received[T], error) {
	executionOf(ctx, "Get")
	first(ctx, waitPrefix+q.name, []Awaitable{q})
	return q.answer, q.err
}

// Send sends another link for the same question: a reminder, or to a second person of whom either may
// answer. It is a step like that of [Ask]. If the question has closed, send is not called. After an
// error, which is also in the job's log, the question stays open. Keep waiting then: if the function
// returns the error, the links that were sent stop working.
func (q *Question[T]) Send(
	ctx context.Context, person string, send func(ctx context.Context, url string) error,
) error {
	if q.done { // an entry after a wait that has timed out would keep a retry from asking again
		return nil
	}
	if err := q.sendLink(ctx, recipient{person, send}, nil); err != nil {
		return err
	}
	if !slices.ContainsFunc(q.recipients, func(r recipient) bool { return r.person == person }) {
		q.recipients = append(q.recipients, recipient{person, send})
	}
	return nil
}

// Cancel closes the question and its links when the function next runs a step or waits. Unless the
// function already has its outcome, Get then returns an error.
func (q *Question[T]) Cancel(ctx context.Context) {
	if !q.done {
		executionOf(ctx, "Cancel").CloseQuestion(q.entry)
		q.done = true
		q.err = fmt.Errorf("question %s was canceled", q.name)
	}
}

// ask opens the question and sends a link to each recipient. If nobody has got one, it closes the
// question. The function learns that only from a wait, so that a retry of that wait asks again.
func (q *question) ask(ctx context.Context) {
	x := executionOf(ctx, "Ask")
	if limit := dag.MaxName - len(waitPrefix); len(q.name) > limit {
		x.Fail(&replay.MisuseError{Text: fmt.Sprintf("question %.80q: its name is limited to %d bytes", q.name, limit)})
	}
	q.entry = x.Ask(q.name, q.link.Asks, q.buttons, cmp.Or(q.link.Within, defaultQuestionTimeout))
	var failures []error
	ifClosed := sdk.Permanent(errClosedUnsent) // or else a mail outage would look like a person's silence
	for _, r := range q.recipients {
		if err := q.sendLink(ctx, r, ifClosed); err != nil {
			failures = append(failures, err)
		} else {
			ifClosed = nil
		}
	}
	q.unsent = nil
	if len(failures) == len(q.recipients) {
		q.unsent = failures[0]
		x.CloseQuestion(q.entry)
	}
}

// sendLink runs the step that creates and sends one link. The URL is a secret, and so is not recorded.
// If the question has closed, the step ends with ifClosed, which may be nil.
func (q *question) sendLink(ctx context.Context, to recipient, ifClosed error) error {
	ref := executionOf(ctx, "Send").QuestionRef(q.entry)
	link := q.link
	link.For = to.person
	link.Within = 0 // it expires with the question
	run := func(ctx context.Context) (any, error) {
		if q.invalid != nil {
			return nil, sdk.Permanent(q.invalid)
		}
		url, err := sdkInternals.LinkToQuestion(ctx, q.name, ref, q.typ, &link)
		switch {
		case errors.Is(err, sdk.ErrConflict):
			return "not sent: the question is closed", ifClosed
		case errors.Is(err, sdk.ErrInvalid), errors.Is(err, sdk.ErrTooLarge):
			return nil, sdk.Permanent(err)
		case err != nil:
			return nil, err
		}
		return "sent to " + to.person, to.send(ctx, url)
	}
	name := sendPrefix + q.name
	opts := stepOptions(ctx, name, sendOptions)
	opts.Question = ref.Id
	err := step(ctx, name, opts, run, new(string))
	if err != nil { // Get may be days away, and does not report a failed reminder
		sdk.Log(ctx).Warn("sending a question has failed", "question", q.name, "for", to.person, "error", err)
	}
	return err
}

// settle takes the outcome of a question that has won a wait, and reports whether it has one. If it
// was withdrawn, settle asks again.
func (q *question) settle(ctx context.Context) bool {
	if q.done {
		return true
	}
	failure := replay.Of(ctx).Answer(q.entry, decoder(ctx, "answer", q.into))
	switch {
	case failure == nil:
	case failure.Type != replay.ErrorWithdrawn && q.unsent != nil:
		q.err = q.unsent
	case failure.Type == replay.ErrorWithdrawn, failure.Type == replay.ErrorQuestionClosed: // by older code
		q.ask(ctx)
		return false
	default:
		q.err = fmt.Errorf("%w: %s", ErrTimeout, failure.Message)
	}
	q.done = true
	return true
}
