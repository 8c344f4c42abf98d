package jobtree

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
)

// Times says when a node ran, in Unix milliseconds.
type Times struct {
	ReadyMS int64 // when its dependencies had finished
	BeganMS int64 // 0 if it has not started
	// EndedMS is the present if the node is active, which includes waiting in a queue. It is 0 if
	// the node is neither active nor has run.
	EndedMS  int64
	Inferred bool // the start or the end is that of a neighbor
}

// measure sets the times of the nodes in n, and for a job also its own.
func (n *Node) measure() {
	for _, inner := range n.Inner {
		inner.measure()
	}
	j := n.Child
	if j == nil {
		return
	}
	start, end := max(j.GetCreatedMs(), j.GetRunSinceMs()), cmp.Or(j.GetFinishedMs(), n.tree.NowMS)
	n.Times = Times{ReadyMS: start, BeganMS: start, EndedMS: max(start, end)} // a step overwrites this with its own
	steps := n.steps()
	firstFollower := map[*Node]int64{}
	for _, s := range steps {
		for _, before := range s.After {
			if at := s.Trace.BeganMS; at != 0 && s.Step.GetKind() != "fold" { // a fold runs alongside its map
				firstFollower[before] = min(cmp.Or(firstFollower[before], at), at)
			}
		}
	}
	for _, s := range steps { // in topological order
		s.measureStep(start, end, firstFollower[s])
		if s.Function() {
			s.measureFunction()
		}
	}
}

// measureStep sets the times of a step of a job that ran from start to end. followed is when the
// first step that depends on it began, or 0.
func (n *Node) measureStep(start, end, followed int64) {
	t := Times{ReadyMS: start, BeganMS: n.Trace.BeganMS, EndedMS: n.Trace.EndedMS}
	for _, before := range n.After {
		t.ReadyMS = max(t.ReadyMS, before.settledMS())
	}
	kind, state := n.Step.GetKind(), n.Step.GetState()
	switch {
	case state == "BLOCKED" || (t.EndedMS != 0 && t.EndedMS < start): // the times are of an earlier round, or of the job that was forked
		t.BeganMS, t.EndedMS = 0, 0
	case kind == "some":
		t.BeganMS = t.EndedMS
	case t.BeganMS == 0 && t.EndedMS != 0: // the start of a wait is not kept
		t.BeganMS = min(t.ReadyMS, t.EndedMS)
	}
	switch {
	case n.active():
		t.EndedMS = end
	case t.BeganMS != 0 && t.EndedMS == 0:
		t.EndedMS, t.Inferred = cmp.Or(n.Child.GetFinishedMs(), followed, end), n.Trace.Sampled
	}
	if t.BeganMS != 0 {
		t.ReadyMS, t.EndedMS = min(t.ReadyMS, t.BeganMS), max(t.EndedMS, t.BeganMS)
	}
	n.Times = t
}

func (n *Node) active() bool {
	return slices.Contains([]string{"SCHEDULED", "PENDING", "STARTED", "RETRY", "WAITING"}, cmp.Or(n.Step.GetState(), n.Entry.GetState()))
}

// settledMS returns when n stopped holding up its dependents. A skipped step does so at once.
func (n *Node) settledMS() int64 { return cmp.Or(n.EndedMS, n.ReadyMS) }

// markCriticalPath marks the chain of steps that has determined the duration of n's job. It walks
// back from the step that failed the job or ended last, along the dependencies that ended last.
func (n *Node) markCriticalPath() {
	var last *Node
	for _, s := range n.steps() {
		// Active steps all end at the present. The one that has been active longest is the likely holdup.
		younger := last != nil && s.EndedMS == last.EndedMS && s.active() && last.active() && s.ReadyMS > last.ReadyMS
		if s.EndedMS != 0 && (last == nil || s.EndedMS >= last.EndedMS) && !younger {
			last = s
		}
		if s.EndedMS != 0 && s.Step.GetState() == "DEAD" && s.Step.GetName() == n.Child.GetError().GetStep() {
			last = s
			break
		}
	}
	for ; last != nil; last = last.Previous {
		last.Critical = true
		last.markCriticalPath()
		for _, before := range last.After {
			if last.Step.GetKind() == "some" && (before.Step.GetState() != "SUCCESS" || before.settledMS() > last.settledMS()) {
				continue // it lost the race
			}
			if last.Previous == nil || before.settledMS() >= last.Previous.settledMS() {
				last.Previous = before
			}
		}
	}
}

// maxPathSteps is how many steps of the critical path are named.
const maxPathSteps = 5

// Path is the critical path of the page's job.
type Path struct {
	Steps []*Node // in order; only those that took longest if there are many
	More  int     // steps that are left out
}

// CriticalPath returns the critical path, or nil if the job has only one step or none has started.
func (t *Tree) CriticalPath() *Path {
	steps := t.Root.steps()
	if len(steps) > 0 && steps[0].soleFunction() {
		steps = steps[0].steps()
	}
	all := slices.DeleteFunc(slices.Clone(steps), func(n *Node) bool { return !n.Critical || n.EndedMS == 0 })
	if len(all) == 0 || len(steps) < 2 {
		return nil
	}
	longest := slices.SortedStableFunc(slices.Values(all), func(a, b *Node) int { return cmp.Compare(b.EndedMS-b.ReadyMS, a.EndedMS-a.ReadyMS) })
	longest = longest[:min(len(all), maxPathSteps)]
	return &Path{More: len(all) - len(longest), Steps: slices.DeleteFunc(all, func(n *Node) bool { return !slices.Contains(longest, n) })}
}

// Took returns how long the node has run, or "" if it has not started.
func (n *Node) Took() string {
	switch {
	case n.BeganMS == 0 || (n.Inferred && n.BeganMS == n.EndedMS):
		return ""
	case n.Inferred:
		return "≈ " + Duration(n.EndedMS-n.BeganMS)
	}
	return Duration(n.EndedMS - n.BeganMS)
}

// minWaitMS is the shortest wait before a step's start that is worth a mention.
const minWaitMS = 1000

// Waited returns how long the node was ready before it started, or "" if that was not long.
func (n *Node) Waited() string {
	if wait := cmp.Or(n.BeganMS, n.EndedMS) - n.ReadyMS; wait >= minWaitMS {
		return Duration(wait)
	}
	return ""
}

// Duration is humanize.Millis with tenths for a few seconds, where steps are compared.
func Duration(ms int64) string {
	if ms < 1000 || ms >= 10_000 {
		return humanize.Millis(ms)
	}
	return strings.TrimSuffix(fmt.Sprintf("%d.%d", ms/1000, ms%1000/100), ".0") + " s"
}
