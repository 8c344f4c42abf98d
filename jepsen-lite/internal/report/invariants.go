package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

// group is the exercised invariants of one topic.
type group struct {
	Title    string
	Verdicts []evidence.Verdict
	Violated int // how many of them were violated
}

// topics assigns invariants to groups by the letter of their ID. The last takes all other letters.
var topics = []struct{ letters, title string }{
	{"S", "Jobs and submissions"},
	{"A", "Leases and attempts"},
	{"W", "Workers"},
	{"D", "Workflows"},
	{"T", "Timers, schedules and limits"},
	{"C", "Reads and streams"},
	{"X", "Replication and storage"},
	{"L", "Availability and process health"},
	{"RUP", "Backups, upgrades and maintenance"},
	{"Y", "Your application"},
	{"", "Other"},
}

// byTopic sorts verdicts by topic and ID. Those that the run did not exercise are idle.
func byTopic(verdicts []evidence.Verdict) (groups []group, idle []evidence.Verdict) {
	groups = make([]group, len(topics))
	for _, v := range slices.SortedStableFunc(slices.Values(verdicts), func(a, b evidence.Verdict) int { return compareIDs(a.ID, b.ID) }) {
		if v.Idle() {
			idle = append(idle, v)
			continue
		}
		i := 0
		for i < len(topics)-1 && strings.IndexAny(v.ID, topics[i].letters) != 0 {
			i++
		}
		g := &groups[i]
		g.Title, g.Verdicts = topics[i].title, append(g.Verdicts, v)
		if !v.Held() {
			g.Violated++
		}
	}
	return slices.DeleteFunc(groups, func(g group) bool { return len(g.Verdicts) == 0 }), idle
}

// compareIDs orders A2 before A10.
func compareIDs(a, b string) int {
	const digits = "0123456789"
	return cmp.Or(cmp.Compare(strings.TrimRight(a, digits), strings.TrimRight(b, digits)), cmp.Compare(len(a), len(b)), cmp.Compare(a, b))
}

// violated returns the verdicts that have violations, by topic.
func violated(verdicts []evidence.Verdict) (all []evidence.Verdict) {
	groups, _ := byTopic(verdicts)
	for _, g := range groups {
		all = append(all, g.Verdicts...)
	}
	return slices.DeleteFunc(all, func(v evidence.Verdict) bool { return v.Held() })
}

// printViolations writes a sentence for each violated rule, with its cases.
func printViolations(w io.Writer, verdicts []evidence.Verdict) {
	for _, v := range violated(verdicts) {
		fmt.Fprintf(w, "\n%s\n", violationHeading(v))
		printCases(w, v, "    ")
	}
}

func violationHeading(v evidence.Verdict) string {
	sentence := v.Violation()
	return strings.ToUpper(sentence[:1]) + sentence[1:] + ":"
}

func printCases(w io.Writer, v evidence.Verdict, indent string) {
	for _, text := range v.Violations {
		for line := range strings.SplitSeq(text, "\n") {
			fmt.Fprintf(w, "%s%s\n", indent, plain(line))
		}
	}
	if more := v.Total - len(v.Violations); more > 0 {
		fmt.Fprintf(w, "%sand %d more\n", indent, more)
	}
}

// PrintInvariants lists the exercised invariants by topic, with the number of cases checked.
func PrintInvariants(w io.Writer, verdicts []evidence.Verdict) {
	groups, idle := byTopic(verdicts)
	if len(groups) > 0 {
		fmt.Fprintf(w, "\n  %-3s %-8s %8s  %s\n", "ID", "RESULT", "CASES", "INVARIANT")
	}
	for _, g := range groups {
		fmt.Fprintln(w, g.Title)
		for _, v := range g.Verdicts {
			mark := "ok"
			if !v.Held() {
				mark = "VIOLATED"
			}
			fmt.Fprintf(w, "  %-3s %-8s %8d  %s\n", v.ID, mark, v.Count, v.Rule)
			printCases(w, v, "        ")
		}
	}
	var ids []string
	for _, v := range idle {
		ids = append(ids, v.ID)
	}
	if len(ids) > 0 {
		fmt.Fprintf(w, "Not exercised: %d invariants under %s (-o json lists them)\n", len(idle), strings.Join(slices.Compact(ids), ", "))
	}
}
