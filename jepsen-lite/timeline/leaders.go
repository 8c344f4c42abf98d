package timeline

import (
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/ledger"
)

// Leader is the start of a term in the log. Terms without a committed entry do not appear.
type Leader struct {
	Term  uint64        `json:"term"`
	Index uint64        `json:"index"` // the term's first entry
	At    time.Duration `json:"at"`    // of its first command, by the leader's clock
}

// Leaders returns the terms in the log. start is time zero of the run.
func Leaders(entries []ledger.Entry, start time.Time) (leaders []Leader) {
	timed := true
	for _, e := range entries {
		if n := len(leaders); n == 0 || e.Term != leaders[n-1].Term {
			leaders = append(leaders, Leader{Term: e.Term, Index: e.Index})
			timed = false
		}
		if !timed && e.NowMS > 0 {
			leaders[len(leaders)-1].At = time.UnixMilli(e.NowMS).Sub(start)
			timed = true
		}
	}
	return leaders
}
