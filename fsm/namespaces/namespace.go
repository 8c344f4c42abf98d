package namespaces

import "github.com/fanfold/fanfold/fsm/record"

// Quota limits a namespace's share of the cluster. A zero field means no limit.
type Quota struct {
	Jobs     uint64 // unfinished jobs
	Bytes    uint64 // total size of the inputs and results of all its jobs
	Rate     uint64 // submissions per period; all of them may arrive in one burst
	PeriodMS int64  // the period of Rate
	Slots    uint64 // tasks that run at a time, enforced by a concurrency limit
}

// namespace is the record of a namespace that has a quota or is being deleted.
type namespace struct {
	name string
	Quota
	id       uint64 // identifies its timer; before version 5, shared by those that one entry created
	arrival  uint64 // theoretical arrival time of the rate limiter (GCRA), in units of 1/Rate ms
	deletion        // zero unless the namespace is being deleted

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
