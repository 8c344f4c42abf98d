package kernel

import (
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/record"
)

const (
	slotsMax      = 10_000 // of a session, in all its queues
	queuesMax     = 1_000  // of a session
	kindsMax      = 10_000 // of a session
	labelsMax     = 64
	sessionMinTTL = 1_000     // ms
	sessionMaxTTL = 3_600_000 // ms
)

// OpenSession registers a worker and leases waiting tasks to it in the same entry. Proposed when a
// worker connects.
//
// Refusals: INVALID, TOO_LARGE (too many names), TYPE_MISMATCH (a task of that name is in use with other types).
// Again: the same nonce answers the living session.
func OpenSession(t *Tx, c *fsmpb.OpenSession) Answer {
	if r := t.checkSession(c); r != nil {
		return Answer{Refusal: r}
	}
	if id, ok := t.M.nonces[string(c.Nonce)]; ok {
		return Answer{Session: id}
	}
	var queues, kinds []string
	for _, q := range c.Queues {
		queues = append(queues, q.Queue)
	}
	for _, k := range c.Kinds {
		kinds = append(kinds, k.Name)
	}
	if r := t.M.CheckNames(c.Namespace, queues, kinds); r != nil {
		return Answer{Refusal: r}
	}
	announces := c.Announce != nil && t.Since(VersionAnnounce)
	defaults, r := parseDefaults(c.Announce)
	if r != nil && announces {
		return Answer{Refusal: r}
	}
	t.M.State.nextSession++
	s := &Session{
		ID: t.M.State.nextSession, Namespace: c.Namespace, Worker: c.Worker, Kinds: c.Kinds, Labels: c.Labels,
		OpenedMS: t.Now, TtlMS: c.TtlMs, nonce: c.Nonce, Shared: c.Slots, Strict: c.Strict && c.Slots > 0,
		Version: c.Version,
	}
	for _, q := range c.Queues {
		s.Slots = append(s.Slots, &slotGroup{s: s, Queue: t.M.Names.Queue(c.Namespace, q.Queue).ID, Slots: q.Slots})
	}
	t.M.attach(s)
	for _, k := range c.Kinds {
		t.M.useTypes(t.M.Names.kind(c.Namespace, k.Name), k.Types)
	}
	if announces {
		t.announce(s, c.Announce, defaults)
	}
	t.Set(record.KeySession(s.ID), s.encode())
	t.M.State.SessionsOpened++
	return Answer{Session: s.ID}
}

func (t *Tx) checkSession(c *fsmpb.OpenSession) *Refusal {
	switch {
	case !ValidName(c.Namespace):
		return Refuse(CodeInvalid, "the namespace is 1 to 255 bytes without control characters")
	case len(c.Worker) > 255:
		return Refuse(CodeInvalid, "a worker name must be at most 255 bytes")
	case c.Version != "" && !ValidName(c.Version):
		return Refuse(CodeInvalid, "a worker version must be at most 255 bytes, without control characters")
	case len(c.Nonce) != 16:
		return Refuse(CodeInvalid, "a session's nonce has 16 bytes")
	case len(c.Queues) == 0 || len(c.Queues) > queuesMax:
		return Refuse(CodeInvalid, "a worker must serve 1 to %d queues", queuesMax)
	case len(c.Kinds) == 0 || len(c.Kinds) > kindsMax:
		return Refuse(CodeInvalid, "a worker must offer 1 to %d tasks: register them before Run", kindsMax)
	case len(c.Labels) > labelsMax:
		return Refuse(CodeInvalid, "a worker can have at most %d labels", labelsMax)
	case c.TtlMs < sessionMinTTL || c.TtlMs > sessionMaxTTL:
		return Refuse(CodeInvalid, "the lease TTL must be from %d to %d ms", sessionMinTTL, sessionMaxTTL)
	}
	var slots uint64
	seen := make(map[string]bool)
	for _, q := range c.Queues {
		if !ValidName(q.Queue) || q.Slots == 0 || seen["q"+q.Queue] {
			return Refuse(CodeInvalid, "queue %q must be listed once, with at least one slot", q.Queue)
		}
		if c.Slots > 0 && q.Slots > WeightMax {
			return Refuse(CodeInvalid, "queue %q: with shared slots, each queue needs a weight from 1 to %d", q.Queue, WeightMax)
		}
		seen["q"+q.Queue] = true
		slots += uint64(q.Slots)
	}
	if c.Slots > 0 {
		slots = uint64(c.Slots)
	}
	if slots > slotsMax {
		return Refuse(CodeInvalid, "a worker can have at most %d slots: start more workers", slotsMax)
	}
	for _, k := range c.Kinds {
		if !ValidName(k.Name) || seen["k"+k.Name] {
			return Refuse(CodeInvalid, "task %q must be registered once, with a name of 1 to 255 bytes", k.Name)
		}
		seen["k"+k.Name] = true
		if r := t.M.checkTypes(c.Namespace, k.Name, k.Types); r != nil {
			return r
		}
	}
	return nil
}
