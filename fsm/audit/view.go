package audit

import (
	"strings"

	"github.com/fanfold/fanfold/fsm/record"
)

// Filter selects audit events. An empty field matches every event.
type Filter struct {
	Namespace string
	Who       string // name of the token, certificate or user
	Call      string // name of the API call, such as PauseQueue
	Text      string // substring of Deed.What or Deed.From
	SinceMS   int64  // wall time, as is UntilMS
	UntilMS   int64
}

func (f *Filter) matches(d *Deed) bool {
	return (f.Namespace == "" || f.Namespace == d.Namespace) && (f.Who == "" || f.Who == d.Who || f.Who == d.Certificate) &&
		(f.Call == "" || strings.EqualFold(f.Call, d.Call)) && (f.Text == "" || strings.Contains(d.What, f.Text) || strings.Contains(d.From, f.Text)) &&
		d.AtMS >= f.SinceMS && (f.UntilMS == 0 || d.AtMS < f.UntilMS)
}

// Deeds returns up to limit events that match f, newest first, starting after the given position
// (zero for the first page). The position next starts the following page, and is zero on the last
// one.
func (v View) Deeds(f Filter, after Place, limit int) (all []*Deed, next Place, err error) {
	defer record.Catch(&err)
	high := []byte{record.TagDeed + 1}
	if after != (Place{}) {
		high = keyEvent(after)
	}
	it := v.Disk.Iter([]byte{record.TagDeed}, high)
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
