package runner

import (
	"fmt"
	"io"

	"github.com/fanfold/fanfold/jepsen-lite/internal/report"
)

// Print writes the violations and the verdict of a run. The details are in its report and summary.
func (s *Summary) Print(w io.Writer) {
	fmt.Fprintf(w, "\nWorkload %s: %d nodes, %d workers, %.0f s, seed %d\n",
		s.Workload, s.Nodes, s.Workers, s.Seconds, s.Seed)
	report.PrintVerdict(w, s.Report(), s.Dir)
}
