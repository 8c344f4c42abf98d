package checker

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// sameHashes compares each node's state with the replay's.
func sameHashes(e *evidence.Evidence) evidence.Verdict {
	v := evidence.Verdict{ID: "X1", Rule: "every node's final state matches a replay of the log", Count: len(e.Final)}
	if e.Ledger.Bug != "" {
		v.Violate("the replay of the log panicked at " + e.Ledger.Bug)
		return v
	}
	want := e.Ledger.Hashes[e.FinalIndex]
	for id, hash := range e.Final {
		if hash != want {
			v.Violate(fmt.Sprintf("at index %d node %s has hash %s; the replay has %s", e.FinalIndex, id, hash, want))
		}
	}
	return v
}

func sameLogs(e *evidence.Evidence) evidence.Verdict {
	v := evidence.Verdict{ID: "X2", Rule: "all nodes have the same committed log, and its terms never decrease", Count: len(e.Ledger.Entries)}
	for _, d := range e.Ledger.Disagreements {
		v.Violate(d)
	}
	term := uint64(0)
	for _, entry := range e.Ledger.Entries {
		if entry.Term < term {
			v.Violate(fmt.Sprintf("index %d has term %d, after term %d", entry.Index, entry.Term, term))
		}
		term = max(term, entry.Term)
	}
	return v
}

// recount recomputes the state machine's derived counters and compares them with the stored ones.
func recount(e *evidence.Evidence) evidence.Verdict {
	v := evidence.Verdict{ID: "D7", Rule: "the final state's counters match a recount, and every running job can make progress", Count: 1}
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
	v := evidence.Verdict{ID: "X3", Rule: "data that a node reported as durable survives its restart", Count: len(e.Samples)}
	type disk struct {
		node   string
		number int
	}
	flushed := map[disk]uint64{}
	for _, s := range e.Samples {
		d := disk{s.Node, s.Disk}
		if was := flushed[d]; s.Applied < was || s.Flushed < was {
			v.Violate(fmt.Sprintf("at %v node %s has applied index %d and flushed %d; it had reported %d as durable",
				s.At.Round(time.Millisecond), s.Node, s.Applied, s.Flushed, was))
		}
		flushed[d] = max(flushed[d], s.Flushed)
	}
	return v
}

// probes compares the hashes of nodes during the run with the replay's.
func probes(e *evidence.Evidence) evidence.Verdict {
	v := evidence.Verdict{ID: "X4", Rule: "state hashes during the run match the replay, also after a snapshot is installed", Count: len(e.Probes)}
	for _, p := range e.Probes {
		if want, ok := e.Ledger.Hashes[p.Index]; p.Hash != want && ok {
			v.Violate(fmt.Sprintf("at index %d node %s has hash %s; the replay has %s", p.Index, p.Node, p.Hash, want))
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
	v := evidence.Verdict{ID: "X5", Rule: "reading a corrupted log returns either the committed entries or an error", Count: len(e.Ledger.Damaged)}
	for _, d := range e.Ledger.Damaged {
		for _, wrong := range d.Wrong {
			v.Violate(wrong)
		}
	}
	return []evidence.Verdict{v}
}
