package checker

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/ledger"
)

// expiries checks, by the leader's clock, that no session expires early. A new leader has not seen
// earlier heartbeats, so the TTL counts from the later of the session's start and the term's start.
// The time of Raft's first entry stands for the latter, because it precedes all that the leader
// does.
//
// A session that disconnected from the current leader gets only a short grace period, which the
// tests of sdk/sdktest check.
func expiries(entries []ledger.Entry) evidence.Verdict {
	v := evidence.Verdict{ID: "A5", Rule: "no session is closed as lost before its time to live is over, counted from its begin and from that of the leader's term"}
	type session struct {
		opened time.Time
		ttl    time.Duration
		away   uint64 // term in which it disconnected; 0 if connected
	}
	sessions := map[uint64]session{}
	var term uint64
	var began time.Time
	for _, entry := range entries {
		if entry.Term != term {
			term, began = entry.Term, entry.AppendedAt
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
					if s.away = term; k.SetConnected.Connected {
						s.away = 0
					}
					sessions[k.SetConnected.Session] = s
				}
			case *fsmpb.Command_CloseSession:
				s, ok := sessions[k.CloseSession.Session]
				if !ok || !k.CloseSession.Lost || s.away == term {
					continue
				}
				v.Count++
				since := began
				if s.opened.After(since) {
					since = s.opened
				}
				if had := entry.AppendedAt.Sub(since); had < s.ttl {
					v.Violate(fmt.Sprintf("index %d: session %d is closed as lost after %v of term %d; its time to live is %v", entry.Index, k.CloseSession.Session, had.Round(time.Millisecond), term, s.ttl))
				}
			}
		}
	}
	return v
}
