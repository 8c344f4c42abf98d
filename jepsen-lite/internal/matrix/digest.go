package matrix

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"
)

// Digest summarizes outcomes in Markdown: the totals, the number of passed runs by workload and
// nemesis, and every run that did not pass.
func Digest(outcomes []*Outcome) string {
	var rows []Row
	var seconds float64
	for _, o := range outcomes {
		rows, seconds = append(rows, o.Rows...), seconds+o.Seconds
	}
	var b strings.Builder
	totals(&b, rows, seconds)
	grid(&b, rows)
	for _, r := range rows {
		if r.Verdict != Held {
			fmt.Fprintf(&b, "\n- **%s**, %s: %s.\n", r.Verdict, r.Cell, cmp.Or(strings.Join(r.Broken, ", "), r.Why))
			if r.Again != "" { // a run that could not be checked has no command
				fmt.Fprintf(&b, "  Again: `%s`\n", r.Again)
			}
		}
	}
	return b.String()
}

func totals(b *strings.Builder, rows []Row, seconds float64) {
	t := Sum(rows)
	gap := time.Duration(0)
	for _, r := range rows {
		gap = max(gap, r.LongestGap, r.Outage)
	}
	b.WriteString("| | |\n|---|---:|\n")
	for _, line := range []struct {
		name  string
		value any
	}{
		{"runs", t.Cells},
		{"... passed", t.Held},
		{"... violated an invariant", t.Violated},
		{"... were inconclusive, also when repeated", t.Invalid},
		{"... could not be run or checked", t.Failed},
		{"time", (time.Duration(seconds) * time.Second).String()},
		{"faults", t.Faults},
		{"operations that succeeded", t.Operations},
		{"operations with an unknown outcome", t.Unknown},
		{"log entries checked", t.Entries},
		{"acknowledged jobs lost", t.Lost},
		{"jobs duplicated", t.Duplicated},
		{"submissions that succeeded without an acknowledgment", t.Recovered},
		{"violations", t.Violations},
		{"longest outage", gap.Round(10 * time.Millisecond).String()},
	} {
		fmt.Fprintf(b, "| %s | %v |\n", line.name, line.value)
	}
}

// grid writes a table of the passed runs by workload and nemesis. A run counts for each of its
// nemeses.
func grid(b *strings.Builder, rows []Row) {
	held := map[[2]string]int{}
	workloads, nemeses := map[string]bool{}, map[string]bool{}
	for _, r := range rows {
		workloads[r.Workload] = true
		for _, n := range r.Nemeses {
			nemeses[n] = true
			if r.Verdict == Held {
				held[[2]string{r.Workload, n}]++
			}
		}
	}
	columns := slices.Sorted(maps.Keys(workloads))
	fmt.Fprintf(b, "\n| runs that passed | %s |\n|---|%s\n", strings.Join(columns, " | "), strings.Repeat("---:|", len(columns)))
	for _, n := range slices.Sorted(maps.Keys(nemeses)) {
		fmt.Fprintf(b, "| %s |", n)
		for _, w := range columns {
			if k := held[[2]string{w, n}]; k > 0 {
				fmt.Fprintf(b, " %d |", k)
			} else {
				b.WriteString(" · |")
			}
		}
		b.WriteString("\n")
	}
}
