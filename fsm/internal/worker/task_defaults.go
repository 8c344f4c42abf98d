package worker

import (
	"bytes"
	"cmp"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/dispatch"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Announce stores a worker's task defaults, and whether it supports crash isolation. It is for
// sessions that were opened below VersionAnnounce; later ones send their announcement in
// OpenSession.
//
// Refusals: NOT_FOUND (the session has ended), INVALID.
//
// If repeated: nothing changes, because only a session's first announcement counts.
func Announce(t *txn.Tx, c *fsmpb.Announce) txn.Answer {
	if r := txn.RequireVersion(t, meta.VersionAnnounce, "announcing task defaults needs"); r != nil {
		return txn.Answer{Refusal: r}
	}
	s := t.M.Session(c.Session)
	switch {
	case s == nil:
		return unknownSession(c.Session)
	case s.Announced:
		return txn.Answer{Session: s.ID}
	}
	defaults, r := parseDefaults(c)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	announce(t, s, c, defaults)
	t.M.SaveSession(s)
	return txn.Answer{Session: s.ID}
}

func parseDefaults(c *fsmpb.Announce) (all []dag.Options, r *refusal.Refusal) {
	if len(c.GetDefaults()) > maxKinds {
		return nil, refusal.New(refusal.CodeInvalid, "a worker can announce the defaults of at most %d tasks", maxKinds)
	}
	for _, d := range c.GetDefaults() {
		var o dag.Options
		if string(d.Options) != "{}" {
			var err error
			if o, err = dag.ParseDefaults(d.Options); err != nil {
				return nil, refusal.New(refusal.CodeInvalid, "the defaults of task %.255q are invalid: %v", d.Task, err)
			}
		}
		all = append(all, o)
	}
	return all, nil
}

// announce marks a session as announced, and stores the defaults of the tasks that it offers.
// defaults[i] is the parsed form of c.Defaults[i]. A new default queue is ignored unless the
// session serves it.
func announce(t *txn.Tx, s *dispatch.Session, c *fsmpb.Announce, defaults []dag.Options) {
	s.SetAnnounced(c.Isolate)
	m := t.M
	current := m.Declarations()
	var changed []*dispatch.Kind
	for i, d := range c.Defaults {
		id := m.Names.KindIDs[[2]string{s.Namespace, d.Task}]
		if !s.OffersKind(id) {
			continue
		}
		k, o := m.Names.Kinds[id], defaults[i]
		old := current.Options[[2]string{s.Namespace, d.Task}]
		home := cmp.Or(old.Queue, dag.DefaultQueue)
		// A worker whose token is scoped to some queues must not change the defaults of a task that
		// runs in another queue.
		if c.Scoped && !m.Serves(s, home) && m.Offered(k, home) {
			continue
		}
		if o.Queue != "" && o.Queue != old.Queue && !m.Serves(s, o.Queue) {
			o.Queue = ""
			if old.Queue != "" && m.Offered(k, old.Queue) {
				o.Queue = old.Queue
			}
		}
		if !t.Since(meta.VersionTypedValues) {
			o.PartitionAs = nil
		}
		encoded := dag.EncodeDefaults(o)
		if string(encoded) == "{}" {
			encoded = nil
		}
		if !bytes.Equal(encoded, k.Defaults) {
			k.Defaults = encoded
			changed = append(changed, k)
		}
	}
	m.DefaultsChanged(changed)
}

// ForgetDefaults deletes the defaults of a namespace's tasks, except for tasks that a session still
// offers.
func ForgetDefaults(t *txn.Tx, namespace string) {
	var changed []*dispatch.Kind
	for _, k := range t.M.Names.Kinds[1:] {
		if k.Defaults != nil && k.Namespace == namespace && k.SessionCount() == 0 {
			k.Defaults = nil
			changed = append(changed, k)
		}
	}
	t.M.DefaultsChanged(changed)
}
