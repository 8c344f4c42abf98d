package checker

import (
	"bytes"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// leases checks that leases are exclusive, and that only the holder's reports are accepted.
func leases(all []event) []evidence.Verdict {
	one := evidence.Verdict{ID: "A1", Rule: "a task has at most one lease at a time, and its fencing tokens increase"}
	stale := evidence.Verdict{ID: "A2", Rule: "results, failures, checkpoints and releases are accepted only under the current lease"}
	same := evidence.Verdict{ID: "A9", Rule: "a repeated result is acknowledged only if its fencing token and content match the accepted one"}
	only := evidence.Verdict{ID: "A10", Rule: "a task has at most one accepted result"}
	final := evidence.Verdict{ID: "A4", Rule: "a task is not dispatched again after its result was accepted"}
	graph := graphs(all)
	held := map[fsm.TaskRef]event{}
	last := map[fsm.TaskRef]fsm.Fence{}
	done := map[fsm.TaskRef]event{}
	under := func(e event, verb string) {
		stale.Count++
		if g, ok := held[e.ref]; !ok || g.fence != e.fence || g.session != e.session {
			stale.Violate(fmt.Sprintf("index %d: %s task %s from session %d was accepted with fencing token %s; the current lease is %s of session %d",
				e.index, verb, e.ref, e.session, e.fence, g.fence, g.session))
		}
	}
	for _, e := range all {
		switch e.kind {
		case continued:
			forEachTaskStep(graph[e.job], e.job, func(ref fsm.TaskRef) { delete(done, ref) })
		case renewed:
			forgetStep(done, e.ref)
		case completed:
			under(e, "CompleteTask for")
			only.Count++
			if first, ok := done[e.ref]; ok {
				only.Violate(fmt.Sprintf("index %d: task %s has a second result; the first is at index %d", e.index, e.ref, first.index))
			} else {
				done[e.ref] = e
			}
			delete(held, e.ref)
		case repeated:
			same.Count++
			first, ok := done[e.ref]
			if !ok || first.fence != e.fence || !bytes.Equal(first.result.GetInline(), e.result.GetInline()) {
				same.Violate(fmt.Sprintf("index %d: task %s with fencing token %s was acknowledged as a duplicate; "+
					"the result accepted at index %d has token %s",
					e.index, e.ref, e.fence, first.index, first.fence))
			}
		case failed:
			under(e, "FailTask for")
			delete(held, e.ref)
		case released:
			under(e, "ReleaseTask for")
			delete(held, e.ref)
		case saved:
			under(e, "SaveTask for")
		case revoked:
			if held[e.ref].fence == e.fence {
				delete(held, e.ref)
			}
		case closed:
			for ref, g := range held {
				if g.session == e.session {
					delete(held, ref)
				}
			}
		case granted:
			one.Count++
			final.Count++
			if first, ok := done[e.ref]; ok {
				final.Violate(fmt.Sprintf("index %d: task %s was leased to session %d; its result was accepted at index %d",
					e.index, e.ref, e.session, first.index))
			}
			if was, ok := held[e.ref]; ok {
				one.Violate(fmt.Sprintf("index %d: task %s was leased to session %d while session %d holds it with fencing token %s",
					e.index, e.ref, e.session, was.session, was.fence))
			}
			if e.fence.Compare(last[e.ref]) <= 0 {
				one.Violate(fmt.Sprintf("index %d: task %s got fencing token %s after %s", e.index, e.ref, e.fence, last[e.ref]))
			}
			held[e.ref], last[e.ref] = e, e.fence
		}
	}
	return []evidence.Verdict{one, stale, final, same, only}
}

// expiries checks, by the leader's clock, that no session expires early. A new leader has not seen
// earlier heartbeats, so the TTL counts from the later of the session's start and the term's start.
// The time of Raft's first entry stands for the latter, because it precedes all that the leader
// does. Earlier terms count too, up to their last entry, if the session ended each of them
// detached.
//
// A session that disconnected from the current leader gets only a short grace period, which the
// tests of sdk/sdktest check.
func expiries(entries []committedlog.Entry) evidence.Verdict {
	v := evidence.Verdict{
		ID:   "A5",
		Rule: "no worker session expires before its lease does; time without a leader does not count",
	}
	type session struct {
		opened time.Time
		ttl    time.Duration
		away   uint64 // term in which it disconnected; 0 if connected

		detached bool
		earlier  time.Duration // the most silence that earlier terms can have seen
	}
	sessions := map[uint64]session{}
	var term uint64
	var began, last time.Time
	inTerm := func(s session, now time.Time) time.Duration { return min(now.Sub(began), now.Sub(s.opened)) }
	for _, entry := range entries {
		if entry.Term != term {
			for id, s := range sessions {
				if s.detached {
					s.earlier += max(0, inTerm(s, last))
					sessions[id] = s
				}
			}
			term, began = entry.Term, entry.AppendedAt
		}
		if !entry.AppendedAt.IsZero() {
			last = entry.AppendedAt
		}
		if entry.Result == nil || entry.AppendedAt.IsZero() || began.IsZero() {
			continue
		}
		for i, c := range entry.Commands {
			a := entry.Result.Answers[i]
			switch k := c.Kind.(type) {
			case *fsmpb.Command_OpenSession:
				if _, known := sessions[a.Session]; a.Refusal == nil && !known {
					sessions[a.Session] = session{opened: entry.AppendedAt, ttl: time.Duration(k.OpenSession.TtlMs) * time.Millisecond}
				}
			case *fsmpb.Command_SetConnected:
				if s, ok := sessions[k.SetConnected.Session]; ok {
					s.detached = !k.SetConnected.Connected
					if k.SetConnected.Connected {
						s.away, s.earlier = 0, 0
					} else if k.SetConnected.SilentMs == 0 { // otherwise it has only missed a heartbeat
						s.away = term
					}
					sessions[k.SetConnected.Session] = s
				}
			case *fsmpb.Command_DetachSessions:
				for id, s := range sessions {
					s.detached = true
					sessions[id] = s
				}
			case *fsmpb.Command_CloseSession:
				s, ok := sessions[k.CloseSession.Session]
				if !ok || !k.CloseSession.Lost || s.away == term {
					continue
				}
				v.Count++
				if had := inTerm(s, entry.AppendedAt); s.earlier+had < s.ttl {
					v.Violate(fmt.Sprintf("index %d: session %d expired after %v in term %d and %v in earlier terms; its lease is %v",
						entry.Index, k.CloseSession.Session, had.Round(time.Millisecond), term, s.earlier.Round(time.Millisecond), s.ttl))
				}
			}
		}
	}
	return v
}
