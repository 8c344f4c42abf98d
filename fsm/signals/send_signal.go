package signals

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
	"github.com/fanfold/fanfold/fsm/unique"
)

const (
	// unreadMax bounds the signals of a job, or for a subject, that nobody has taken.
	unreadMax = 1000
	// lettersMax and lettersBytesMax bound all those for subjects.
	lettersMax      = 1_000_000
	lettersBytesMax = 1 << 30
	// keptMS is how long such a signal waits for somebody, and how long a key is remembered: a week.
	keptMS = 7 * 24 * 3_600_000
	// byMax bounds the name of a sender, in bytes.
	byMax = 255
)

// SendSignal brings a value to the first step that waits for it: of a job, or of any job that waits for the signal with a subject. One that
// comes early is kept, in order. Proposed for SendSignal, and for messages of a webhook source.
//
// Refusals: INVALID, NOT_FOUND (the job), CONFLICT (it has ended, or no step of it will take the signal), TOO_LARGE.
// Again: a key that has come in the last week answers Existing and changes nothing.
func (t Tx) SendSignal(c *fsmpb.SendSignal) kernel.Answer { return t.send(c, "", kernel.OfCaller) }

// SendMessage is SendSignal for a webhook's message.
func (t Tx) SendMessage(c *fsmpb.SendSignal) kernel.Answer { return t.send(c, "", kernel.OfMessage) }

// send does it. link is the token of who has made the link that the signal came by; "" for none, or nobody knows.
func (t Tx) send(c *fsmpb.SendSignal, link string, from kernel.Origin) kernel.Answer {
	if r := t.check(c); r != nil {
		return kernel.Answer{Refusal: r}
	}
	l := &letter{name: strings.Clone(c.Name), value: append([]byte(nil), c.Value...), by: strings.Clone(c.By), key: strings.Clone(c.Key), link: link, at: t.Wall}
	if strings.HasPrefix(l.key, "~") { // a caller's own, for its repetitions
		l.key = ""
	}
	if c.Subject != "" {
		return t.toSubject(c, l)
	}
	if c.Start != nil {
		return t.start(c, l, from)
	}
	j, r := t.addressee(c)
	if r != nil {
		return kernel.Answer{Refusal: r}
	}
	to, sinceMS := j.ID, j.CreatedMS
	if t.Since(kernel.VersionSignalBuffers) && j.Opts.Unique != nil {
		to, sinceMS = t.inbox(j).chain(j) // the first copy of this signal may have been inherited
	}
	once := onceOf(c.Namespace, c.Name, string(to[:]), c.Key)
	if _, yes := t.repeated(c.Key, once, sinceMS); yes {
		return kernel.Answer{Job: j.ID, State: j.State, Existing: true}
	}
	if !t.Since(kernel.VersionSignalBuffers) {
		return t.toJobV4(j, l, c.Key, once)
	}
	if r := t.accept(j, l, false); r != nil {
		return kernel.Answer{Refusal: r}
	}
	t.remember(c.Key, once)
	t.deliverBuffered(j)
	return kernel.Answer{Job: j.ID, State: j.State}
}

// accept adds a signal to a job's inbox. With force, no step needs to be left for it: an entity's
// next job may take it, and a submission that has created its job cannot be rejected any more.
func (t Tx) accept(j *kernel.Job, l *letter, force bool) *kernel.Refusal {
	if j.State.Ended() {
		return kernel.Refuse(kernel.CodeConflict, "job %s has ended as %s: it takes no signals any more", j.ID, j.State)
	}
	_, waits, r := t.taker(j, l.name)
	if r != nil && !(force && j.Plan.Graph.Listens()) {
		return r
	}
	in := t.inbox(j)
	if n := in.count(); n >= unreadMax && (!waits || in.find(l.name) != nil) {
		return kernel.Refuse(kernel.CodeTooLarge, "job %s has %d buffered signals, the maximum: send more when it has consumed some", j.ID, n)
	}
	t.buffer(in, l.name, t.NextSeq(), l.encode())
	in.inherited = 0
	t.saveInbox(j, in)
	return nil
}

func (t Tx) check(c *fsmpb.SendSignal) *kernel.Refusal {
	addresses := 0
	for _, given := range []bool{len(c.Job) > 0, c.JobKey != "", c.Unique != "", c.Subject != "", c.Start != nil} {
		if given {
			addresses++
		}
	}
	switch {
	case !t.Since(kernel.VersionSignals):
		return kernel.Refuse(kernel.CodeInvalid, "signals need cluster version %d: run `fanfold cluster upgrade finish`", kernel.VersionSignals)
	case !dag.ValidName(c.Name):
		return kernel.Refuse(kernel.CodeInvalid, "a signal name must be 1 to 255 letters, digits and ._/-")
	case !kernel.ValidName(c.Namespace):
		return kernel.Refuse(kernel.CodeInvalid, "the namespace is 1 to 255 bytes without control characters")
	case addresses != 1:
		return kernel.Refuse(kernel.CodeInvalid, "a signal needs exactly one target: a job id, an idempotency key, a unique key, a job to start, or a subject")
	case c.Unique != "" && c.Workflow == "":
		return kernel.Refuse(kernel.CodeInvalid, "a unique key belongs to a workflow: give the workflow's name too")
	case c.Key != "" && !kernel.ValidName(c.Key) || c.Subject != "" && !kernel.ValidName(c.Subject):
		return kernel.Refuse(kernel.CodeInvalid, "a signal's key and subject must be at most 255 bytes, without control characters")
	case len(c.By) > byMax || !utf8.ValidString(c.By):
		return kernel.Refuse(kernel.CodeInvalid, "a signal's sender must be at most %d bytes of text", byMax)
	case len(c.Value) > kernel.InlineMax:
		return kernel.Refuse(kernel.CodeTooLarge, "the signal has %d bytes, the limit is %d: send a reference to large values", len(c.Value), kernel.InlineMax)
	case !json.Valid(c.Value):
		return kernel.Refuse(kernel.CodeInvalid, "a signal's value must be a JSON document, or null")
	}
	return nil
}

// addressee finds the job that a signal names.
func (t Tx) addressee(c *fsmpb.SendSignal) (*kernel.Job, *kernel.Refusal) {
	var j *kernel.Job
	what := "job"
	switch {
	case c.JobKey != "":
		what = fmt.Sprintf("job with the key %q", c.JobKey)
		if id, ok := t.JobOfKey(c.Namespace, c.JobKey); ok {
			j = t.Job(id)
		}
	case c.Unique != "":
		what = fmt.Sprintf("job of %s with the unique key %q", c.Workflow, c.Unique)
		if id, ok := unique.In(t.Tx).HolderOf(c.Namespace, c.Workflow, c.Unique); ok {
			j = t.Job(id)
		}
	default:
		id, ok := record.JobIDOf(c.Job)
		if !ok {
			return nil, kernel.Refuse(kernel.CodeInvalid, "a job id has 16 bytes that are not all zero (a ULID)")
		}
		what, j = "job "+id.String(), t.Job(id)
	}
	if j == nil || j.Namespace != c.Namespace {
		return nil, kernel.Refuse(kernel.CodeNotFound, "there is no %s in the namespace %s", what, c.Namespace)
	}
	return j, nil
}

// taker is the step of a job that takes the next signal of a name. waits: it does so now.
func (t Tx) taker(j *kernel.Job, name string) (i uint32, waits bool, r *kernel.Refusal) {
	var names []string
	had, later := false, false
	for n := range j.Steps {
		s := j.Plan.Steps[n].Step
		switch {
		case s.Kind != dag.StepSignal:
		case s.Task != name:
			if !slices.Contains(names, s.Task) {
				names = append(names, s.Task)
			}
		case listens(j, uint32(n)):
			return uint32(n), true, nil
		case (j.Steps[n].State.Ended() || j.GuardClosed(j.Plan.Graph, uint32(n))) && j.Plan.Graph.Again == nil: // else there may be another run
			had = true
		default:
			later = true
		}
	}
	if later {
		return 0, false, nil
	}
	hint := t.childHint(j, name)
	switch {
	case had:
		return 0, false, kernel.Refuse(kernel.CodeConflict, "no step of job %s takes the signal %s any more%s", j.ID, name, hint)
	case len(names) == 0:
		return 0, false, kernel.Refuse(kernel.CodeConflict, "job %s waits for no signal%s", j.ID, hint)
	}
	const most = 10
	return 0, false, kernel.Refuse(kernel.CodeConflict, "job %s waits for no signal %s, but for %s%s", j.ID, name, strings.Join(names[:min(len(names), most)], ", "), hint)
}
