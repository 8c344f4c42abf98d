package featuretest

import (
	"slices"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
	"github.com/fanfold/fanfold/fsm/internal/txn"
)

func mapGraph(t *testing.T, o dag.Options) *dag.Graph {
	return fsmtest.Build(t, "map", func(b *dag.Builder) {
		b.Output(b.Map("m", dag.Step{Task: "t", Input: in, Options: o}))
	})
}

func listOf(n int, item string) string {
	return "[" + strings.Join(slices.Repeat([]string{item}, n), ",") + "]"
}

// prefetchItems submits job a to a worker with one slot. The first item fills that slot, and the
// others are prefetched, in lease ranges of up to four items if the map allows that.
func prefetchItems(t *testing.T, g *dag.Graph, input string) (*fsmtest.Harness, []txn.Grant) {
	h := harnessWith(t, fsmtest.OpenWorker("w", 1, "t"), fsmtest.Prefetch(1, "default", 32))
	return h, h.Accepted(h.Apply(fsmtest.Submit("a", g, input))).Grants
}

func TestCompleteItems_NeedsTheLeasesOfARangeAndResultsThatFit(t *testing.T) {
	for _, c := range []struct {
		name   string
		change func(*fsmpb.CompleteItems)
		want   refusal.Code // zero if it is accepted
	}{
		{name: "as granted", change: func(*fsmpb.CompleteItems) {}},
		{name: "no job", change: func(c *fsmpb.CompleteItems) { c.Task.Job = nil }, want: refusal.CodeInvalid},
		{name: "another session", change: func(c *fsmpb.CompleteItems) { c.Session++ }, want: refusal.CodeConflict},
		{
			name: "another fencing token", change: func(c *fsmpb.CompleteItems) { c.Fence.Index-- },
			want: refusal.CodeConflict,
		},
		{
			name:   "too large in sum",
			change: func(c *fsmpb.CompleteItems) { c.Results[0] = []byte(strings.Repeat("1", job.MaxInline)) },
			want:   refusal.CodeConflict,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, grants := prefetchItems(t, mapGraph(t, dag.Options{}), "[0,1,2]")
			if got := h.Stretches[grants[1].Fence]; got != 2 {
				t.Fatalf("the lease range has %d items, want 2", got)
			}
			report := fsmtest.Together(grants[1], "1", "2")
			c.change(report.GetCompleteItems())
			wantAnswer(t, h.Answer(report), c.want)
		})
	}
}

func TestCompleteItems_TakesNoMoreResultsThanARangeCanHave(t *testing.T) {
	const items = txn.MaxRangeItems + 1
	graph := mapGraph(t, dag.Options{MaxParallel: items})
	h := harnessWith(t, fsmtest.OpenWorker("w", items, "t"), fsmtest.Submit("a", graph, listOf(items, "1")))
	first, results := h.Last.Grants[0], slices.Repeat([]string{"1"}, items)
	h.Refused(fsmtest.Together(first, results...), refusal.CodeConflict)
	h.Accepted(h.Apply(fsmtest.Together(first, results[1:]...)))
}

func TestPrefetch_EveryItemGetsItsTimeout(t *testing.T) {
	h, _ := prefetchItems(t, mapGraph(t, dag.Options{HardTimeoutMS: 1000}), "[0,1,2]")
	h.Now += 1000
	if got := len(h.Apply().Revokes); got != 3 {
		t.Errorf("%d attempts have timed out, want 3", got)
	}
}

func TestPrefetch_AfterARetryStartsWithTheItemsThatWereLeftOver(t *testing.T) {
	graph := mapGraph(t, dag.Options{MaxParallel: 3, RunAll: true})
	h, grants := prefetchItems(t, graph, "[0,1,2,3,4,5]")
	var commands []*fsmpb.Command
	for _, g := range grants {
		commands = append(commands, fsmtest.Failure(g, "no", true))
	}
	h.Accepted(h.Apply(append(commands, fsmtest.Cancel(jobA))...))
	var got []string
	for _, g := range h.Accepted(h.Apply(retry)).Grants {
		got = append(got, h.Input(g))
	}
	if want := []string{"0", "1", "2"}; !slices.Equal(got, want) {
		t.Errorf("the items %v have started, want %v", got, want)
	}
}

func TestPrefetch_LimitsTheBytesOfALeaseRange(t *testing.T) {
	text := func(size int) string { return `"` + strings.Repeat("x", size) + `"` }
	for _, c := range []struct {
		name  string
		items []string
		want  int // the items of the range that starts with the second one
	}{
		{name: "small items", items: []string{"0", "1", "2", "3"}, want: 3},
		{name: "the range is full", items: []string{"0", "1", text(txn.MaxRangeBytes), "3"}, want: 2},
		{name: "an item is too large for a grant", items: []string{"0", "1", "2", text(job.MaxInline)}, want: 2},
	} {
		t.Run(c.name, func(t *testing.T) {
			h := harnessWith(t, fsmtest.OpenWorker("w", 1, "t"), fsmtest.Prefetch(1, "default", 32))
			chunks, list := fsmtest.Upload("list", []byte("["+strings.Join(c.items, ",")+"]"))
			submit := fsmtest.Submit("a", mapGraph(t, dag.Options{}), "")
			submit.GetSubmitJob().Input = list
			grants := h.Accepted(h.Apply(append(chunks, submit)...)).Grants
			if len(grants) != len(c.items) {
				t.Fatalf("%d items are leased, want %d", len(grants), len(c.items))
			}
			if got := h.Stretches[grants[1].Fence]; got != c.want {
				t.Errorf("the lease range has %d items, want %d", got, c.want)
			}
			for i, g := range grants {
				if got := h.Input(g); got != c.items[i] {
					t.Errorf("item %d is %.20s, want %.20s", i, got, c.items[i])
				}
			}
		})
	}
}

// slowGraph maps over the result of its first step, with speculative execution.
func slowGraph(t *testing.T, policy dag.Retry) *dag.Graph {
	return fsmtest.Build(t, "slow", func(b *dag.Builder) {
		o := dag.Options{CopySlow: true, Retry: policy}
		b.Output(b.Map("m", dag.Step{Task: "t", Input: b.Task("list", plainStep(in)), Options: o}))
	})
}

// slowMap starts a map of two items with speculative execution, completes the first, and opens a
// spare worker. It returns the lease of the second item, which is slow after a second.
func slowMap(t *testing.T, policy dag.Retry) (*fsmtest.Harness, txn.Grant) {
	graph := slowGraph(t, policy)
	h := harnessWith(t, fsmtest.OpenWorker("w", 2, "t"), fsmtest.Submit("a", graph, "0"))
	grants := h.Apply(fsmtest.Complete(h.Last.Grants[0], "[1,2]")).Grants
	h.Accepted(h.Apply(fsmtest.Complete(grants[0], "1"), fsmtest.OpenWorker("spare", 2, "t")))
	return h, grants[1]
}

func TestSpeculation_ObeysWhatStopsOtherAttempts(t *testing.T) {
	limit := fsmtest.SetLimitOf(&fsmpb.Limit{
		Namespace: "default", Scope: fsmpb.LimitScope_LIMIT_SCOPE_QUEUE, Name: "default",
		Kind: fsmpb.LimitKind_LIMIT_KIND_CONCURRENCY, N: 1,
	})
	for _, c := range []struct {
		name     string
		commands []*fsmpb.Command
		want     int // second attempts
	}{
		{name: "nothing", want: 1},
		{name: "a paused queue", commands: []*fsmpb.Command{fsmtest.PauseQ("default")}},
		{name: "a full disk", commands: []*fsmpb.Command{fsmtest.DiskPause(true)}},
		{name: "a concurrency limit", commands: []*fsmpb.Command{limit}},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, _ := slowMap(t, dag.Retry{})
			h.Accepted(h.Apply(c.commands...))
			h.Now += 1000
			if got := len(h.Apply().Grants); got != c.want {
				t.Errorf("%d second attempts have started, want %d", got, c.want)
			}
		})
	}
}

// The timer that finds slow items fires before the commands of its entry, and acts after them.
func TestSpeculation_NoticesWhatHasHappenedInItsEntry(t *testing.T) {
	cancel, purge := fsmtest.Cancel(jobA), fsmtest.Purge(jobA)
	reuse := func(g *dag.Graph) []*fsmpb.Command {
		return []*fsmpb.Command{cancel, purge, fsmtest.Submit("a", g, "0")}
	}
	for _, c := range []struct {
		name     string
		commands []*fsmpb.Command
		want     int // grants
	}{
		{name: "the job was canceled", commands: []*fsmpb.Command{cancel}},
		{name: "the job was deleted", commands: []*fsmpb.Command{cancel, purge}},
		{name: "a shorter job has its ID", commands: reuse(fsmtest.Chain(t, 1)), want: 1},
		{name: "a job of the same graph has its ID", commands: reuse(slowGraph(t, dag.Retry{})), want: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			h, _ := slowMap(t, dag.Retry{})
			h.Now += 1000
			if got := len(h.Accepted(h.Apply(c.commands...)).Grants); got != c.want {
				t.Errorf("%d tasks have started, want %d", got, c.want)
			}
		})
	}
}

func TestSpeculation_StartsOneSecondAttemptForEachItemWhenItIsDue(t *testing.T) {
	graph := mapGraph(t, dag.Options{CopySlow: true, MaxParallel: 3})
	h := harnessWith(t, fsmtest.OpenWorker("w", 3, "t"), fsmtest.Submit("a", graph, "[0,1,2,3]"))
	start, grants := h.Now, h.Last.Grants
	h.Apply(fsmtest.Complete(grants[0], "0"), fsmtest.Complete(grants[1], "1"))
	last := h.Last.Grants[0]
	h.Now += 200
	h.Apply(fsmtest.Release(last)) // items 2 and 3 now start at 400 and 200 ms
	h.Now += 200
	h.Apply(fsmtest.Release(grants[2]))
	h.Apply(fsmtest.OpenWorker("spare", 4, "t"))
	var got []int64
	for h.Now < start+2000 {
		h.Now += 200
		for range h.Apply().Grants {
			got = append(got, h.Now-start)
		}
	}
	if want := []int64{1200, 1400}; !slices.Equal(got, want) {
		t.Errorf("second attempts start after %v ms, want %v", got, want)
	}
}

func TestSpeculation_AnAttemptThatWaitsPastTheDeadlineLeavesTheItemToTheOther(t *testing.T) {
	h, first := slowMap(t, dag.Retry{DeadlineMS: 5000})
	h.Now += 1000
	second := h.Apply().Grants[0]
	snooze := backOff(first)
	snooze.GetFailTask().Snooze = true
	h.Accepted(h.Apply(snooze))
	h.Accepted(h.Apply(fsmtest.Complete(second, "2")))
	wantJobState(t, h, record.JobSuccess)
}
