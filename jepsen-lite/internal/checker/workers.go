package checker

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// The other checkers accept whatever the log says about a worker. These compare the log with what
// happened to the workers' processes, and with what their handlers did.

// Start is one start of the handler of a job with a single task, as its worker has recorded it.
type Start struct {
	Job string
	PID int
	At  time.Time
}

const (
	// recoveryTime is how long after a fault's healing, beyond a lease, a worker may still lose its
	// session to it.
	recoveryTime = 10 * time.Second
	// expirySlack is the time to notice an expired session and to commit its end.
	expirySlack = 2 * time.Second
)

// Workers checks that only the faults of a run cost workers their tasks.
func Workers(e *evidence.Evidence, starts []Start) []evidence.Verdict {
	charged := evidence.Verdict{ID: "W1", Rule: "a live, reachable worker is never declared lost"}
	ghosts := evidence.Verdict{ID: "W3", Rule: "a leader dispatches no task to a worker that exited before its term"}
	moved := evidence.Verdict{ID: "W4", Rule: "a dead worker's session expires within 1.5 leases, not counting time without a leader"}
	w := readWorkerLog(e)
	for _, g := range w.grants {
		ghosts.Count++
		if life := g.session.life; !life.Ended.IsZero() && life.Ended.Before(g.term.first) {
			ghosts.Violate(fmt.Sprintf("index %d: task %s is dispatched to session %d of %s, whose process had exited %v before the term began",
				g.index, g.task, g.session.id, life.Worker, g.term.first.Sub(life.Ended).Round(time.Millisecond)))
		}
	}
	for _, id := range slices.Sorted(maps.Keys(w.sessions)) {
		s := w.sessions[id]
		charged.Count++
		if s.lost && !s.life.EndedBy(s.closed) && !cutOff(e, s.closed, s.closed, s.ttl) {
			charged.Violate(fmt.Sprintf("index %d: session %d of %s is declared lost, which counts a crash for its %d tasks, but process %d was alive",
				s.closedIndex, id, s.life.Worker, s.held, s.life.PID))
		}
		until := cmp.Or(s.closed, w.end)
		if !s.life.EndedBy(until) || cutOff(e, s.life.Ended, until, 0) {
			continue
		}
		moved.Count++
		if served := w.served(s.life.Ended, until); served > s.ttl*3/2+expirySlack {
			moved.Violate(fmt.Sprintf("session %d of %s was still open after %v under a leader since its process exited; its lease is %v",
				id, s.life.Worker, served.Round(time.Millisecond), s.ttl))
		}
	}
	return []evidence.Verdict{charged, repeatedStarts(e, starts, w.longestTTL), ghosts, moved}
}

// repeatedStarts checks that every start of a handler but the last was interrupted by a fault.
func repeatedStarts(e *evidence.Evidence, starts []Start, ttl time.Duration) evidence.Verdict {
	v := evidence.Verdict{ID: "W2", Rule: "a task is restarted only if its worker exited or was unreachable"}
	previous := map[string]Start{}
	for _, s := range slices.SortedStableFunc(slices.Values(starts), func(x, y Start) int { return x.At.Compare(y.At) }) {
		v.Count++
		before, again := previous[s.Job]
		previous[s.Job] = s
		if !again {
			continue
		}
		life := lifeAt(e.Lives, before.At, func(l evidence.Life) bool { return l.PID == before.PID })
		if !life.EndedBy(s.At) && !life.StoppedBy(s.At) && !cutOff(e, before.At, s.At, ttl) {
			v.Violate(fmt.Sprintf("the task of job %s started again %v after it had started in process %d of %s, which was alive",
				s.Job, s.At.Sub(before.At).Round(time.Millisecond), before.PID, life.Worker))
		}
	}
	return v
}

// cutOff reports whether a fault may have kept a live worker with the given lease from the cluster
// between two times.
func cutOff(e *evidence.Evidence, from, to time.Time, ttl time.Duration) bool {
	return slices.ContainsFunc(e.Faults, func(f evidence.Fault) bool {
		return !f.Reachable && !e.Start.Add(f.Begin).After(to) && !e.Start.Add(f.End+ttl+recoveryTime).Before(from)
	})
}

// lifeAt returns the last matching process that was started by a time.
func lifeAt(lives []evidence.Life, at time.Time, match func(evidence.Life) bool) (last evidence.Life) {
	for _, l := range lives {
		if match(l) && !l.Began.After(at) && l.Began.After(last.Began) {
			last = l
		}
	}
	return last
}

// workerLog is what the log says about sessions, with the leaders' real times.
type workerLog struct {
	sessions   map[uint64]*workerSession
	grants     []workerGrant
	terms      []*servingTerm
	end        time.Time
	longestTTL time.Duration
}

type workerSession struct {
	id          uint64
	life        evidence.Life
	ttl         time.Duration
	held        int       // its leases
	closed      time.Time // zero if it is open at the end
	closedIndex uint64
	lost        bool
}

type workerGrant struct {
	index   uint64
	task    fsm.TaskRef
	session *workerSession
	term    *servingTerm
}

// servingTerm is the span of a term's entries, without those of Raft itself. Its leader has served
// for at least that long.
type servingTerm struct {
	number      uint64
	first, last time.Time
}

func readWorkerLog(e *evidence.Evidence) *workerLog {
	w := &workerLog{sessions: map[uint64]*workerSession{}}
	for i, entry := range e.Ledger.Entries {
		if entry.Result == nil || entry.AppendedAt.IsZero() {
			continue
		}
		if len(w.terms) == 0 || w.terms[len(w.terms)-1].number != entry.Term {
			w.terms = append(w.terms, &servingTerm{number: entry.Term, first: entry.AppendedAt})
		}
		term := w.terms[len(w.terms)-1]
		term.last, w.end = entry.AppendedAt, entry.AppendedAt
		for _, x := range events([]committedlog.Entry{e.Ledger.Entries[i]}) {
			s := w.sessions[x.session]
			switch {
			case x.kind == opened && s == nil:
				life := lifeAt(e.Lives, entry.AppendedAt, func(l evidence.Life) bool { return l.Worker == x.open.GetWorker() })
				ttl := time.Duration(x.open.GetTtlMs()) * time.Millisecond
				w.sessions[x.session], w.longestTTL = &workerSession{id: x.session, life: life, ttl: ttl}, max(w.longestTTL, ttl)
			case s == nil || !s.closed.IsZero():
			case x.kind == closed:
				s.closed, s.closedIndex, s.lost = entry.AppendedAt, entry.Index, x.lost
			case x.kind == granted:
				s.held++
				w.grants = append(w.grants, workerGrant{entry.Index, x.ref, s, term})
			case x.kind == completed, x.kind == failed, x.kind == released:
				s.held--
			}
		}
	}
	return w
}

// served returns for how long leaders have served between two times.
func (w *workerLog) served(from, to time.Time) (total time.Duration) {
	for _, t := range w.terms {
		total += max(0, min(t.last.Sub(from), to.Sub(from))-max(t.first.Sub(from), 0))
	}
	return total
}
