package checker

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/evidence"
)

// sameHashes compares each node's state with the replay's.
func sameHashes(e *evidence.Evidence) evidence.Verdict {
	v := evidence.Verdict{ID: "X1", Rule: "each node's state has the hash that a replay from nothing has", Count: len(e.Final)}
	if e.Ledger.Bug != "" {
		v.Violate("the replay ends in a panic, at " + e.Ledger.Bug)
		return v
	}
	want := e.Ledger.Hashes[e.FinalIndex]
	for id, hash := range e.Final {
		if hash != want {
			v.Violate(fmt.Sprintf("at index %d node %s has %s, the replay %s", e.FinalIndex, id, hash, want))
		}
	}
	return v
}

func sameLogs(e *evidence.Evidence) evidence.Verdict {
	v := evidence.Verdict{ID: "X2", Rule: "the committed logs of all nodes are the same, and their terms never go back", Count: len(e.Ledger.Entries)}
	for _, d := range e.Ledger.Disagreements {
		v.Violate(d)
	}
	term := uint64(0)
	for _, entry := range e.Ledger.Entries {
		if entry.Term < term {
			v.Violate(fmt.Sprintf("index %d is of term %d, after term %d", entry.Index, entry.Term, term))
		}
		term = max(term, entry.Term)
	}
	return v
}

// recount recomputes the state machine's derived counters and compares them with the stored ones.
func recount(e *evidence.Evidence) evidence.Verdict {
	v := evidence.Verdict{ID: "D7", Rule: "every derived number of the last state is what a recount gives, and every job that runs can go on", Count: 1}
	if e.Ledger.Bug != "" {
		v.Count = 0 // the state is unreliable after a panic
	} else if err := e.Ledger.Machine.Check(); err != nil {
		v.Violate(err.Error())
	}
	return v
}

// neverBack checks that no node falls behind an index that it reported as flushed, even after a
// restart.
func neverBack(e *evidence.Evidence) evidence.Verdict {
	v := evidence.Verdict{ID: "X3", Rule: "what a node said is on its disk is there when it comes back, and never less", Count: len(e.Samples)}
	type disk struct {
		node   string
		number int
	}
	flushed := map[disk]uint64{}
	for _, s := range e.Samples {
		d := disk{s.Node, s.Disk}
		if was := flushed[d]; s.Applied < was || s.Flushed < was {
			v.Violate(fmt.Sprintf("at %v node %s is at index %d, of which %d is on its disk; it had said that %d is",
				s.At.Round(time.Millisecond), s.Node, s.Applied, s.Flushed, was))
		}
		flushed[d] = max(flushed[d], s.Flushed)
	}
	return v
}

// probes compares the hashes of nodes during the run with the replay's.
func probes(e *evidence.Evidence) evidence.Verdict {
	v := evidence.Verdict{ID: "X4", Rule: "a state that a snapshot has brought, and what is applied to it, has the hashes of the replay", Count: len(e.Probes)}
	for _, p := range e.Probes {
		if want, ok := e.Ledger.Hashes[p.Index]; p.Hash != want && ok {
			v.Violate(fmt.Sprintf("at index %d node %s has %s, the replay %s", p.Index, p.Node, p.Hash, want))
		}
	}
	return v
}

// damaged checks the entries read from damaged logs. It returns no verdict if there are no such
// logs.
func damaged(e *evidence.Evidence) []evidence.Verdict {
	if len(e.Ledger.Damaged) == 0 {
		return nil
	}
	v := evidence.Verdict{ID: "X5", Rule: "reading a damaged log gives what was committed, or an error", Count: len(e.Ledger.Damaged)}
	for _, d := range e.Ledger.Damaged {
		for _, wrong := range d.Wrong {
			v.Violate(wrong)
		}
	}
	return []evidence.Verdict{v}
}
