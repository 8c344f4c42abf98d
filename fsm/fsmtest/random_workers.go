package fsmtest

import (
	"fmt"
	"slices"
	"strings"

	"pgregory.net/rapid"

	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

// Save stores a checkpoint. Sometimes it uses a lease that has ended, and checks that nothing is
// stored.
func (s *Script) Save(t *rapid.T) {
	g, live, ok := s.anyLease(t)
	if !ok {
		t.Skip()
	}
	slot := uint32(rapid.IntRange(0, 4).Draw(t, "slot"))
	name := ""
	if slot > 0 {
		name = fmt.Sprint("step", slot)
	}
	doc := `"` + strings.Repeat("x", rapid.IntRange(0, 300).Draw(t, "size")) + `"`
	before := s.H.M.State.Saves
	r := s.Apply(Save(g, slot, name, uint64(rapid.IntRange(0, 3).Draw(t, "seq")), doc))
	if !live && s.H.M.State.Saves != before {
		t.Fatal("a checkpoint was accepted under a lease that is over")
	}
	if no := r.Answers[0].Refusal; live && no != nil && no.Code != refusal.CodeConflict && no.Code != revokedCode(r, g) {
		t.Fatal(no)
	}
}

// revokedCode returns the only refusal that r may give for a lease that was held before the entry.
// An entry fires the timers that earlier ones deferred, so the lease may time out in r itself.
func revokedCode(r *txn.Result, g txn.Grant) refusal.Code {
	for _, v := range r.Revokes {
		if v.Fence == g.Fence && v.Cause == job.CauseTimeout {
			return refusal.CodeStale
		}
	}
	return refusal.CodeCanceled
}

// Log appends log lines. Sometimes it uses a lease that has ended, and checks that nothing is
// stored.
func (s *Script) Log(t *rapid.T) {
	g, live, ok := s.anyLease(t)
	if !ok {
		t.Skip()
	}
	var lines []string
	for range rapid.IntRange(0, 12).Draw(t, "lines") {
		lines = append(lines, strings.Repeat("x", rapid.SampledFrom([]int{0, 10, 4000, 5000}).Draw(t, "size")))
	}
	before := s.H.M.State.LogLines
	s.Apply(LogLines(g, lines...))
	if !live && s.H.M.State.LogLines != before {
		t.Fatal("lines were kept under a lease that is over")
	}
}

// anyLease draws a live or an ended lease. ok is false if there is none of the drawn kind.
func (s *Script) anyLease(t *rapid.T) (g txn.Grant, live, ok bool) {
	live = len(s.endedLeases) == 0 || rapid.IntRange(0, 4).Draw(t, "over") > 0
	from := s.Held
	if !live {
		from = s.endedLeases
	}
	if len(from) == 0 {
		return g, live, false
	}
	return rapid.SampledFrom(from).Draw(t, "lease"), live, true
}

// Open opens a session, unless four are open.
func (s *Script) Open(t *rapid.T) {
	if len(s.sessions) > 3 {
		t.Skip()
	}
	s.N++
	kinds := rapid.SampledFrom([][]string{{"t", "u", "sum"}, {"t"}, {"u", "sum"}}).Draw(t, "kinds")
	c := OpenWorker(fmt.Sprint("w", s.N), uint32(rapid.IntRange(1, 5).Draw(t, "slots")), kinds...)
	if rapid.IntRange(0, 3).Draw(t, "shared") == 0 {
		c.GetOpenSession().Slots, c.GetOpenSession().Strict = 2, rapid.Bool().Draw(t, "strict")
	}
	if s.H.M.Version() >= meta.Version3 {
		c.GetOpenSession().Version = rapid.SampledFrom([]string{"", "v1", "v2"}).Draw(t, "version")
	}
	r := s.Apply(c)
	s.sessions = append(s.sessions, r.Answers[0].Session)
}

// Close closes a session, either gracefully or as lost.
func (s *Script) Close(t *rapid.T) {
	if len(s.sessions) == 0 {
		t.Skip()
	}
	s.Apply(CloseWorker(rapid.SampledFrom(s.sessions).Draw(t, "session"), rapid.Bool().Draw(t, "lost")))
}

// Drain drains a session.
func (s *Script) Drain(t *rapid.T) {
	if len(s.sessions) == 0 {
		t.Skip()
	}
	id := rapid.SampledFrom(s.sessions).Draw(t, "session")
	s.Apply(&fsmpb.Command{Kind: &fsmpb.Command_DrainSession{DrainSession: &fsmpb.DrainSession{Session: id, Stopped: id%2 == 0}}})
}

// Away marks a session as connected or disconnected.
func (s *Script) Away(t *rapid.T) {
	if len(s.sessions) == 0 || s.H.M.Version() < meta.Version2 {
		t.Skip()
	}
	s.Apply(Connected(rapid.SampledFrom(s.sessions).Draw(t, "session"), rapid.Bool().Draw(t, "connected")))
}

// Prefetch changes how many tasks a session may prefetch.
func (s *Script) Prefetch(t *rapid.T) {
	if len(s.sessions) == 0 {
		t.Skip()
	}
	s.Apply(Prefetch(rapid.SampledFrom(s.sessions).Draw(t, "session"),
		rapid.SampledFrom([]string{"default", "q", "slow"}).Draw(t, "queue"), rapid.IntRange(0, 4).Draw(t, "tasks")))
}

// Report completes, fails or releases up to six leases in one entry.
func (s *Script) Report(t *rapid.T) {
	if len(s.Held) == 0 {
		t.Skip()
	}
	n := rapid.IntRange(1, min(6, len(s.Held))).Draw(t, "n")
	var cmds []*fsmpb.Command
	var reported []txn.Grant
	for range n {
		i := rapid.IntRange(0, len(s.Held)-1).Draw(t, "lease")
		g := s.Held[i]
		s.Held = slices.Delete(s.Held, i, i+1)
		reported = append(reported, g)
		switch rapid.IntRange(0, 11).Draw(t, "how") {
		case 10:
			cmds = append(cmds, failureOf(g, "Unwanted"))
		case 11:
			cmds = append(cmds, failureOf(g, "Hopeless"))
		case 0:
			cmds = append(cmds, Failure(g, "err", false))
		case 1:
			cmds = append(cmds, Failure(g, "err", rapid.Bool().Draw(t, "permanent")))
		case 2:
			cmds = append(cmds, Release(g))
		case 3:
			cmds = append(cmds, RateLimited(g, 100))
		default:
			cmds = append(cmds, Complete(g, `[1,2]`))
		}
	}
	s.endedLeases = append(s.endedLeases, reported...)
	r := s.Apply(cmds...)
	for i, a := range r.Answers {
		if a.Refusal != nil && a.Refusal.Code != revokedCode(r, reported[i]) {
			t.Fatalf("%v: %v", cmds[i], a.Refusal)
		}
	}
}

// Together completes consecutive items of a map in one command: a whole lease range, or any run of
// consecutive leases.
func (s *Script) Together(t *rapid.T) {
	if len(s.Held) == 0 || s.H.M.Version() < meta.VersionItems {
		t.Skip()
	}
	from := s.Held
	if rapid.Bool().Draw(t, "whole") {
		from = slices.DeleteFunc(slices.Clone(from), func(g txn.Grant) bool { return s.H.Stretches[g.Fence] == 0 })
	}
	if len(from) == 0 {
		t.Skip()
	}
	first := rapid.SampledFrom(from).Draw(t, "lease")
	all := []txn.Grant{first}
	for next := first; ; {
		next.Fence.Pos++
		next.Task.Shard++
		i := slices.IndexFunc(s.Held, func(g txn.Grant) bool {
			return g.Session == next.Session && g.Fence == next.Fence && g.Task == next.Task
		})
		if i < 0 {
			break
		}
		all = append(all, s.Held[i])
	}
	if n := s.H.Stretches[first.Fence]; n > 0 && n <= len(all) && rapid.IntRange(0, 3).Draw(t, "part") > 0 {
		all = all[:n]
	} else {
		all = all[:rapid.IntRange(1, len(all)).Draw(t, "items")]
	}
	before := s.H.M.State.Completions
	r := s.Apply(Together(first, slices.Repeat([]string{`[1,2]`}, len(all))...))
	done := s.H.M.State.Completions - before
	if no := r.Answers[0].Refusal; no != nil {
		if no.Code != refusal.CodeConflict || done > 0 {
			t.Fatalf("%d items were done: %v", done, no)
		}
		return // one of the leases was revoked and only occupies its slot
	}
	if done != uint64(len(all)) {
		t.Fatalf("%d of %d items were done", done, len(all))
	}
	s.Joined += len(all) - 1
	s.Held = slices.DeleteFunc(s.Held, func(g txn.Grant) bool {
		return slices.ContainsFunc(all, func(x txn.Grant) bool { return x.Fence == g.Fence })
	})
	s.endedLeases = append(s.endedLeases, all...)
}

// Zombie reports a result under a lease that has ended, and checks that it is not accepted.
func (s *Script) Zombie(t *rapid.T) {
	if len(s.endedLeases) == 0 {
		t.Skip()
	}
	before := s.H.M.State.Completions
	s.Apply(Complete(rapid.SampledFrom(s.endedLeases).Draw(t, "lease"), `"zombie"`))
	if s.H.M.State.Completions != before {
		t.Fatal("a result was accepted under a lease that is over")
	}
}

// Silent reports a missed heartbeat for a lease. Before that it returns a result under a lease that
// has already timed out, if there is one, and checks that it is rejected as stale.
func (s *Script) Silent(t *rapid.T) {
	if len(s.timedOut) > 0 {
		g := s.timedOut[0]
		s.timedOut = s.timedOut[1:]
		if r := s.Apply(Complete(g, `"late"`)); r.Answers[0].Refusal == nil || r.Answers[0].Refusal.Code != refusal.CodeStale {
			t.Fatalf("a result under a withdrawn lease: %+v", r.Answers[0])
		}
	}
	if len(s.Held) == 0 {
		t.Skip()
	}
	g := rapid.SampledFrom(s.Held).Draw(t, "lease")
	c := &fsmpb.TimeOutTask{Session: g.Session, Fence: g.Fence.Proto(), Task: g.Task.Proto()}
	if s.H.M.Version() >= meta.VersionFinished && rapid.Bool().Draw(t, "uploads") {
		s.Apply(Finished(g, 0))
		c.StalledMs = rapid.Int64Range(0, 1).Draw(t, "stalled")
	}
	r := s.Apply(&fsmpb.Command{Kind: &fsmpb.Command_TimeOutTask{TimeOutTask: c}})
	if a := r.Answers[0]; a.Refusal != nil && a.Refusal.Code != refusal.CodeInvalid && a.Refusal.Code != refusal.CodeStale {
		t.Fatal(a.Refusal)
	}
}

// Tell sets an attribute and publishes a value, under a lease that may have ended.
func (s *Script) Tell(t *rapid.T) {
	held := append(slices.Clone(s.Held), s.endedLeases...)
	if len(held) == 0 || s.H.M.Version() < meta.Version3 {
		t.Skip()
	}
	g := rapid.SampledFrom(held).Draw(t, "lease")
	value := rapid.SampledFrom([]string{"", "1", "2"}).Draw(t, "value")
	s.Apply(Tell(g, map[string]string{"a": value}, rapid.SampledFrom([]string{"", "x", "y"}).Draw(t, "view"), "[1]"))
}
