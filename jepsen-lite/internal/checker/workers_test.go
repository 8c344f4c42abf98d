//go:build full

package checker

import (
	"slices"
	"testing"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// workerHistory forges a run in which process 1 of worker w1 has a lease of 10 s and runs a task.
// Times are in seconds.
type workerHistory struct {
	forged
	evidence evidence.Evidence
	starts   []Start
}

func (h *workerHistory) time(s int) time.Time {
	return h.evidence.Start.Add(time.Duration(s) * time.Second)
}

// at dates the entry that add appends.
func (h *workerHistory) at(s int, term uint64, add func()) {
	add()
	e := &h.entries[len(h.entries)-1]
	e.AppendedAt, e.Term = h.time(s), term
}

func (h *workerHistory) tick(s int, term uint64) {
	h.at(s, term, func() { h.entry(nil, fsm.Answer{}, fsm.Result{}) })
}

// open starts a process of w1, whose session has the number of the process.
func (h *workerHistory) open(s int, term uint64, pid int) {
	h.evidence.Lives = append(h.evidence.Lives, evidence.Life{Worker: "w1", PID: pid, Began: h.time(s)})
	c := &fsmpb.Command{Kind: &fsmpb.Command_OpenSession{OpenSession: &fsmpb.OpenSession{Worker: "w1", TtlMs: 10_000}}}
	h.at(s, term, func() { h.entry(c, fsm.Answer{Session: uint64(pid)}, fsm.Result{}) })
}

func (h *workerHistory) kill(s, pid int)          { h.evidence.Lives[pid-1].Ended = h.time(s) }
func (h *workerHistory) start(s, pid int)         { h.starts = append(h.starts, Start{"job", pid, h.time(s)}) }
func (h *workerHistory) lose(s int, term uint64)  { h.at(s, term, func() { h.closeSession(1, true) }) }
func (h *workerHistory) lease(s int, term uint64) { h.at(s, term, func() { h.grant(second, 1, 1, 0) }) }

func (h *workerHistory) fault(from, to time.Duration, reachable bool) {
	h.evidence.Faults = append(h.evidence.Faults, evidence.Fault{Begin: from * time.Second, End: to * time.Second, Reachable: reachable})
}

func TestWorkers_OnlyFaultsExplainLosses(t *testing.T) {
	for _, c := range []struct {
		name     string
		violated []string
		run      func(h *workerHistory)
	}{
		{"nothing happens", nil, func(h *workerHistory) { h.tick(100, 1) }},
		{"a worker is killed", nil, func(h *workerHistory) { h.kill(5, 1); h.lease(5, 1); h.lose(6, 1); h.open(7, 1, 2); h.start(8, 2) }},
		{"a worker shuts down slowly", nil, func(h *workerHistory) {
			h.evidence.Lives[0].Stopped = h.time(5)
			h.open(6, 2, 2)
			h.lease(7, 2)
			h.start(8, 2)
			h.at(30, 2, func() { h.closeSession(1, false) })
			h.kill(31, 1)
		}},
		{"a worker is cut off", nil, func(h *workerHistory) { h.fault(3, 20, false); h.lose(14, 1); h.start(21, 1) }},
		{"a busy worker is lost", []string{"W1", "W2"}, func(h *workerHistory) { h.fault(3, 20, true); h.lose(7, 1); h.start(8, 1) }},
		{"a worker is lost before it is killed", []string{"W1"}, func(h *workerHistory) { h.lose(4, 1); h.kill(5, 1) }},
		{"a worker is lost long after a partition", []string{"W1"}, func(h *workerHistory) { h.fault(3, 5, false); h.lose(60, 1) }},
		{"a worker is lost before a partition", []string{"W1"}, func(h *workerHistory) { h.lose(4, 1); h.fault(5, 9, false) }},
		{"the successor of a killed process is lost", []string{"W1"}, func(h *workerHistory) {
			h.kill(5, 1)
			h.lose(6, 1)
			h.open(7, 1, 2)
			h.at(9, 1, func() { h.closeSession(2, true) })
		}},
		{"an outage repeats a task", []string{"W2"}, func(h *workerHistory) { h.fault(3, 20, true); h.start(21, 1) }},
		{"one kill explains one repetition only", []string{"W2"}, func(h *workerHistory) {
			h.kill(5, 1)
			h.lose(6, 1)
			h.open(7, 1, 2)
			h.start(8, 2)
			h.start(9, 2)
		}},
		{"a new leader grants to a dead worker", []string{"W3"}, func(h *workerHistory) { h.kill(5, 1); h.tick(7, 2); h.lease(8, 2); h.lose(17, 2) }},
		{"an outage delays the end of a session", nil, func(h *workerHistory) { h.kill(5, 1); h.tick(6, 1); h.tick(100, 2); h.lose(110, 2) }},
		{"leader changes keep a dead session open", []string{"W4"}, func(h *workerHistory) {
			h.kill(5, 1)
			for term := range 5 {
				h.tick(5+5*term, uint64(2+term))
				h.tick(9+5*term, uint64(2+term))
			}
		}},
	} {
		h := &workerHistory{evidence: evidence.Evidence{Start: time.Unix(1_000, 0)}}
		h.open(0, 1, 1)
		h.at(1, 1, func() { h.grant(first, 1, 1, 0) })
		h.start(1, 1)
		c.run(h)
		h.evidence.Ledger = &committedlog.Ledger{Entries: h.entries}
		var violated []string
		for _, v := range Workers(&h.evidence, h.starts) {
			if !v.Held() {
				violated = append(violated, v.ID)
			}
		}
		if !slices.Equal(violated, c.violated) {
			t.Errorf("%s: violates %v, want %v", c.name, violated, c.violated)
		}
	}
}
