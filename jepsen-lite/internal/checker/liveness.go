package checker

import (
	"fmt"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// These are the increases allowed over a run, for idle connections to peers and for Pebble's open
// tables. A run has hundreds of operations, so a leak per operation exceeds them.
const (
	moreGoroutines = 60
	moreSockets    = 40
	moreFiles      = 60
)

// leaks compares each node's resource use after the run with that before the load.
func leaks(e *evidence.Evidence) evidence.Verdict {
	v := evidence.Verdict{ID: "L4", Rule: "nodes leak no goroutines, sockets or files", Count: len(e.Vitals)}
	var base evidence.Vitals // maximum over all nodes
	for _, n := range e.Vitals {
		base.Goroutines = max(base.Goroutines, n.Before.Goroutines)
		base.Sockets = max(base.Sockets, n.Before.Sockets)
		base.Files = max(base.Files, n.Before.Files)
	}
	for _, n := range e.Vitals {
		for _, c := range []struct {
			what              string
			before, now, more int
		}{
			{"goroutines", base.Goroutines, n.After.Goroutines, moreGoroutines},
			{"sockets", base.Sockets, n.After.Sockets, moreSockets},
			{"files", base.Files, n.After.Files, moreFiles},
		} {
			if c.now > c.before+c.more {
				v.Violate(fmt.Sprintf("node %s has %d %s after the run; before it no node had more than %d", n.Node, c.now, c.what, c.before))
			}
		}
	}
	return v
}

// Starved returns a description if there was an election, and the machine was so overloaded that it
// may be the cause. Otherwise it returns "": a leader that outlasts an overload is stable.
func Starved(e *evidence.Evidence) string {
	switch v := elections(e); {
	case v.Held():
	case e.Lag > maxLag:
		return fmt.Sprintf("the machine is overloaded: the test runner stalled for %v", e.Lag)
	case e.Slow > maxLag:
		return fmt.Sprintf("a node took %v to answer a status request", e.Slow)
	}
	return ""
}

// oneLeader checks that the leader does not change in a run without faults. It returns no verdict
// if an election is expected: after a fault, a transfer by the workload, or CPU starvation.
func oneLeader(e *evidence.Evidence) []evidence.Verdict {
	if len(e.Faults) > 0 || e.Moves || (Starved(e) != "" && !e.Strained) || e.Start.IsZero() {
		return nil
	}
	return []evidence.Verdict{elections(e)}
}

// elections has a violation for each term that began during the run.
func elections(e *evidence.Evidence) evidence.Verdict {
	v := evidence.Verdict{ID: "L2", Rule: "the leader does not change without a fault"}
	began := e.Start.UnixMilli()
	var now int64 // log time; Raft's first entry of a term has no timestamp
	term := uint64(0)
	known := map[uint64]bool{}
	for _, entry := range e.Ledger.Entries {
		now = max(now, entry.NowMS)
		if term != 0 && entry.Term > term && now >= began {
			v.Violate(fmt.Sprintf("index %d: term %d started without a fault", entry.Index, entry.Term))
		}
		term = max(term, entry.Term)
		known[entry.Term] = true
		v.Count++
	}
	for _, s := range e.Samples { // finds elections that nobody won
		if s.Term > 0 && !known[s.Term] {
			v.Violate(fmt.Sprintf("at %v node %s is in term %d, which has no leader, although no fault was injected", s.At, s.Node, s.Term))
			known[s.Term] = true
		}
		v.Count++
	}
	return v
}

// maxLag is how long, in ns, a nearly idle process may go unscheduled: half the election timeout.
const maxLag = 250_000_000

// maxStarvationMS is how long, in log time, a job may wait for its first task to be granted.
const maxStarvationMS = 20_000

// fair checks that no runnable job starved. It skips parked jobs and jobs with a start time.
func fair(all []event) evidence.Verdict {
	v := evidence.Verdict{ID: "L6", Rule: "no runnable job is starved"}
	waiting := map[string]event{}
	of := graphs(all)
	var end int64
	paused := false
	for _, e := range all {
		end = max(end, e.nowMS)
		switch e.kind {
		case submitted:
			v.Count++
			parked := of[e.job] != nil && of[e.job].Name == evidence.Parked
			if e.submit.NotBeforeMs == 0 && !parked {
				waiting[e.job.String()] = e
			}
		case granted, ended:
			delete(waiting, e.job.String())
		case redriven:
			paused = true
		}
	}
	for id, e := range waiting {
		if end-e.nowMS > maxStarvationMS && !paused {
			v.Violate(fmt.Sprintf("index %d: job %s had no task dispatched, although it was submitted %d s before the end", e.index, id, (end-e.nowMS)/1000))
		}
	}
	return v
}

// noAlarms checks that no process logged a panic, a data race or a fatal error.
func noAlarms(e *evidence.Evidence) evidence.Verdict {
	v := evidence.Verdict{ID: "L5", Rule: "no process reports a panic, a data race or a fatal error", Count: e.Output.Lines}
	for _, a := range e.Output.Alarms {
		v.Violate(a)
	}
	return v
}

func exits(e *evidence.Evidence) evidence.Verdict {
	v := evidence.Verdict{ID: "L5", Rule: "no process exits unexpectedly", Count: 1}
	for _, x := range e.Exits {
		v.Violate(x)
	}
	return v
}
