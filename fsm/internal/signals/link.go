package signals

import (
	"crypto/sha256"
	"encoding/json"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// An approval link lets a person without a token or a client answer a job, for example from an
// email. Anyone who has the link's secret can choose one of its answers, once, in the name of the
// recipient. Only a hash of the secret is stored, so someone who reads a backup cannot answer.

const (
	// linksMax limits the open links of a job.
	linksMax = 100
	// linkAnswersMax limits a link's answers, questionMax the bytes of its question, and
	// linkBytesMax the bytes of both together.
	linkAnswersMax = 20
	linkBytesMax   = 64 << 10
	questionMax    = 4000
)

// Link is an approval link: a question to one person, with the possible answers.
type Link struct {
	Signal, Person string
	Workflow       string
	By             string // who created the link: a given name, or the name of a token
	Asks           string // the question, as plain text
	UntilMS        int64  // when the link expires, in wall time
	Answers        []Offer
	Chosen         int // number of the chosen answer, from 1; 0 if unanswered
	ChosenMS       int64

	// question is set if the link answers that instead of sending a signal. Signal is then its name.
	question *questionRef
	Question QuestionState // set by View.Link; not stored

	closes   bool   // it sends a signal, and was created from meta.VersionLinksClose on
	closedBy uint64 // the arrival number of the signal that has closed it, or 0
}

// Offer is one possible answer to a link.
type Offer struct {
	Label string
	value []byte
}

func (l *Link) encode() []byte {
	e := record.NewEncoder(len(l.Asks) + 256)
	e.Str(l.Signal)
	e.Str(l.Person)
	e.Str(l.Workflow)
	e.Str(l.By)
	e.Str(l.Asks)
	e.Int(l.UntilMS)
	e.Uint(uint64(l.Chosen))
	e.Int(l.ChosenMS)
	e.Uint(uint64(len(l.Answers)))
	for _, o := range l.Answers {
		e.Str(o.Label)
		e.Bytes(o.value)
	}
	if q := l.question; q != nil {
		e.Uint(uint64(q.step))
		e.Uint(q.entry)
		e.Raw(q.id[:])
	} else if l.closes {
		e.Uint(l.closedBy)
	}
	return e
}

func decodeLink(b []byte) *Link {
	d := record.NewDecoder("link", b)
	l := &Link{
		Signal: d.Str(), Person: d.Str(), Workflow: d.Str(), By: d.Str(), Asks: d.Str(), UntilMS: d.Int(),
		Chosen: int(d.Uint()), ChosenMS: d.Int(),
	}
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		l.Answers = append(l.Answers, Offer{d.Str(), d.Bytes()})
	}
	if len(d.Rest) > len(job.QuestionID{}) && !d.Bad { // longer than any number
		l.question = &questionRef{step: d.U32(), entry: d.Uint()}
		copy(l.question.id[:], d.Raw(len(l.question.id)))
	} else if len(d.Rest) > 0 {
		l.closes = true
		l.closedBy = d.Uint()
	}
	d.End()
	return l
}

// closed reports whether the link has been answered, was overtaken by a signal or has expired.
func (l *Link) closed(wallMS int64) bool {
	return l.Chosen > 0 || l.closedBy != 0 || wallMS >= l.UntilMS
}

func keyLink(id record.JobID, sum []byte) []byte {
	return append(record.KeyData(id, record.PartLink), sum...)
}

// CreateLink creates an approval link for a job. Repeating the command with the same secret returns
// Existing and changes nothing.
//
// Refusals: INVALID, NOT_FOUND (the job), CONFLICT (the job has ended, none of its steps will receive
// the signal, or the question is closed), TOO_LARGE.
func CreateLink(t *txn.Tx, c *fsmpb.CreateLink) txn.Answer {
	if r := checkLink(t, c); r != nil {
		return txn.Answer{Refusal: r}
	}
	j, r := targetJob(t, &fsmpb.SendSignal{Namespace: c.Namespace, Job: c.Job})
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	key := keyLink(j.ID, c.Sha256)
	if t.Get(key) != nil {
		return txn.Answer{Job: j.ID, State: j.State, Existing: true}
	}
	if j.State.Ended() {
		return txn.Reject(refusal.CodeConflict, "job %s has ended as %s, so it cannot have approval links", j.ID, j.State)
	}
	l := &Link{
		Signal: strings.Clone(c.Name), Person: strings.Clone(c.Person), Workflow: j.Plan.Graph.Name,
		By: strings.Clone(c.By), Asks: strings.Clone(c.Asks), UntilMS: c.UntilMs,
	}
	for _, a := range c.Answers {
		l.Answers = append(l.Answers, Offer{strings.Clone(a.Label), slices.Clone(a.Value)})
	}
	if c.Question != nil && t.Since(meta.VersionQuestions) {
		r = attachQuestion(t, j, l, c.Question)
	} else {
		_, _, r = receiver(t, j, c.Name)
		l.closes = t.Since(meta.VersionLinksClose)
	}
	if r == nil {
		r = makeRoomForLink(t, j)
	}
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	t.Set(key, l.encode())
	noteLink(t, j, l)
	return txn.Answer{Job: j.ID, State: j.State}
}

// makeRoomForLink deletes the closed links of a job that has linksMax. Until then they stay, so that
// their pages can say what became of them.
func makeRoomForLink(t *txn.Tx, j *job.Job) *refusal.Refusal {
	var keys [][]byte
	var links []*Link
	low := record.KeyData(j.ID, record.PartLink)
	t.Ascend(low, record.PrefixEnd(low), linksMax, func(k, v []byte) {
		keys = append(keys, slices.Clone(k))
		links = append(links, decodeLink(slices.Clone(v)))
	})
	t.Spend(txn.KeyCost * len(links))
	if len(links) < linksMax {
		return nil
	}
	deleted := 0
	for i, l := range links {
		questionIsOver := l.question != nil && openQuestion(t, j, l.question) == nil
		if l.closed(t.Wall) || questionIsOver {
			t.Del(keys[i])
			deleted++
		}
	}
	if deleted == 0 {
		return refusal.New(refusal.CodeTooLarge,
			"job %s has %d open approval links, and the limit is reached: "+
				"create fewer at a time, or let them expire sooner",
			j.ID, len(links))
	}
	t.Spend(txn.KeyCost * deleted)
	return nil
}

func checkLink(t *txn.Tx, c *fsmpb.CreateLink) *refusal.Refusal {
	size, labels := len(c.Asks), map[string]bool{}
	for _, a := range c.Answers {
		size += len(a.Label) + len(a.Value)
		if !refusal.ValidName(a.Label) || labels[a.Label] {
			return refusal.New(refusal.CodeInvalid,
				"the answers of a link need distinct labels of 1 to 255 bytes, without control characters")
		}
		labels[a.Label] = true
		if !json.Valid(a.Value) {
			return refusal.New(refusal.CodeInvalid, "the value of the answer %q is not valid JSON", a.Label)
		}
	}
	switch {
	case !t.Since(meta.VersionSignals):
		return refusal.New(refusal.CodeInvalid,
			"approval links need cluster version %d: run `fanfold cluster upgrade finish`", meta.VersionSignals)
	case len(c.Sha256) != sha256.Size:
		return refusal.New(refusal.CodeInvalid, "the hash of a link's secret must have %d bytes", sha256.Size)
	case !refusal.ValidName(c.Person) || len(c.By) > senderMax:
		return refusal.New(refusal.CodeInvalid,
			"the name of a link's recipient must be 1 to %d bytes, without control characters", senderMax)
	case len(c.Answers) == 0 || len(c.Answers) > linkAnswersMax:
		return refusal.New(refusal.CodeInvalid, "a link must have 1 to %d answers, not %d", linkAnswersMax, len(c.Answers))
	case !utf8.ValidString(c.Asks) || strings.ContainsFunc(c.Asks, func(r rune) bool { return r != '\n' && unicode.IsControl(r) }):
		return refusal.New(refusal.CodeInvalid, "a link's question must be text without control characters other than line breaks")
	case len(c.Asks) > questionMax || size > linkBytesMax:
		return refusal.New(refusal.CodeTooLarge,
			"a link's question is limited to %d bytes, and to %d with its answers; this one has %d and %d",
			questionMax, linkBytesMax, len(c.Asks), size)
	case c.UntilMs <= t.Wall:
		return refusal.New(refusal.CodeInvalid, "the link's expiry time is in the past")
	}
	return nil
}

// UseLink sends the chosen answer of a link as a signal or to its question, and closes the link in the
// same entry. The node that received the answer proposes it. Repeating the same answer returns
// Existing and changes nothing.
//
// Refusals: NOT_FOUND (the link does not exist), CONFLICT (the link is closed, or the job no longer
// needs an answer), and those of SendSignal.
func UseLink(t *txn.Tx, c *fsmpb.UseLink) txn.Answer {
	id, _ := record.JobIDOf(c.Job)
	b := t.Get(keyLink(id, c.Sha256))
	if b == nil {
		return txn.Reject(refusal.CodeNotFound, "there is no such link: its job has ended, or it never existed")
	}
	l, j := decodeLink(slices.Clone(b)), t.Job(id)
	switch {
	case l.Chosen > 0 && l.Chosen == int(c.Answer):
		return txn.Answer{Job: id, State: j.State, Existing: true}
	case l.Chosen > 0:
		return txn.Reject(refusal.CodeConflict, "%s has already answered through this link: %s", l.Person, l.Answers[l.Chosen-1].Label)
	case l.closedBy != 0:
		return txn.Answer{Refusal: questionClosed()}
	case l.closed(t.Wall):
		return txn.Reject(refusal.CodeConflict, "the link has expired")
	case c.Answer == 0 || int(c.Answer) > len(l.Answers):
		return txn.Reject(refusal.CodeInvalid, "the link has the answers 1 to %d", len(l.Answers))
	}
	value := l.Answers[c.Answer-1].value
	var a txn.Answer
	if l.question != nil {
		a = answerQuestion(t, j, l, value)
	} else {
		signal := &fsmpb.SendSignal{Namespace: j.Namespace, Name: l.Signal, Job: c.Job, Value: value, By: l.Person}
		a = send(t, signal, l, txn.FromCaller)
	}
	if a.Refusal == nil && !j.State.Ended() { // if the signal ended the job, JobEnded has deleted its links
		l.Chosen, l.ChosenMS = int(c.Answer), t.Wall
		t.Set(keyLink(id, c.Sha256), l.encode())
	}
	return a
}

// Link returns the link whose secret has the SHA-256 hash sum, or ErrNotFound.
func (v View) Link(id record.JobID, sum []byte) (l *Link, err error) {
	defer record.Catch(&err)
	b := v.Disk.Get(keyLink(id, sum))
	if b == nil || len(sum) != sha256.Size {
		return nil, job.ErrNotFound
	}
	l = decodeLink(slices.Clone(b))
	if l.closedBy != 0 {
		l.Question = QuestionGone
	}
	if l.question != nil {
		j := job.ReadJob(v.Disk, id)
		if j == nil {
			return nil, job.ErrNotFound
		}
		l.Question, _ = l.question.read(v.Disk, j, v.State.NowMS)
	}
	return l, nil
}
