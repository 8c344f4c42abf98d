package audit

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

const (
	// eventsMax limits the number of events. Beyond it, the oldest is deleted.
	deedsMax = 100_000
	// retentionMS is how long an event is kept: a year, plus a month in which to review it.
	keepMS = 400 * 24 * 3600 * 1000
	// nameMax and whatMax are the lengths, in bytes, to which an event's fields are truncated.
	nameMax = 255
	whatMax = 1024
)

var most = deedsMax // a variable so that tests can lower it

// Note adds an event to the audit log. It is called for every command that identifies its caller
// and was not rejected, in the same entry as that command.
func (t Tx) Note(by *fsmpb.Deed) {
	if !t.Since(kernel.VersionAudit) {
		return
	}
	l := of(t.M)
	if l.index != t.Index {
		l.index, l.in = t.Index, 0
	}
	d := &Deed{
		Place: Place{t.Index, l.in}, AtMS: t.Wall, dueMS: t.Now + keepMS,
		Who: kernel.Truncate(by.Who, nameMax), Certificate: kernel.Truncate(by.Certificate, nameMax), From: kernel.Truncate(by.From, nameMax),
		Call: kernel.Truncate(by.Call, nameMax), Namespace: kernel.Truncate(by.Namespace, nameMax), What: kernel.Truncate(by.What, whatMax),
	}
	l.in++
	l.deeds++
	t.Set(keyDeed(d.Place), d.encode())
	t.SetTimer(d.dueMS, record.DutyDeed, d.Place.ref())
	if l.deeds > most {
		t.dropOldest()
	}
}

func (t Tx) dropOldest() {
	var oldest *Deed
	t.Head([]byte{record.TagDeed}, 1, func(k, b []byte) { oldest = decodeDeed(parseDeed(k), b) })
	t.ClearTimer(oldest.dueMS, record.DutyDeed, oldest.Place.ref())
	t.FireDeed(oldest.Place.ref())
}

// FireDeed deletes an expired event.
func (t Tx) FireDeed(ref record.TaskRef) {
	t.Del(append(record.NewKey(record.TagDeed), ref.Job[:12]...))
	of(t.M).deeds--
}
