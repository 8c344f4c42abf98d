package audit

import (
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Event is a change that a caller made, with who made it and from where.
type Event struct {
	Place       Place
	AtMS        int64 // wall time
	Who         string
	Certificate string
	From        string
	Call        string
	Namespace   string
	What        string

	dueMS int64 // elapsed time at which the event expires
}

func (d *Event) encode() []byte {
	e := record.NewEncoder(64 + len(d.What))
	e.Int(d.AtMS)
	e.Int(d.dueMS)
	e.Str(d.Who)
	e.Str(d.Certificate)
	e.Str(d.From)
	e.Str(d.Call)
	e.Str(d.Namespace)
	e.Str(d.What)
	return e
}

func decodeEvent(p Place, b []byte) *Event {
	r := record.NewDecoder("deed", b)
	d := &Event{Place: p, AtMS: r.Int(), dueMS: r.Int()}
	d.Who = r.Str()
	d.Certificate = r.Str()
	d.From = r.Str()
	d.Call = r.Str()
	d.Namespace = r.Str()
	d.What = r.Str()
	r.End()
	return d
}

// Place is the position of an event in the audit log: the index of the Raft log entry that added
// it, and its number among the events of that entry. It is unrelated to a job's place in a queue.
type Place struct {
	Index uint64
	Pos   uint32
}

func keyEvent(p Place) []byte {
	return record.BigEndian.AppendUint32(record.BigEndian.AppendUint64(record.NewKey(record.TagAuditEvent), p.Index), p.Pos)
}

func parseEventKey(k []byte) Place {
	return Place{record.BigEndian.Uint64(k[1:]), record.BigEndian.Uint32(k[9:])}
}

// ref encodes the position as the reference of the event's expiry timer.
func (p Place) ref() (ref record.TaskRef) {
	copy(ref.Job[:], keyEvent(p)[1:])
	return ref
}

const (
	// eventsMax limits the number of events. Beyond it, the oldest is deleted.
	eventsMax = 100_000
	// retentionMS is how long an event is kept: a year, plus a month in which to review it.
	retentionMS = 400 * 24 * 3600 * 1000
	// nameMax and whatMax are the lengths, in bytes, to which an event's fields are truncated.
	nameMax = 255
	whatMax = 1024
)

var eventLimit = eventsMax // a variable so that tests can lower it

// Note adds an event to the audit log. It is called for every command that identifies its caller
// and was not rejected, in the same entry as that command.
func Note(t *txn.Tx, by *fsmpb.Deed) {
	if !t.Since(meta.VersionAudit) {
		return
	}
	l := memoryOf(t.Env)
	if l.index != t.Index {
		l.index, l.inEntry = t.Index, 0
	}
	d := &Event{
		Place: Place{t.Index, l.inEntry}, AtMS: t.Wall, dueMS: t.Now + retentionMS,
		Who: refusal.Truncate(by.Who, nameMax), Certificate: refusal.Truncate(by.Certificate, nameMax),
		From: refusal.Truncate(by.From, nameMax),
		Call: refusal.Truncate(by.Call, nameMax), Namespace: refusal.Truncate(by.Namespace, nameMax), What: refusal.Truncate(by.What, whatMax),
	}
	l.inEntry++
	l.events++
	t.Set(keyEvent(d.Place), d.encode())
	t.SetTimer(d.dueMS, record.TimerAuditEvent, d.Place.ref())
	if l.events > eventLimit {
		dropOldest(t)
	}
}

func dropOldest(t *txn.Tx) {
	var oldest *Event
	t.Head([]byte{record.TagAuditEvent}, 1, func(k, b []byte) { oldest = decodeEvent(parseEventKey(k), b) })
	t.ClearTimer(oldest.dueMS, record.TimerAuditEvent, oldest.Place.ref())
	ExpireEvent(t, oldest.Place.ref())
}

// ExpireEvent deletes an expired event.
func ExpireEvent(t *txn.Tx, ref record.TaskRef) {
	t.Del(append(record.NewKey(record.TagAuditEvent), ref.Job[:12]...))
	memoryOf(t.Env).events--
}

// Filter selects audit events. An empty field matches every event.
type Filter struct {
	Namespace string
	Who       string // name of the token, certificate or user
	Call      string // name of the API call, such as PauseQueue
	Text      string // substring of Event.What or Event.From, in any case
	SinceMS   int64  // wall time, as is UntilMS
	UntilMS   int64
}

func (f *Filter) matches(d *Event) bool {
	return (f.Namespace == "" || f.Namespace == d.Namespace) && (f.Who == "" || f.Who == d.Who || f.Who == d.Certificate) &&
		(f.Call == "" || portable.EqualFold(f.Call, d.Call)) &&
		(f.Text == "" || containsFold(d.What, f.Text) || containsFold(d.From, f.Text)) &&
		d.AtMS >= f.SinceMS && (f.UntilMS == 0 || d.AtMS < f.UntilMS)
}

func containsFold(text, part string) bool {
	for i := range len(text) - len(part) + 1 {
		if portable.EqualFold(text[i:i+len(part)], part) {
			return true
		}
	}
	return false
}

// AuditEvents returns up to limit events that match f, newest first, starting after the given
// position (zero for the first page). Pass the returned position to get the following page; it is
// zero on the last one.
func (v View) AuditEvents(f Filter, after Place, limit int) (all []*Event, next Place, err error) {
	defer record.Catch(&err)
	high := []byte{record.TagAuditEvent + 1}
	if after != (Place{}) {
		high = keyEvent(after)
	}
	it := v.Disk.Iter([]byte{record.TagAuditEvent}, high)
	defer func() { record.Must(it.Close()) }()
	for ok := it.Last(); ok; ok = it.Prev() {
		b, err := it.ValueAndErr()
		record.Must(err)
		d := decodeEvent(parseEventKey(it.Key()), b)
		if !f.matches(d) {
			continue
		}
		if len(all) == limit {
			return all, all[limit-1].Place, nil
		}
		all = append(all, d)
	}
	return all, Place{}, nil
}
