package worker

import (
	"bytes"
	"cmp"
	"encoding/json"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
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
	s := t.Env.Session(c.Session)
	switch {
	case s == nil:
		return unknownSession(c.Session)
	case s.Announced:
		return txn.Answer{Session: s.ID}
	}
	defaults, r := parseDefaults(t, c)
	if r != nil {
		return txn.Answer{Refusal: r}
	}
	announce(t, s, c, defaults)
	t.Env.SaveSession(s)
	return txn.Answer{Session: s.ID}
}

func parseDefaults(t *txn.Tx, c *fsmpb.Announce) (all []dag.Options, r *refusal.Refusal) {
	if len(c.GetDefaults()) > maxKinds {
		return nil, refusal.New(refusal.CodeInvalid, "a worker can announce the defaults of at most %d tasks", maxKinds)
	}
	for _, d := range c.GetDefaults() {
		var o dag.Options
		if string(d.Options) != "{}" {
			var err error
			if o, err = ParseOptions(t, d.Options); err != nil {
				return nil, refusal.New(refusal.CodeInvalid, "the defaults of task %.255q are invalid: %v", d.Task, err)
			}
		}
		all = append(all, o)
	}
	return all, nil
}

// ParseOptions is dag.ParseDefaults as the release of the cluster's version has it.
func ParseOptions(t *txn.Tx, encoded []byte) (dag.Options, error) {
	if !t.Since(meta.VersionFunctions) {
		encoded = withoutMembers(encoded, "durable", "partition_as", "lock_by", "lock_scope")
	}
	if !t.Since(meta.VersionAtMostOnce) {
		encoded = withoutMembers(encoded, "at_most_once")
	}
	if !t.Since(meta.VersionUnknownOutcomes) {
		encoded = withoutMembers(encoded, "undo_uncertain")
	}
	return dag.ParseDefaults(encoded)
}

// withoutMembers blanks out members of encoded defaults that older releases ignore whatever
// their values are. It returns a document that they reject unchanged.
func withoutMembers(encoded []byte, names ...string) []byte {
	if len(encoded) > dag.MaxDefaults || !json.Valid(encoded) {
		return encoded
	}
	d := json.NewDecoder(bytes.NewReader(encoded))
	if open, _ := d.Token(); open != json.Delim('{') {
		return encoded
	}
	out := bytes.Clone(encoded)
	for start := d.InputOffset(); d.More(); start = d.InputOffset() {
		key, _ := d.Token()
		name, _ := key.(string)
		_ = d.Decode(new(json.RawMessage)) // the document is valid
		if slices.ContainsFunc(names, func(s string) bool { return portable.EqualFold(s, name) }) {
			member := out[start:d.InputOffset()]
			member = member[bytes.IndexByte(member, '"'):]
			copy(member, `"":0`+strings.Repeat(" ", len(member)))
		}
	}
	return out
}

// announce stores the defaults of the tasks that a session offers, and marks it as announced. c is
// nil if the worker has announced nothing. defaults[i] is the parsed form of c.Defaults[i].
func announce(t *txn.Tx, s *dispatch.Session, c *fsmpb.Announce, defaults []dag.Options) {
	if t.Since(meta.VersionScopedDefaults) {
		if c.GetIsolate() || len(defaults) > 0 { // otherwise c only names the caller
			s.SetAnnounced(c.Isolate)
		}
		declare(t, s, c, defaults)
	} else if c != nil {
		s.SetAnnounced(c.Isolate)
		declareV5(t, s, c, defaults)
	}
}

// declareV5 is declare below VersionScopedDefaults.
func declareV5(t *txn.Tx, s *dispatch.Session, c *fsmpb.Announce, defaults []dag.Options) {
	m := t.Env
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
		if c.Scoped && !m.Serves(s, home) && m.Offered(k, home) {
			continue
		}
		o.Queue = servedQueue(m, s, k, old.Queue, o.Queue)
		if !t.Since(meta.VersionTypedValues) {
			o.PartitionAs, o.Durable = nil, false
		}
		if setDefaults(k, o) {
			changed = append(changed, k)
		}
	}
	m.DefaultsChanged(changed)
}

// servedQueue returns a task's default queue after a session has declared one. A new queue is
// ignored unless the session serves it.
func servedQueue(m *txn.Env, s *dispatch.Session, k *dispatch.Kind, old, declared string) string {
	switch {
	case declared == "" || declared == old || m.Serves(s, declared):
		return declared
	case old != "" && m.Offered(k, old):
		return old
	}
	return ""
}

func setDefaults(k *dispatch.Kind, o dag.Options) (changed bool) {
	encoded := dag.EncodeDefaults(o)
	if string(encoded) == "{}" {
		encoded = nil
	}
	changed = !bytes.Equal(encoded, k.Defaults)
	k.Defaults = encoded
	return changed
}

// ForgetDefaults deletes the defaults of a namespace's tasks, except for tasks that a session still
// offers.
func ForgetDefaults(t *txn.Tx, namespace string) {
	var changed []*dispatch.Kind
	for _, k := range t.Env.Names.Kinds[1:] {
		declared := k.Defaults != nil || k.Home != "" || k.Scoped != nil
		if declared && k.Namespace == namespace && k.SessionCount() == 0 {
			k.Defaults, k.Home, k.QueueScoped, k.Scoped = nil, "", false, nil
			changed = append(changed, k)
		}
	}
	t.Env.DefaultsChanged(changed)
}
