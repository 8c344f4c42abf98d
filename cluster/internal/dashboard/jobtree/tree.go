// Package jobtree models what the job page shows: the steps of a job, with its child jobs and
// compensations nested in them. The graph, the timeline, the list of steps and the events are all
// views of one Tree, and share its selection.
package jobtree

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/fanfold/fanfold/cluster/internal/jobdetail"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// These limit what one refresh of a page reads besides the job itself.
const (
	maxJobs  = 200
	maxSteps = 10_000
	maxDepth = 64 // of a selected job below the page's
)

// Tree is a job and as many of its descendants as its page needs.
type Tree struct {
	At       Location
	Root     *Node
	Selected *Node // nil if nothing is selected
	Cut      bool  // a limit has left out jobs that the page would show
	NowMS    int64

	open []string // keys of the expanded nodes
}

// Node is a step, a job, or an entry of a function's journal. A step or entry that runs one child job
// also stands for that job.
type Node struct {
	Key    string
	Parent *Node
	Job    *apiv1.JobStatus    // the job that the node is part of; nil for the root
	Step   *apiv1.StepStatus   // nil if the node is not a step
	Entry  *apiv1.JournalEntry // nil if the node is not an entry
	Trace  jobdetail.Step
	After  []*Node // the siblings that it depends on

	Child   *apiv1.JobStatus           // the job that the node stands for; nil if there is none, or it was not read
	Journal *apiv1.ListJournalResponse // of a function; nil if it was not read
	// Inner holds the steps of Child followed by its compensation, the entries of Journal, or the jobs
	// of a step that runs one for each item.
	Inner        []*Node
	Open         bool
	Compensation bool // it stands for the compensation of Job
	InputChanged bool // see jobdetail.Trace; of Child

	Times
	Critical bool
	Previous *Node // its predecessor on the critical path

	tree  *Tree
	jobID string // of Child
}

// Source reads the jobs of the page's namespace.
type Source interface {
	Job(id string) (*jobdetail.Trace, error)
	// Journal returns the page of a function's journal that has the given entry, or the last page
	// for 0.
	Journal(id, step string, entry uint64) (*apiv1.ListJournalResponse, error)
}

// Load builds the tree of the job root. Jobs that cannot be read, such as purged ones, are left
// out.
func Load(root *jobdetail.Trace, at Location, source Source, nowMS int64) *Tree {
	at.Job = root.Job.GetId()
	t := &Tree{At: at, NowMS: nowMS}
	t.Root = &Node{tree: t, jobID: at.Job, Open: true}
	l := loader{
		tree: t, source: source, traces: map[string]*jobdetail.Trace{}, placed: map[string]bool{at.Job: true},
		onPath: map[string]string{}, entryOnPath: map[string]uint64{},
	}
	l.findSelection()
	l.fill(t.Root, root)
	for queue := 0; queue < len(l.queues); {
		if len(l.queues[queue]) == 0 {
			queue++
			continue
		}
		n := l.queues[queue][0]
		l.queues[queue] = l.queues[queue][1:]
		l.load(n, queue)
	}
	t.Root.each(func(n *Node) {
		if n.Open = n.Open && len(n.Inner) > 0; n.Open && n != t.Root && !n.soleFunction() {
			t.open = append(t.open, n.Key)
		}
		if n != t.Root && n.isSelection() { // an entry comes after its function, and replaces it
			t.Selected = n
		}
	})
	t.At.Open = t.open
	t.Root.measure()
	t.Root.markCriticalPath()
	return t
}

// The order in which jobs are read, so that a limit leaves out those that matter least.
const (
	queueOpen      = iota // their steps are shown
	queueCollapsed        // their state is shown
	queueHidden           // only their events are shown
)

type loader struct {
	tree     *Tree
	source   Source
	journals int
	traces   map[string]*jobdetail.Trace
	steps    int
	placed   map[string]bool // the jobs that are in the tree
	queues   [queueHidden + 1][]*Node
	// onPath has the keys of the selection's ancestors, each with the ID of the job that the path
	// continues in.
	onPath map[string]string
	// entryOnPath has the journal entry that the path continues in, by the key of its function.
	entryOnPath map[string]uint64
}

func (l *loader) exhausted() bool { return len(l.traces)+l.journals >= maxJobs || l.steps >= maxSteps }

func (l *loader) trace(id string) *jobdetail.Trace {
	trace, known := l.traces[id]
	if known {
		return trace
	}
	if l.exhausted() {
		return nil
	}
	trace, err := l.source.Job(id)
	if err != nil {
		trace = nil
	} else {
		l.steps += len(trace.Steps)
	}
	l.traces[id] = trace
	return trace
}

// findSelection walks from the selected job up to the page's, and notes the nodes on the way.
func (l *loader) findSelection() {
	at := l.tree.At
	id, open := at.Of, at.Step != ""
	l.entryOnPath[keyOf(cmp.Or(at.Of, at.Job), at.Step)], _ = strconv.ParseUint(at.Shard, 10, 64) // 0 if it is none
	for depth := 0; id != "" && id != at.Job && depth < maxDepth; depth++ {
		trace := l.trace(id)
		if trace == nil {
			return
		}
		j := trace.Job
		if open {
			l.onPath[keyOf(id, "")] = id
		}
		if j.GetPartOf() != "" && (open || j.GetPartItem() > 0) {
			l.onPath[keyOf(j.GetPartOf(), j.GetPartStep())] = id
			l.entryOnPath[keyOf(j.GetPartOf(), j.GetPartStep())] = j.GetPartItem()
		}
		id, open = cmp.Or(j.GetUndoOf(), j.GetPartOf()), true
	}
}

func (l *loader) load(n *Node, queue int) {
	if l.placed[n.jobID] { // the ID of a purged job can be reused, even by its own ancestor
		return
	}
	trace := l.trace(n.jobID)
	if trace != nil {
		l.placed[n.jobID] = true
		l.fill(n, trace)
	} else if _, tried := l.traces[n.jobID]; !tried && queue != queueCollapsed {
		l.tree.Cut = true
	}
}

// fill gives n the steps and the compensation of the job that it stands for.
func (l *loader) fill(n *Node, trace *jobdetail.Trace) {
	j := trace.Job
	n.Child, n.InputChanged = j, trace.InputChanged
	byName := make(map[string]*Node, len(trace.Steps))
	for i, s := range j.GetSteps() {
		step := &Node{Key: keyOf(j.GetId(), s.GetName()), Job: j, Step: s, Trace: trace.Steps[i]}
		for _, name := range s.GetAfter() {
			if before := byName[name]; before != nil {
				step.After = append(step.After, before)
			}
		}
		byName[s.GetName()] = step
		children := step.Trace.Children
		if id := l.onPath[step.Key]; id != "" && s.GetKind() == "jobs" && !slices.Contains(children, id) {
			children = append(slices.Clip(children), id)
		}
		if s.GetKind() != "jobs" && len(children) > 0 {
			step.jobID, children = children[0], nil
		}
		l.add(n, step)
		if step.Function() && (n.Open || l.tree.At.View == "events") {
			l.addJournal(step)
		}
		for _, id := range children {
			l.add(step, &Node{Key: keyOf(id, ""), Job: j, jobID: id})
		}
	}
	if id := j.GetUndo().GetId(); id != "" {
		l.add(n, &Node{Key: keyOf(id, ""), Job: j, jobID: id, Compensation: true, After: causeOfCompensation(n.Inner, byName[j.GetError().GetStep()])})
	}
}

// causeOfCompensation returns the step after which a compensation is drawn: the one that failed, or
// else the last one that ran.
func causeOfCompensation(steps []*Node, failed *Node) []*Node {
	for i := len(steps) - 1; i >= 0 && failed == nil; i-- {
		if steps[i].Trace.BeganMS != 0 {
			failed = steps[i]
		}
	}
	if failed == nil {
		return nil
	}
	return []*Node{failed}
}

// add puts n into its parent, and queues its job for reading if the page needs it.
func (l *loader) add(parent, n *Node) {
	at := l.tree.At
	n.tree, n.Parent = l.tree, parent
	parent.Inner = append(parent.Inner, n)
	all := at.OpenAll && !parent.ForEach() && !parent.Function() // their jobs are many, and would bury the rest
	n.Open = parent.Open && (all || l.onPath[n.Key] != "" || slices.Contains(at.Open, n.Key) ||
		n.soleFunction() || (n.Function() && l.entryOnPath[n.Key] != 0))
	switch {
	case n.jobID == "":
	case n.Open:
		l.queues[queueOpen] = append(l.queues[queueOpen], n)
	case parent.Open && n.isSelection():
		l.queues[queueCollapsed] = slices.Insert(l.queues[queueCollapsed], 0, n)
	case parent.Open || (parent.ForEach() && parent.isSelection()):
		l.queues[queueCollapsed] = append(l.queues[queueCollapsed], n)
	case at.View == "events":
		l.queues[queueHidden] = append(l.queues[queueHidden], n)
	}
}

func (n *Node) isSelection() bool {
	at := n.tree.At
	if at.Step == "" {
		return at.Of != "" && n.jobID == at.Of
	}
	if n.Entry != nil {
		return n.Parent.isSelection() && strconv.FormatUint(n.Entry.GetNumber(), 10) == at.Shard
	}
	return n.Step.GetName() == at.Step && n.Job.GetId() == cmp.Or(at.Of, at.Job)
}

// each calls f for n and all nodes in it, parents first.
func (n *Node) each(f func(*Node)) {
	f(n)
	for _, inner := range n.Inner {
		inner.each(f)
	}
}

// Visible returns the nodes whose ancestors are all expanded, each followed by those in it.
func (t *Tree) Visible() (all []*Node) {
	t.Root.each(func(n *Node) {
		if n != t.Root && n.Parent.Open {
			all = append(all, n)
		}
	})
	return all
}

// inside reports whether n, which may be nil, is nested in other at any depth.
func (n *Node) inside(other *Node) bool {
	return n != nil && (n.Parent == other || n.Parent.inside(other))
}

// Nested reports whether the job has child jobs or a compensation.
func (t *Tree) Nested() bool { return slices.ContainsFunc(t.Root.Inner, (*Node).Expandable) }

// AnyOpen reports whether any node is expanded.
func (t *Tree) AnyOpen() bool { return len(t.open) > 0 }

// Expandable reports whether the node has jobs or steps in it.
func (n *Node) Expandable() bool { return n.jobID != "" || (len(n.Inner) > 0 && !n.soleFunction()) }

// ForEach reports whether the node is a step that runs a child job for each item.
func (n *Node) ForEach() bool { return n.Step.GetKind() == "jobs" }

// HasItems reports whether the node is a map or a fold.
func (n *Node) HasItems() bool { return n.Step.GetKind() == "map" || n.Step.GetKind() == "fold" }

// Selected reports whether the node is the page's selection.
func (n *Node) Selected() bool { return n.tree.Selected == n }

// Depth returns the number of nodes between n and the root.
func (n *Node) Depth() int {
	if n.Parent == nil {
		return -1
	}
	return n.Parent.Depth() + 1
}

// Dependents returns the siblings that depend on n.
func (n *Node) Dependents() (all []*Node) {
	for _, other := range n.Parent.Inner {
		if slices.Contains(other.After, n) {
			all = append(all, other)
		}
	}
	return all
}

// Name returns the step's name, or says which job the node is.
func (n *Node) Name() string {
	switch {
	case n.Step != nil:
		return n.Step.GetName()
	case n.Entry != nil:
		return entryName(n.Entry)
	case n.Compensation && n.Job.GetUndo().GetFinallyOnly():
		return "Finally"
	case n.Compensation:
		return "Compensation"
	case n.Child.GetPartItem() > 0:
		return "item " + strconv.FormatUint(n.Child.GetPartItem()-1, 10)
	}
	return cmp.Or(n.Child.GetWorkflow(), n.jobID)
}

// Path returns the node's name after those of its ancestors.
func (n *Node) Path() string {
	if n.Depth() <= 0 || (n.Depth() == 1 && n.Parent.soleFunction()) {
		return n.Name()
	}
	return n.Parent.Path() + " › " + n.Name()
}
