package dispatch

import (
	"maps"
	"slices"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/isolation"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

func (s *Session) Encode() []byte {
	e := record.NewEncoder(128)
	e.Str(s.Namespace)
	e.Str(s.Worker)
	e.Int(s.OpenedMS)
	e.Int(s.TtlMS)
	e.Bool(s.Draining)
	e.Bytes(s.Nonce)
	e.Uint(uint64(len(s.Slots)))
	for _, g := range s.Slots {
		e.Uint(uint64(g.Queue))
		e.Uint(uint64(g.Slots))
		e.Uint(g.Pass)
	}
	e.Uint(uint64(s.Shared))
	e.Bool(s.Strict)
	e.Uint(s.Pass)
	e.Uint(uint64(len(s.Kinds)))
	for _, k := range s.Kinds {
		e.Str(k.Name)
		e.Str(k.Types)
	}
	e.Uint(uint64(len(s.Labels)))
	for _, k := range slices.Sorted(maps.Keys(s.Labels)) {
		e.Str(k)
		e.Str(s.Labels[k])
	}
	version7 := s.DrainedMS != 0 || s.host.Admits || len(s.Failures) > 0 || s.Stopped
	grouped := s.host.HasGroup() || version7
	silent := s.SilentSinceMS != 0 || grouped
	extended := s.Announced || s.host.Reserved || s.Key != 0 || silent
	// Optional fields follow in the order of their introduction. Each is written only if it or a
	// later one is set.
	if extended || s.Away || s.Version != "" || slices.ContainsFunc(s.Slots, func(g *SlotGroup) bool { return g.Prefetch > 0 }) {
		for _, g := range s.Slots {
			e.Uint(uint64(g.Prefetch))
		}
	}
	if extended || s.Away || s.Version != "" {
		e.Bool(s.Away)
	}
	if extended || s.Version != "" {
		e.Str(s.Version)
	}
	if extended {
		e.Bool(s.Announced)
		e.Bool(s.isolate)
		e.Int(s.disconnectedMS)
		e.Bool(s.host.Reserved)
		e.Int(s.host.SinceMS)
		e.Fence(s.host.First)
		e.Int(s.host.UntilMS)
	}
	if s.Key != 0 || silent {
		e.Uint(s.Key)
	}
	if silent {
		e.Int(s.SilentSinceMS)
	}
	if grouped {
		s.host.EncodeGroup(&e)
	}
	if version7 {
		e.Int(s.DrainedMS)
		e.Bool(s.host.Admits)
		e.Uint(uint64(len(s.Failures)))
		for _, f := range s.Failures {
			e.Uint(uint64(f.Kind))
			e.Uint(f.Count)
			e.Int(f.FirstMS)
			e.Int(f.LastMS)
		}
	}
	if s.Stopped {
		e.Bool(true)
	}
	return e
}

func DecodeSession(id uint64, b []byte) *Session {
	d := record.NewDecoder("session", b)
	s := &Session{ID: id, Namespace: d.Str(), Worker: d.Str(), OpenedMS: d.Int(), TtlMS: d.Int(), Draining: d.Bool(), Nonce: d.Bytes()}
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		s.Slots = append(s.Slots, &SlotGroup{Session: s, Queue: d.U32(), Slots: d.U32(), Pass: d.Uint()})
	}
	s.Shared, s.Strict, s.Pass = d.U32(), d.Bool(), d.Uint()
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		s.Kinds = append(s.Kinds, &fsmpb.TaskKind{Name: d.Str(), Types: d.Str()})
	}
	for n := d.Uint(); n > 0 && !d.Bad; n-- {
		if s.Labels == nil {
			s.Labels = make(map[string]string)
		}
		k := d.Str()
		s.Labels[k] = d.Str()
	}
	for i := 0; len(d.Rest) > 0 && !d.Bad && i < len(s.Slots); i++ {
		s.Slots[i].Prefetch = d.U32()
	}
	if len(d.Rest) > 0 && !d.Bad {
		s.Away = d.Bool()
	}
	if len(d.Rest) > 0 && !d.Bad {
		s.Version = d.Str()
	}
	if len(d.Rest) > 0 && !d.Bad {
		s.Announced, s.isolate, s.disconnectedMS = d.Bool(), d.Bool(), d.Int()
		s.host = isolation.Host{Reserved: d.Bool(), SinceMS: d.Int(), First: d.Fence(), UntilMS: d.Int()}
	}
	if len(d.Rest) > 0 && !d.Bad {
		s.Key = d.Uint()
	}
	if len(d.Rest) > 0 && !d.Bad {
		s.SilentSinceMS = d.Int()
	}
	if len(d.Rest) > 0 && !d.Bad {
		s.host.DecodeGroup(d)
	}
	if len(d.Rest) > 0 && !d.Bad {
		s.DrainedMS, s.host.Admits = d.Int(), d.Bool()
		for n := d.Uint(); n > 0 && !d.Bad; n-- {
			s.Failures = append(s.Failures, Failures{Kind: d.U32(), Count: d.Uint(), FirstMS: d.Int(), LastMS: d.Int()})
		}
	}
	s.Stopped = len(d.Rest) > 0 && d.Bool()
	d.End()
	return s
}
