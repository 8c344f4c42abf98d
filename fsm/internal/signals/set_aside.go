package signals

import (
	"bytes"
	"encoding/hex"
	"encoding/json"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Only a worker can tell whether a signal decodes, and by then a wait has taken it. So the worker
// hands it back, and the wait goes on. The job keeps the signal outside its inbox, because the type
// may be right for code that is being deployed. It returns to its buffer when a worker starts or
// stops: the last old worker may refuse it after all new ones have started.

const (
	// A job drops its oldest signals that were set aside when they exceed one of these limits.
	maxSetAside      = 100
	maxSetAsideBytes = 2 << 20

	maxReasonBytes = 400
	// errorBadSignal is the type of the error that rejects a request that does not decode.
	errorBadSignal = "fanfold.BadSignal"
)

// Undecoded is a signal that a worker could not decode.
type Undecoded struct {
	Name   string
	Reason string // the worker's error
	Seq    uint64 // its arrival number
	Reader uint32 // the step whose worker has refused it
	Direct bool   // see direct.go
	// OutdatedBy is zero while the signal may still be delivered. Otherwise it is the arrival
	// number of a later signal that the job has consumed, or noSignal.
	OutdatedBy uint64

	key      string // the sender's
	subject  record.KeyHash
	size     uint64
	fromLink bool
}

func keySetAside(id record.JobID) []byte { return append(record.KeyData(id, record.PartInbox), 'a') }

func (u *Undecoded) docKey(j *job.Job) []byte { return keyAt(keySetAside(j.ID), u.Seq) }

func (u *Undecoded) offerKey(j *job.Job) []byte {
	return job.KeyOffer(job.OfferSetAside, j.Plan.Steps[u.Reader].Kind, j.Ref(u.Reader))
}

func encodeSetAside(all []Undecoded) []byte {
	e := record.NewEncoder(256)
	for _, u := range all {
		e.Str(u.Name)
		e.Str(u.Reason)
		e.Uint(u.Seq)
		e.Uint(uint64(u.Reader))
		e.Bool(u.Direct)
		e.Uint(u.OutdatedBy)
		e.Str(u.key)
		e.Uint(u.size)
		e.Bool(u.fromLink)
		e.Raw(u.subject[:])
	}
	return e
}

func decodeSetAside(b []byte) (all []Undecoded) {
	if b == nil {
		return nil
	}
	d := record.NewDecoder("signals set aside", b)
	for len(d.Rest) > 0 && !d.Bad {
		u := Undecoded{
			Name: d.Str(), Reason: d.Str(), Seq: d.Uint(), Reader: d.U32(), Direct: d.Bool(), OutdatedBy: d.Uint(),
			key: d.Str(), size: d.Uint(), fromLink: d.Bool(),
		}
		copy(u.subject[:], d.Raw(len(u.subject)))
		all = append(all, u)
	}
	d.End()
	return all
}

func loadSetAside(t *txn.Tx, j *job.Job) []Undecoded {
	if !t.Since(meta.VersionSetAside) {
		return nil
	}
	b := t.Get(keySetAside(j.ID))
	t.Spend(txn.KeyCost + len(b)/txn.ReadBytesPerCost)
	return decodeSetAside(b)
}

func saveSetAside(t *txn.Tx, j *job.Job, all []Undecoded) {
	t.MarkChanged(j)
	b := encodeSetAside(all)
	t.Spend(txn.KeyCost + len(b)/txn.WriteBytesPerCost)
	if len(all) == 0 {
		t.Del(keySetAside(j.ID))
		return
	}
	t.Set(keySetAside(j.ID), b)
}

// SetAside takes back a signal whose wait the caller opens again. doc is the result that the wait
// had. A request is rejected instead, because its caller waits and can send it again.
func SetAside(t *txn.Tx, j *job.Job, u Undecoded, doc []byte) {
	u.Reason = refusal.Truncate(u.Reason, maxReasonBytes)
	reopenLinks(t, j, u.Seq)
	all := loadSetAside(t, j)
	for i := range all {
		if all[i].OutdatedBy == u.Seq {
			all[i].OutdatedBy = 0
		}
	}
	var r received
	record.Must(json.Unmarshal(doc, &r))
	t.Spend(len(doc) / txn.ReadBytesPerCost)
	if id, _ := hex.DecodeString(r.Request); len(id) > 0 {
		Reply(t, j, []*fsmpb.Reply{{Request: id, Rejection: &fsmpb.Error{Type: errorBadSignal, Message: u.Reason}}})
		saveSetAside(t, j, all)
		return
	}
	u.key = r.Key
	u.size = uint64(len(doc))
	u.fromLink = slices.ContainsFunc(loadLinkHistory(t, j).answers, func(a linkAnswer) bool { return a.seq == u.Seq })
	t.Set(u.docKey(j), bytes.Clone(doc))
	t.Set(u.offerKey(j), nil)
	t.Spend(2*txn.KeyCost + len(doc)/txn.WriteBytesPerCost)
	saveSetAside(t, j, dropOldest(t, j, append(all, u)))
}

// dropOldest applies the limits to a job's list.
func dropOldest(t *txn.Tx, j *job.Job, all []Undecoded) []Undecoded {
	var size uint64
	for _, u := range all {
		size += u.size
	}
	for len(all) > maxSetAside || size > maxSetAsideBytes {
		size -= all[0].size
		all = discard(t, j, all, 0)
	}
	return all
}

// discard removes signal i from a job's list, which the caller saves.
func discard(t *txn.Tx, j *job.Job, all []Undecoded, i int) []Undecoded {
	gone := all[i]
	t.Del(gone.docKey(j))
	all = slices.Delete(all, i, i+1)
	if !slices.ContainsFunc(all, func(u Undecoded) bool { return u.Reader == gone.Reader }) {
		t.Del(gone.offerKey(j))
	}
	return all
}

// OfferAgain returns the signals that a job has set aside to their buffers, unless they are
// outdated.
func OfferAgain(t *txn.Tx, j *job.Job) {
	if !j.Plan.Graph.Listens() {
		return
	}
	all := loadSetAside(t, j)
	if len(all) == 0 {
		return
	}
	in := loadInbox(t, j)
	var outdated []Undecoded
	for _, u := range all {
		t.Del(u.offerKey(j))
		if u.OutdatedBy != 0 {
			outdated = append(outdated, u)
			continue
		}
		l := &bufferedSignal{name: u.Name, value: bytes.Clone(t.MustGet(u.docKey(j))), rendered: true, direct: u.Direct}
		t.Del(u.docKey(j))
		if u.subject == (record.KeyHash{}) {
			buffer(t, in, u.Name, u.Seq, l.encode())
			continue
		}
		bufferForSubject(t, j.Namespace, u.subject, u.Seq, l)
		t.SetPromptTimer(record.TimerSubjectSignals, record.TaskRef{Job: record.JobID(u.subject)})
	}
	saveInbox(t, j, in)
	saveSetAside(t, j, outdated)
	t.SetPromptTimer(record.TimerJobSignals, record.TaskRef{Job: j.ID})
}

// outdate keeps signals that were set aside from overtaking what a wait has got: an older plan must
// not replace a newer one, nor may a link's answer go to the next question.
func outdate(t *txn.Tx, j *job.Job, end WaitEnd) {
	all := loadSetAside(t, j)
	changed := false
	for i, u := range all {
		overtaken := u.Name == end.Taken && u.Seq < end.Seq
		lostItsWait := u.fromLink && slices.Contains(end.Names, u.Name)
		if u.OutdatedBy == 0 && (overtaken || lostItsWait) {
			all[i].OutdatedBy = end.cause()
			changed = true
		}
	}
	if changed {
		saveSetAside(t, j, all)
	}
}

// replacesSetAside is called for a repeated key, whose record o has the hash h. If the recipient
// has set the first signal aside, this one may be its correction. It then takes the place of the
// first, so that the job never gets both. recipient may return nil.
func replacesSetAside(t *txn.Tx, c *fsmpb.SendSignal, h record.KeyHash, o dedupRecord, recipient func() *job.Job) bool {
	if !t.Since(meta.VersionSetAside) {
		return false
	}
	j := recipient()
	if j == nil || j.State.Ended() {
		return false
	}
	all := loadSetAside(t, j)
	i := slices.IndexFunc(all, func(u Undecoded) bool { return u.Name == c.Name && u.key == c.Key })
	if i < 0 {
		return false
	}
	saveSetAside(t, j, discard(t, j, all, i))
	t.ClearTimer(o.until, record.TimerSignalKey, record.TaskRef{Job: record.JobID(h)})
	t.Del(keyDedup(h))
	return true
}

// replacesRejected is like replacesSetAside for a repeated request. The caller replaces or deletes
// its record q.
func replacesRejected(t *txn.Tx, id record.KeyHash, q *Request) bool {
	if q.ErrorType != errorBadSignal || !t.Since(meta.VersionSetAside) {
		return false
	}
	uncountReply(t, q)
	t.ClearTimer(q.until, record.TimerRequest, record.TaskRef{Job: record.JobID(id)})
	return true
}

// dropSetAside deletes the signals that a job has set aside.
func dropSetAside(t *txn.Tx, j *job.Job) {
	all := loadSetAside(t, j)
	for _, u := range all {
		t.Del(u.docKey(j))
		t.Del(u.offerKey(j))
	}
	if len(all) > 0 {
		t.Del(keySetAside(j.ID))
	}
}

// SetAside returns the signals that a job has set aside, oldest first.
func (v View) SetAside(id record.JobID) []Undecoded {
	return decodeSetAside(v.Disk.Get(keySetAside(id)))
}
