package dispatch

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/revision"
)

// Revision returns the digest of what SetQueue sets. Control must be loaded if the queue has one.
func (q *Queue) Revision() string {
	var control QueueSettings
	if q.Control != nil {
		control = *q.Control
	}
	var e record.Encoder
	e.Int(q.Ageing())
	e.Bool(q.StartedFirst)
	e.Int(control.LatencyTargetMS)
	e.Uints([]uint64{control.Budget.Jobs, control.Budget.Bytes})
	for _, keep := range control.Keep {
		e.Uints([]uint64{uint64(keep.AgeMS), keep.Count, keep.Bytes})
	}
	for _, partition := range slices.Sorted(maps.Keys(q.Weights)) {
		e.Str(partition)
		e.Uint(uint64(q.Weights[partition]))
	}
	return revision.Of(e)
}

// Revision returns the digest of what SetLimit changes in an existing limit.
func (l *Limit) Revision() string {
	var e record.Encoder
	e.Uints([]uint64{l.N, uint64(l.Period), l.Burst})
	return revision.Of(e)
}
