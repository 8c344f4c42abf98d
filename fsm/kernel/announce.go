package kernel

import (
	"bytes"
	"cmp"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

// Announce applies the announcement of a worker whose session was opened before VersionAnnounce.
// Later sessions bring it in OpenSession.
//
// Refusals: NOT_FOUND (the session has ended), INVALID.
// Again: a session announces once; nothing changes.
func Announce(t *Tx, c *fsmpb.Announce) Answer {
	s := t.M.sessions[c.Session]
	switch {
	case !t.Since(VersionAnnounce):
		return No(CodeInvalid, "announcing task defaults needs cluster version %d: run `fanfold cluster upgrade finish`", VersionAnnounce)
	case s == nil:
		return No(CodeNotFound, "session %d has ended: open a new one", c.Session)
	case s.Announced:
		return Answer{Session: s.ID}
	}
	defaults, r := parseDefaults(c)
	if r != nil {
		return Answer{Refusal: r}
	}
	t.announce(s, c, defaults)
	t.Set(record.KeySession(s.ID), s.encode())
	return Answer{Session: s.ID}
}

func parseDefaults(c *fsmpb.Announce) (all []dag.Options, r *Refusal) {
	if len(c.GetDefaults()) > kindsMax {
		return nil, Refuse(CodeInvalid, "a worker can announce the defaults of at most %d tasks", kindsMax)
	}
	for _, d := range c.GetDefaults() {
		var o dag.Options
		if string(d.Options) != "{}" {
			var err error
			if o, err = dag.ParseDefaults(d.Options); err != nil {
				return nil, Refuse(CodeInvalid, "the defaults of task %.255q are invalid: %v", d.Task, err)
			}
		}
		all = append(all, o)
	}
	return all, nil
}

// announce remembers the defaults of the tasks that the session offers.
func (t *Tx) announce(s *Session, c *fsmpb.Announce, defaults []dag.Options) {
	s.Announced, s.isolate = true, c.Isolate
	m := t.M
	current := m.Declarations()
	var changed []*Kind
	for i, d := range c.Defaults {
		id := m.Names.kindIDs[[2]string{s.Namespace, d.Task}]
		if !s.kindID[id] {
			continue
		}
		k, o := m.Names.Kinds[id], defaults[i]
		old := current.options[[2]string{s.Namespace, d.Task}]
		home := cmp.Or(old.Queue, dag.DefaultQueue)
		// A token that is limited to some queues must not divert a task that runs in another one.
		if c.Scoped && !m.serves(s, home) && m.offered(k, home) {
			continue
		}
		if o.Queue != "" && o.Queue != old.Queue && !m.serves(s, o.Queue) {
			if o.Queue = ""; old.Queue != "" && m.offered(k, old.Queue) {
				o.Queue = old.Queue
			}
		}
		encoded := dag.EncodeDefaults(o)
		if string(encoded) == "{}" {
			encoded = nil
		}
		if !bytes.Equal(encoded, k.defaults) {
			k.defaults = encoded
			changed = append(changed, k)
		}
	}
	m.defaultsChanged(changed)
}

// ForgetDefaults drops the defaults of a namespace's tasks, except those of connected workers.
func (t *Tx) ForgetDefaults(namespace string) {
	var changed []*Kind
	for _, k := range t.M.Names.Kinds[1:] {
		if k.defaults != nil && k.Namespace == namespace && k.sessions == 0 {
			k.defaults = nil
			changed = append(changed, k)
		}
	}
	t.M.defaultsChanged(changed)
}

func (m *Machine) serves(s *Session, queue string) bool {
	id, ok := m.Names.QueueIDs[[2]string{s.Namespace, queue}]
	return ok && s.Group(id) != nil
}

// offered reports whether a live session takes a kind of task from a queue.
func (m *Machine) offered(k *Kind, queue string) bool {
	id, ok := m.Names.QueueIDs[[2]string{k.Namespace, queue}]
	return ok && slices.ContainsFunc(m.Names.Queues[id].slots, func(g *slotGroup) bool { return g.s.kindID[k.ID] })
}

// Declarations are the remembered defaults of all tasks. A value is immutable, so its address
// identifies its content, and caches can be keyed by it.
type Declarations struct {
	options map[[2]string]dag.Options // by namespace and task
}

// Any reports whether any task has defaults.
func (d *Declarations) Any() bool { return len(d.options) > 0 }

// In returns the look-up for the tasks of one namespace.
func (d *Declarations) In(namespace string) func(task string) (dag.Options, bool) {
	return func(task string) (dag.Options, bool) {
		o, ok := d.options[[2]string{namespace, task}]
		return o, ok
	}
}

// Declarations returns the defaults as last applied. It is safe for concurrent use.
func (m *Machine) Declarations() *Declarations { return m.declarations.Load() }

func (m *Machine) defaultsChanged(kinds []*Kind) {
	if len(kinds) == 0 {
		return
	}
	for _, k := range kinds {
		m.Names.touchKind(k)
	}
	m.publishDefaults(m.Declarations().options, kinds)
}

// publishDefaults publishes base, updated with the defaults of kinds.
func (m *Machine) publishDefaults(base map[[2]string]dag.Options, kinds []*Kind) {
	next := make(map[[2]string]dag.Options, len(base))
	maps.Copy(next, base)
	for _, k := range kinds {
		if name := [2]string{k.Namespace, k.Name}; k.defaults == nil {
			delete(next, name)
		} else {
			o, err := dag.ParseDefaults(k.defaults)
			record.Must(err)
			next[name] = o
		}
	}
	m.declarations.Store(&Declarations{next})
}
