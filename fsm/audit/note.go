package audit

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/kernel"
	"github.com/fanfold/fanfold/fsm/record"
)

const (
	// deedsMax bounds the list: beyond it the oldest gives way.
	deedsMax = 100_000
	// keepMS is how long a deed stays at most: a year, and a month to look at it.
	keepMS = 400 * 24 * 3600 * 1000
	// nameMax and whatMax bound its texts; they are cut.
	nameMax = 255
	whatMax = 1024
)

var most = deedsMax // a variable for tests

// Note adds a deed to the list, in the entry of the change that it is about. It is called for each command that says by whom it is and was
// not refused.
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

// FireDeed forgets a deed.
func (t Tx) FireDeed(ref record.TaskRef) {
	t.Del(append(record.NewKey(record.TagDeed), ref.Job[:12]...))
	of(t.M).deeds--
}
