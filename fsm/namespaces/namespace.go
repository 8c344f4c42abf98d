package namespaces

import "github.com/fanfold/fanfold/fsm/record"

// Quota bounds what a namespace takes of the cluster. 0 is no bound.
type Quota struct {
	Jobs     uint64 // unfinished
	Bytes    uint64 // of the inputs and results of all its jobs
	Rate     uint64 // submissions ...
	PeriodMS int64  // ... in so long, all of them at once if need be
	Slots    uint64 // tasks that run at a time; a limit holds it
}

// namespace is one for which something is set.
type namespace struct {
	name string
	Quota
	id      uint64 // names its timer; those created by one entry before version 5 share it
	arrival uint64 // the theoretical time of the next submission (GCRA), in units of 1/Rate ms
	removal        // under way, or none

	dirty bool
}

func (n *namespace) encode() []byte {
	e := record.NewEncoder(64)
	e.Uint(n.id)
	e.Uint(n.Jobs)
	e.Uint(n.Bytes)
	e.Uint(n.Rate)
	e.Int(n.PeriodMS)
	e.Uint(n.Slots)
	e.Uint(n.arrival)
	e.Byte(byte(n.stage))
	e.Int(n.dueMS)
	e.Raw(n.cursor[:])
	e.Uint(n.removed)
	e.Bool(n.found)
	return e
}

func decodeNamespace(name string, b []byte) *namespace {
	d := record.NewDecoder("namespace", b)
	n := &namespace{name: name, id: d.Uint(), Quota: Quota{Jobs: d.Uint(), Bytes: d.Uint(), Rate: d.Uint(), PeriodMS: d.Int(), Slots: d.Uint()}, arrival: d.Uint()}
	n.stage, n.dueMS = stage(d.Byte()), d.Int()
	copy(n.cursor[:], d.Raw(len(n.cursor)))
	n.removed, n.found = d.Uint(), d.Bool()
	d.End()
	return n
}
