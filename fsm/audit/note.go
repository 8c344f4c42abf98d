package audit

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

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
func (t Tx) Note(by *fsmpb.Deed) {
	if !t.Since(kernel.VersionAudit) {
		return
	}
	l := memoryOf(t.M)
	if l.index != t.Index {
		l.index, l.inEntry = t.Index, 0
	}
	d := &Deed{
		Place: Place{t.Index, l.inEntry}, AtMS: t.Wall, dueMS: t.Now + retentionMS,
		Who: kernel.Truncate(by.Who, nameMax), Certificate: kernel.Truncate(by.Certificate, nameMax), From: kernel.Truncate(by.From, nameMax),
		Call: kernel.Truncate(by.Call, nameMax), Namespace: kernel.Truncate(by.Namespace, nameMax), What: kernel.Truncate(by.What, whatMax),
	}
	l.inEntry++
	l.events++
	t.Set(keyEvent(d.Place), d.encode())
	t.SetTimer(d.dueMS, record.DutyDeed, d.Place.ref())
	if l.events > eventLimit {
		t.dropOldest()
	}
}

func (t Tx) dropOldest() {
	var oldest *Deed
	t.Head([]byte{record.TagDeed}, 1, func(k, b []byte) { oldest = decodeEvent(parseEventKey(k), b) })
	t.ClearTimer(oldest.dueMS, record.DutyDeed, oldest.Place.ref())
	t.FireDeed(oldest.Place.ref())
}

// FireDeed deletes an expired event.
func (t Tx) FireDeed(ref record.TaskRef) {
	t.Del(append(record.NewKey(record.TagDeed), ref.Job[:12]...))
	memoryOf(t.M).events--
}
