package appchaos

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/checker"
	"github.com/fanfold/fanfold/jepsen-lite/internal/report"
)

// Fault is one injected fault and its effect.
type Fault struct {
	At, Length   time.Duration
	Kind, Target string
	Failover     bool          // the cluster held an election
	Unavailable  time.Duration // the longest wait of a client for a leader's answer
}

// Report is the outcome of a run.
type Report struct {
	Seed         uint64
	Duration     time.Duration
	Faults       []Fault
	Repeats      []checker.Repeat
	Acknowledged int
	Purged       int      // acknowledged jobs that finished and were deleted
	Lost         []string // IDs of the other acknowledged jobs that are missing
	Divergences  []string // differences between the nodes
	Exits        []string // nodes that exited by themselves

	Failed, Unfinished []string    // descriptions of jobs
	Verdict            *report.Run // nil without Config.App
}

// Err returns an error if the cluster broke a guarantee.
func (r *Report) Err() error {
	if len(r.Lost) == 0 && len(r.Divergences) == 0 {
		return nil
	}
	return fmt.Errorf("a guarantee was violated: %d jobs lost, %d differences between nodes", len(r.Lost), len(r.Divergences))
}

// Print writes the report as text.
func (r *Report) Print(out io.Writer) {
	w := tabwriter.NewWriter(out, 0, 0, 2, ' ', 0)
	defer w.Flush()
	fmt.Fprintf(w, "\nFaults: %d in %.0fs; --seed %d repeats the schedule\n", len(r.Faults), r.Duration.Seconds(), r.Seed)
	var failovers []time.Duration
	for i, f := range r.Faults {
		if i == 0 {
			fmt.Fprintln(w, "  AT\tFAULT\tNODES\tLASTED\tFAILOVER\tUNAVAILABLE")
		}
		failover := "no"
		if f.Failover {
			failover, failovers = "yes", append(failovers, f.Unavailable)
		}
		fmt.Fprintf(w, "  %.1fs\t%s\t%s\t%.1fs\t%s\t%.2fs\n", f.At.Seconds(), f.Kind, f.Target, f.Length.Seconds(), failover, f.Unavailable.Seconds())
	}
	fmt.Fprintf(w, "\nFailovers: %d", len(failovers))
	if n := len(failovers); n > 0 {
		slices.Sort(failovers)
		fmt.Fprintf(w, "; median %.2fs, longest %.2fs", failovers[n/2].Seconds(), failovers[n-1].Seconds())
	}
	if len(r.Repeats) == 0 {
		fmt.Fprintln(w, "\n\nNo task ran more than once.")
	} else {
		fmt.Fprintln(w, "\n\nTasks that were dispatched again, by how the previous attempt ended:\n  TASK\tLOST LEASE\tFAILED\tRELEASED\tEXAMPLE JOB")
	}
	for _, t := range r.Repeats {
		fmt.Fprintf(w, "  %s\t%d\t%d\t%d\t%s\n", t.Task, t.LostLease, t.Failed, t.Released, t.Job)
	}
	fmt.Fprintf(w, "\nAcknowledged jobs: %d; %d still there, %d finished and purged, %d lost\n",
		r.Acknowledged, r.Acknowledged-r.Purged-len(r.Lost), r.Purged, len(r.Lost))
	if len(r.Lost) > 0 {
		fmt.Fprintf(w, "  first lost jobs: %s\n", strings.Join(r.Lost[:min(len(r.Lost), 20)], " "))
	}
	fmt.Fprintf(w, "Failed jobs: %d; unfinished jobs: %d\n", len(r.Failed), len(r.Unfinished))
	for _, line := range slices.Concat(r.Divergences, r.Exits) {
		fmt.Fprintln(w, line)
	}
}
