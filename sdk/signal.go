package sdk

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"net/url"
	"reflect"
	"sync"
	"time"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/wire"
	"github.com/fanfold/fanfold/sdk/internal/fieldpath"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/signalset"
	"github.com/fanfold/fanfold/sdk/internal/warn"
)

// Signal is a typed message that a running workflow receives from outside, such as a change of an
// order. Senders and workflows are matched by its name, so they may be different programs. Wait for
// one with [AwaitSignal] or durable.Receive, and send it with [Signal.Send].
//
// Signals are buffered, and any wait for the name takes the oldest. So if a job may send a request
// twice, a late or doubled answer to the first is taken for that of the second. Ask people with
// durable.Ask. For the callback of another system, such as a payment provider, declare a signal for
// each request, as the comment of durable.Receive shows.
//
// A signal that does not decode into T never reaches the job. It is set aside for a worker with
// other code, and the wait goes on.
type Signal[T any] struct{ name string }

// NewSignal declares a signal. It panics if the name is invalid.
func NewSignal[T any](name string) *Signal[T] {
	mustBeValidName("signal", name)
	declaredSignals.Add(name, reflect.TypeFor[T]())
	return &Signal[T]{name: name}
}

var declaredSignals signalset.Set

// Name returns the signal's name.
func (s *Signal[T]) Name() string { return s.name }

// Received is the result of [AwaitSignal]: a signal, or a timeout.
type Received[T any] struct {
	Value    T         `json:"value,omitzero"`
	By       string    `json:"by,omitempty"`        // the sender: an authenticated user or token, or SignalBy
	Key      string    `json:"key,omitempty"`       // the sender's SignalKey
	Link     string    `json:"link,omitempty"`      // who created the Link that the signal came through
	Request  string    `json:"request,omitempty"`   // if the sender waits for a reply: the ID of its Request
	At       time.Time `json:"at"`                  // when the signal was sent, or the wait timed out
	TimedOut bool      `json:"timed_out,omitempty"` // no signal arrived in time; Value is zero
}

// AwaitSignal adds a step that waits for a signal, starting when after is ready. The wait occupies
// no worker, survives restarts and can last for years.
//
//	delivered := sdk.AwaitSignal(shipped, Delivered, sdk.Within(14*24*time.Hour))
//
// Each signal is consumed by one step, in order of arrival. Signals that arrive early are buffered,
// and stay with a failed or canceled job for its retry. For an approval or a callback, see [Signal].
//
// To wait for one of several signals (a select), give [FirstOf] branches that each begin with one
// AwaitSignal. The oldest signal chooses its branch, and the other branches consume nothing.
func AwaitSignal[T any](after Anchor, s *Signal[T], opts ...WaitOption) Ref[Received[T]] {
	return Ref[Received[T]]{at: addWait(after, caller(1), s.name, opts)}
}

func addWait(after Anchor, at, signal string, opts []WaitOption) anchor {
	in := after.anchor()
	b, err := in.live(at)
	if err != nil {
		return anchor{b: in.b, err: err}
	}
	var set settings
	for _, o := range opts {
		o.waitOption(&set)
	}
	b.failAll(at, set.errs)
	step := dag.Step{
		Kind: dag.StepSignal, Name: b.stepName(at, set.name, signal), Task: signal,
		Input: dag.Const([]byte("null")), Options: set.options, After: b.afterNames(at, append(set.after, in)), Until: b.untilExpr(at, &set),
	}
	if set.about != nil {
		owner, err := set.about.live(at)
		if err != nil || owner != b {
			b.fail(at, "About: the Ref belongs to another workflow")
			return b.failed()
		}
		subject := set.about.expr
		if set.about.respelled {
			b.fail(at, "About: %v", errRespelled)
			return b.failed()
		}
		if zero := fieldpath.Zero(set.aboutType); zero != nil {
			subject = as(subject, &dag.As{Zero: zero})
		}
		step.Input, step.Options.Subject = dag.Object(dag.Field{Name: "about", Of: subject}), "/about"
		awaitedSubjects.Store(subjectKey{signal, set.aboutType}, nil)
	}
	return b.addStep(at, step)
}

// Within sets the timeout of a wait. When it expires, the workflow continues with
// [Received.TimedOut] set. By default a step waits forever.
func Within(d time.Duration) WaitOnly {
	return func(s *settings) {
		if d < time.Millisecond || milliseconds(d) > dag.MaxDurationMS {
			s.fail("Within(%v) is not between 1ms and %v", d, time.Duration(dag.MaxDurationMS)*time.Millisecond)
			return
		}
		s.options.WithinMS = milliseconds(d)
	}
}

// OrFail is like [Within], but the step fails when the timeout expires.
func OrFail(d time.Duration) WaitOnly {
	return func(s *settings) {
		Within(d)(s)
		s.options.LateFails = true
	}
}

// About gives a wait a subject (a correlation key), such as an order number: a string or an
// integer. Senders that know the subject but not the job use [ToSubject]. If several jobs wait for
// the same subject, the one that has waited longest receives the signal. A [Codec] hides the
// subject from the cluster, so with a codec senders must address the job.
func About[K comparable](v Ref[K]) WaitOnly {
	return about(v.at, (*K)(nil))
}

//go:noinline
func about(v anchor, typ any) WaitOnly {
	return func(s *settings) { s.about, s.aboutType = &v, pointee(typ) }
}

// Recipient is the address of a signal.
type Recipient func(*apiv1.SendSignalRequest)

// ToJob addresses a job by its ID. A child job has its own ID, and does not get its parent's
// signals.
func ToJob(id string) Recipient { return func(q *apiv1.SendSignalRequest) { q.Id = id } }

// ToJobKey addresses the job that was submitted with the given [JobKey].
func ToJobKey(key string) Recipient { return func(q *apiv1.SendSignalRequest) { q.JobKey = key } }

// ToUnique addresses the job of a workflow that holds the given [Unique] key.
func ToUnique(workflow, key string) Recipient {
	return func(q *apiv1.SendSignalRequest) { q.Workflow, q.Unique = workflow, key }
}

// ToSubject addresses the step that waits [About] a subject. If none is waiting, the signal is
// buffered for a week.
//
// A step knows its subject by its JSON. If a type prints differently, as an enum with a String
// method does, ToSubject sends the JSON when a workflow of this program waits for the signal about
// that type. Otherwise it sends the printed text, for a step whose subject is such a string, and
// logs a warning.
func ToSubject[K comparable](subject K) Recipient { return toSubject(subject) }

// awaitedSubjects is the set of the subjectKeys in this program's workflows.
var awaitedSubjects sync.Map

type subjectKey struct {
	signal string
	typ    reflect.Type
}

//go:noinline
func toSubject(subject any) Recipient {
	return func(q *apiv1.SendSignalRequest) {
		q.Subject = fmt.Sprint(subject)
		t := reflect.TypeOf(subject)
		if t == reflect.TypeFor[string]() {
			return
		}
		doc, _ := jsontype.Encode(subject) // without JSON, only the printed text is left
		stored := dag.PartitionOf(doc, "")
		if stored == "" || stored == q.Subject {
			return
		}
		if _, awaited := awaitedSubjects.Load(subjectKey{q.Name, t}); awaited {
			q.Subject = stored
			return
		}
		warn.Once(slog.Default(), t.String(), "fanfold: a subject is sent as it prints, but a step that waits about its type expects its JSON: "+
			"convert it to a string or an integer", "signal", q.Name, "type", t)
	}
}

// SignalOption configures [Signal.Send], [WithSignal] or [Request.Call].
type SignalOption func(*apiv1.SendSignalRequest)

// SignalKey sets an idempotency key: for a week, further signals with the same name, recipient and
// key are ignored. The SDK's own retries are deduplicated without it.
func SignalKey(key string) SignalOption { return func(q *apiv1.SendSignalRequest) { q.Key = key } }

// SignalBy names the sender, for [Received.By]. It is ignored when the cluster identifies the
// sender by a token or certificate.
func SignalBy(name string) SignalOption { return func(q *apiv1.SendSignalRequest) { q.By = name } }

// Send sends the signal and returns once the cluster has committed it. Pass a [SignalKey] if the
// event can reach you twice, or if you repeat the call after an error: otherwise the job gets the
// signal twice.
//
// Send returns [ErrConflict] if the job has finished or has no step left that waits for this
// signal, and [ErrInvalid] if the job's workers all expect another kind of JSON.
func (s *Signal[T]) Send(ctx context.Context, c *Client, to Recipient, v T, opts ...SignalOption) error {
	return c.sendSignal(ctx, s.name, to, (*T)(nil), v, opts)
}

func (c *Client) sendSignal(ctx context.Context, name string, to Recipient, typ, v any, opts []SignalOption) error {
	doc, err := c.document(pointee(typ), v)
	if err != nil {
		return fmt.Errorf("sdk: signal %s: %w", name, err)
	}
	// The random key deduplicates retries.
	q := &apiv1.SendSignalRequest{Name: name, Namespace: c.cfg.Namespace, Value: doc, Key: "~" + rand.Text()}
	to(q)
	for _, o := range opts {
		o(q)
	}
	return c.mutate(ctx, "signal "+name, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		res, err := api.SendSignal(ctx, q)
		c.retain(res.GetId(), true, doc)
		return err
	}, nil)
}

// WithSignal is signal-with-start: it sends a signal atomically with a submission. With [Unique], a
// running job that holds the key receives the signal, and no new job is created.
//
//	job, err := Shopping.Submit(ctx, client, Cart{},
//		sdk.Unique(sdk.UniqueConfig{Key: customer}), sdk.WithSignal(Changed, change))
//
// If that job succeeds without consuming the signal, the key's next job starts from the latest such
// submission and inherits the remaining signals. The returned job is then not the one that handles
// the signal.
func WithSignal[T any](signal *Signal[T], v T, opts ...SignalOption) SubmitOption {
	return withSignal(signal.name, (*T)(nil), v, opts)
}

//go:noinline
func withSignal(name string, typ, v any, opts []SignalOption) SubmitOption {
	return submitFunc(func(s *submitSettings) {
		doc, err := jsontype.Marshal(pointee(typ), v)
		if err != nil {
			s.fail("WithSignal(%s): %w: %w", name, ErrInvalid, err)
			return
		}
		var q apiv1.SendSignalRequest
		for _, o := range opts {
			o(&q)
		}
		s.job.Signal = &apiv1.JobSignal{Name: name, Value: doc, Key: q.Key, By: q.By}
	})
}

// Link describes an approval link: a web page that asks one person a question, with a button for
// each answer.
type Link[T any] struct {
	For     string      // the person who answers; becomes Received.By
	Asks    string      // the question; no Codec encodes it. Default: the signal's name
	Answers []Answer[T] // 1 to 20
	// Within is how long the link is valid. Default: a week.
	Within time.Duration
	// At is the public base URL of a node or proxy, such as https://jobs.example.org.
	// Default: the client's first address. An embedded node without a port has none that works, so
	// Link then logs a warning.
	At string
}

// Answer is a button of a [Link], and the signal value that it sends.
type Answer[T any] struct {
	Label string
	Value T
}

// Link creates an approval link: a URL with which one person can send the signal to a job, once,
// without a token. Anyone who has the URL can answer. Opening it changes nothing, so it is safe to
// send by email.
//
// The link closes when another link for the signal is answered, or the job takes that signal. It
// stays open after a timeout, for a reminder, and a retry that repeats the wait gets the same answer
// again. Use durable.Ask if the question can change.
//
//	url, err := Approved.Link(ctx, client, job.ID(), sdk.Link[bool]{
//		For:     "ann",
//		Answers: []sdk.Answer[bool]{{Label: "Approve", Value: true}, {Label: "Reject"}},
//	})
func (s *Signal[T]) Link(ctx context.Context, c *Client, job string, l Link[T]) (address string, err error) {
	untyped := Link[any]{For: l.For, Asks: l.Asks, Within: l.Within, At: l.At}
	for _, a := range l.Answers {
		untyped.Answers = append(untyped.Answers, Answer[any]{a.Label, a.Value})
	}
	return c.createLink(ctx, s.name, job, (*T)(nil), &untyped, nil)
}

// LinkToQuestion creates a link for a question of the running function, and returns its URL. typ is
// a nil pointer to the type of its answers.
func (internals) LinkToQuestion(
	ctx context.Context, name string, question *apiv1.QuestionRef, typ any, link *Link[any],
) (address string, err error) {
	return ClientOf(ctx).createLink(ctx, name, Info(ctx).Job, typ, link, question)
}

// createLink creates a link for a question, or for the named signal if question is nil.
func (c *Client) createLink(
	ctx context.Context, name, job string, typ any, l *Link[any], question *apiv1.QuestionRef,
) (address string, err error) {
	kind := "signal"
	if question != nil {
		kind = "question"
	}
	what := "link for " + kind + " " + name
	wrong := func(err error) (string, error) { return "", fmt.Errorf("sdk: %s: %w", what, err) }
	path, sum := wire.NewAnswer(job)
	address, err = wire.AnswerURL(cmp.Or(l.At, c.firstURL), path)
	if err != nil {
		if question != nil { // no further attempt of its step can succeed
			err = fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		return wrong(fmt.Errorf("At: %w", err))
	}
	q := &apiv1.CreateLinkRequest{
		Name: name, Namespace: c.cfg.Namespace, Id: job, Question: question,
		Person: l.For, Asks: l.Asks, WithinMs: milliseconds(l.Within), Sha256: sum,
	}
	for _, a := range l.Answers {
		doc, err := c.document(pointee(typ), a.Value)
		if err != nil {
			return wrong(err)
		}
		q.Answers = append(q.Answers, &apiv1.Answer{Label: a.Label, Value: doc})
	}
	err = c.mutate(ctx, what, sending(rpc.CreateLink, q), nil)
	if err != nil {
		return "", err
	}
	// Port 0 is the placeholder of an embedded node that does not listen. The log must not get the
	// link itself, which is a secret.
	if u, err := url.Parse(address); err == nil && u.Port() == "0" {
		c.log.Warn("nobody can open this approval link: set Link.At to the public URL of your application, "+
			"and serve the embedded node's ApprovalLinks at answer/ below it",
			kind, name, "job", job, "address", u.Host)
	}
	return address, nil
}
