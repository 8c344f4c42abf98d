package jobtree

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Journal returns pages of six entries.
func (c *cluster) Journal(_, _ string, entry uint64) (*apiv1.ListJournalResponse, error) {
	const size = 6
	count := uint64(len(c.journal))
	from := count - min(count, size)
	if entry != 0 && entry <= from {
		from = (entry - 1) / size * size
	}
	return &apiv1.ListJournalResponse{
		Entries: c.journal[from:min(count, from+size)], Count: count, Awaited: []uint64{count}, WaitingFor: "waiting for signal approved",
	}, nil
}

func (c *cluster) entry(kind, name string, started, finished int64) *apiv1.JournalEntry {
	e := &apiv1.JournalEntry{Number: uint64(len(c.journal) + 1), Kind: kind, Name: name, State: "SUCCESS", StartedMs: started, FinishedMs: finished}
	if finished == 0 {
		e.State = "WAITING"
	}
	c.journal = append(c.journal, e)
	return e
}

// agent is a function that plans, calls two jobs at once, and then waits for a signal.
func agent() *cluster {
	c := new(cluster)
	j := c.job("agent", "RUNNING", created, 0)
	j.step("agent", "task", "WAITING", 0, 0)
	j.Job.Steps[0].Function = true
	search := c.job("search", "SUCCESS", 2000, 5000)
	search.step("query", "task", "SUCCESS", 2000, 5000)
	search.Job.PartOf, search.Job.PartStep, search.Job.PartItem = "agent", "agent", 2
	c.entry("step", "plan", 2000, 2000)
	c.entry("call", "search", 2000, 5000).Job = "search"
	c.entry("call", "fetch", 2000, 3000).Job = "purged"
	c.entry("step", "draft", 6000, 6000)
	c.entry("signal", "approved", 6000, 0)
	return c
}

func TestJournal_ShowsAFunctionsStepsAndItsWait(t *testing.T) {
	tree := agent().open(t, "job?id=agent")
	var got []string
	for _, n := range tree.Visible() {
		got = append(got, fmt.Sprintf("%s (%s) %s %s, after [%s], critical %t", n.Path(), n.What(), n.Look(), n.Took(), paths(n.After), n.Critical))
	}
	tree.AwaitedSignals(func(name string, _ *apiv1.StepStatus, _ *apiv1.JournalEntry) { got = append(got, "send "+name) })
	if diff := cmp.Diff([]string{
		"agent (waiting for signal approved) waiting 1 min 38 s, after [], critical true",
		"plan (step) succeeded , after [], critical true",
		"search (call) succeeded 3 s, after [plan], critical true",
		"fetch (call) succeeded 1 s, after [plan], critical false",
		"draft (step) succeeded ≈ 1 s, after [search fetch], critical true",
		"approved (signal) waiting 1 min 34 s, after [draft], critical true",
		"send approved",
	}, got); diff != "" {
		t.Error(diff)
	}
}

func TestJournal_EveryEntryAndCallCanBeReached(t *testing.T) {
	c := agent()
	for i := range int64(15) {
		c.entry("step", fmt.Sprint("s", i), 7000+i, 7000+i)
	}
	seen := map[string]bool{}
	for address := "job?id=agent"; address != ""; {
		tree := c.open(t, address)
		function := tree.Root.Inner[0]
		for _, n := range function.Inner {
			if selected := c.open(t, n.Href()).Selected; selected.Path() != n.Path() {
				t.Errorf("the link to %s selects %s", n.Path(), selected.Path())
			}
			seen[n.Name()] = true
		}
		address = function.EarlierHref()
	}
	if len(seen) != len(c.journal) {
		t.Errorf("%d of %d entries", len(seen), len(c.journal))
	}
	if tree := c.open(t, "job?id=agent&of=search&step=query"); !strings.Contains(paths(tree.Visible()), "search/query") {
		t.Errorf("a step of an early call is not shown: %s", paths(tree.Visible()))
	}
}
