package trial

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/history"
	"github.com/fanfold/fanfold/jepsen-lite/report"
)

// Print writes the details of a run, and then its verdict, so that the verdict stays on the screen.
func (s *Summary) Print(w io.Writer) {
	fmt.Fprintf(w, "\nWorkload %s: %d nodes, %d workers, %s log store, %.0f s, %d log entries, %d leader terms, seed %d\n",
		s.Workload, s.Nodes, s.Workers, s.LogStore, s.Seconds, s.Entries, len(s.Leaders), s.Seed)
	for _, kind := range slices.Sorted(maps.Keys(s.Operations)) {
		n := s.Operations[kind]
		fmt.Fprintf(w, "  %-15s %d succeeded, %d rejected, %d with an unknown outcome\n", kind, n[history.OK], n[history.Fail], n[history.Unknown])
	}
	for _, n := range s.Vitals {
		fmt.Fprintf(w, "  %-15s %d -> %d goroutines, %d -> %d files, %d -> %d sockets, %d KB of log and votes, %d KB of state\n",
			"node "+n.Node, n.Before.Goroutines, n.After.Goroutines, n.Before.Files, n.After.Files, n.Before.Sockets,
			n.After.Sockets, n.Bytes["raft"]>>10, n.Bytes["state"]>>10)
	}
	fmt.Fprintf(w, "  %-15s stalled for at most %v\n", "test runner", s.Lag.Round(time.Millisecond))
	report.PrintVerdict(w, s.Report(), s.Dir)
}
