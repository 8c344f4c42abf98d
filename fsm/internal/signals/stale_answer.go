package signals

import (
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// The answer of a link that sends a signal is buffered like any signal, so a wait may take it after
// the job has asked something else: in a retry, or if the link is from before
// meta.VersionLinksClose. The cluster records that this has happened.
//
// Links are deleted when their job ends, but a retry delivers their answers again. A signal keeps its
// arrival number through that, by which the job's linkHistory recognizes it.

// staleAnswersMax is how many stale answers a job lists.
const staleAnswersMax = 10

// StaleAnswer is the answer of a link that a wait took after a newer link for the same signal had
// asked another question.
type StaleAnswer struct {
	Signal, Person      string
	AnsweredMS, TakenMS int64 // wall times
}

// linkHistory is what a job remembers of the links that send signals, from meta.VersionQuestions. It
// has only hashes of their questions, which the job's readers may not be meant to see. Each list has
// its newest item last, and forgets the oldest.
type linkHistory struct {
	newest  []newestLink // one for each signal; at most linksMax
	answers []linkAnswer // at most linksMax
	stale   []StaleAnswer
	omitted uint64 // the number of stale answers before those
}

type newestLink struct{ signal, asks uint64 }

type linkAnswer struct {
	seq    uint64 // the arrival number of its signal
	asks   uint64
	person string
	atMS   int64
}

func hashText(parts ...string) uint64 {
	h := record.KeyHashOf(parts...)
	return record.BigEndian.Uint64(h[:])
}

// hashQuestion covers what the person sees. It leaves out the values, since a codec may encode equal
// ones differently.
func (l *Link) hashQuestion() uint64 {
	parts := []string{l.Asks}
	for _, a := range l.Answers {
		parts = append(parts, a.Label)
	}
	return hashText(parts...)
}

// appendLimited appends an item, and keeps the last limit items.
func appendLimited[T any](list []T, item T, limit int) []T {
	list = append(list, item)
	return list[max(len(list)-limit, 0):]
}

func keyLinkHistory(id record.JobID) []byte { return append(record.KeyData(id, record.PartInbox), 'l') }

func (h *linkHistory) encode() []byte {
	e := record.NewEncoder(128)
	e.Uint(uint64(len(h.newest)))
	for _, l := range h.newest {
		e.Uint(l.signal)
		e.Uint(l.asks)
	}
	e.Uint(uint64(len(h.answers)))
	for _, a := range h.answers {
		e.Uint(a.seq)
		e.Uint(a.asks)
		e.Str(a.person)
		e.Int(a.atMS)
	}
	e.Uint(uint64(len(h.stale)))
	for _, a := range h.stale {
		e.Str(a.Signal)
		e.Str(a.Person)
		e.Int(a.AnsweredMS)
		e.Int(a.TakenMS)
	}
	e.Uint(h.omitted)
	return e
}

// decodeLinkHistory returns an empty history for nil.
func decodeLinkHistory(b []byte) *linkHistory {
	h := new(linkHistory)
	if b == nil {
		return h
	}
	d := record.NewDecoder("link history", b)
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		h.newest = append(h.newest, newestLink{signal: d.Uint(), asks: d.Uint()})
	}
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		h.answers = append(h.answers, linkAnswer{seq: d.Uint(), asks: d.Uint(), person: d.Str(), atMS: d.Int()})
	}
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		h.stale = append(h.stale, StaleAnswer{Signal: d.Str(), Person: d.Str(), AnsweredMS: d.Int(), TakenMS: d.Int()})
	}
	h.omitted = d.Uint()
	d.End()
	return h
}

func loadLinkHistory(t *txn.Tx, j *job.Job) *linkHistory {
	b := t.Get(keyLinkHistory(j.ID))
	t.Spend(txn.KeyCost + len(b)/txn.ReadBytesPerCost)
	return decodeLinkHistory(b)
}

// saveLinkHistory stores a history. The caller saves the inbox.
func saveLinkHistory(t *txn.Tx, j *job.Job, in *inbox, h *linkHistory) {
	b := h.encode()
	t.Spend(txn.KeyCost + len(b)/txn.WriteBytesPerCost)
	t.Set(keyLinkHistory(j.ID), b)
	in.hasLinkHistory = true
}

// noteLink remembers the question of a new link that sends a signal.
func noteLink(t *txn.Tx, j *job.Job, l *Link) {
	if l.question != nil || !t.Since(meta.VersionQuestions) {
		return
	}
	h := loadLinkHistory(t, j)
	link := newestLink{signal: hashText(l.Signal), asks: l.hashQuestion()}
	h.newest = slices.DeleteFunc(h.newest, func(older newestLink) bool { return older.signal == link.signal })
	h.newest = appendLimited(h.newest, link, linksMax)
	in := loadInbox(t, j)
	saveLinkHistory(t, j, in, h)
	saveInbox(t, j, in)
}

// noteAnswer remembers that the signal with the arrival number seq has come through l, unless that is
// nil. The caller saves the inbox.
func noteAnswer(t *txn.Tx, j *job.Job, in *inbox, seq uint64, l *Link) {
	if l == nil || !t.Since(meta.VersionQuestions) {
		return
	}
	h := loadLinkHistory(t, j)
	answer := linkAnswer{seq: seq, asks: l.hashQuestion(), person: l.Person, atMS: t.Wall}
	h.answers = appendLimited(h.answers, answer, linksMax)
	saveLinkHistory(t, j, in, h)
}

// noteIfStale is called when a wait takes the signal with the arrival number seq.
func noteIfStale(t *txn.Tx, j *job.Job, in *inbox, name string, seq uint64) {
	if !in.hasLinkHistory {
		return
	}
	h := loadLinkHistory(t, j)
	i := slices.IndexFunc(h.answers, func(a linkAnswer) bool { return a.seq == seq })
	if i < 0 {
		return
	}
	answer := h.answers[i]
	signal := hashText(name)
	asksOther := func(l newestLink) bool { return l.signal == signal && l.asks != answer.asks }
	if !slices.ContainsFunc(h.newest, asksOther) {
		return
	}
	if len(h.stale) == staleAnswersMax {
		h.omitted++
	}
	stale := StaleAnswer{Signal: name, Person: answer.person, AnsweredMS: answer.atMS, TakenMS: t.Wall}
	h.stale = appendLimited(h.stale, stale, staleAnswersMax)
	saveLinkHistory(t, j, in, h)
}

// StaleAnswers returns the latest stale answers that a job has taken, and the number of earlier ones.
func (v View) StaleAnswers(id record.JobID) (latest []StaleAnswer, earlier uint64) {
	h := decodeLinkHistory(v.Disk.Get(keyLinkHistory(id)))
	return h.stale, h.omitted
}
