package view

import (
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// countAhead counts the tasks of a lane that are served before the one at the given position.
func (v View) countAhead(w *WhyNot, q *dispatch.Queue, at dispatch.LanePosition, ref record.TaskRef) {
	count := func(low, high []byte, counts func(value []byte) bool) {
		read := 0
		v.Disk.Scan(low, high, func(_, value []byte) bool {
			if read == aheadMax || w.Ahead == aheadMax {
				w.AheadMore = true
				return false
			}
			read++
			if counts(value) {
				w.Ahead++
			}
			return true
		})
	}
	all := func([]byte) bool { return true }
	lane := record.KeyLane(at.Queue, at.Kind, at.Part, at.Priority)
	if !q.StartedFirst {
		count(lane, at.Key(ref.Shard), all)
		return
	}
	at.Kept = dispatch.KeptPlaceIn(v.Disk.Get(at.Key(ref.Shard)))
	if !at.IsKept() {
		at.Kept.Seq = at.Seq
	}
	count(at.KeptPrefix(), at.KeptKey(ref), all)
	at.Seq = at.Kept.Seq
	count(lane, at.Key(ref.Shard), func(value []byte) bool { return dispatch.KeptPlaceIn(value).Seq == 0 })
}
