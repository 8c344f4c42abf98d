package jobtree

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A durable function has no graph. Its node contains the entries of its journal instead, and each
// entry comes after those that had finished when it started.

// addJournal gives a function's node a page of its journal.
func (l *loader) addJournal(n *Node) {
	if l.exhausted() {
		l.tree.Cut = l.tree.Cut || n.Open
		return
	}
	l.journals++
	journal, err := l.source.Journal(n.Job.GetId(), n.Step.GetName(), l.entryOnPath[n.Key])
	if err != nil {
		return
	}
	n.Journal = journal
	if e := journal.GetCurrent(); e != nil {
		if all := journal.Entries; len(all) > 0 { // the worker's clock may be behind
			e.StartedMs = max(e.StartedMs, all[len(all)-1].StartedMs, all[len(all)-1].FinishedMs)
		}
		journal.Entries, journal.Count = append(journal.Entries, e), journal.Count+1
	}
	l.steps += len(journal.GetEntries())
	for _, e := range journal.GetEntries() {
		key := keyOf(n.Job.GetId(), n.Step.GetName()+"#"+strconv.FormatUint(e.GetNumber(), 10))
		if e.GetKind() == "reply" { // its job is no child
			e.Job = ""
		}
		if e.GetJob() != "" {
			key = keyOf(e.GetJob(), "")
		}
		if e.GetError() != nil { // the API keeps the stored text, because workers replay it
			e.Error.Message = wording.Failure(e.Error)
		}
		l.add(n, &Node{Key: key, Job: n.Job, Entry: e, jobID: e.GetJob(), After: finishedBefore(n.Inner, e.GetStartedMs())})
	}
}

// finishedBefore returns the entries that had finished at a time, except those that another of them
// follows.
func finishedBefore(entries []*Node, ms int64) (last []*Node) {
	for _, n := range entries {
		if at := n.Entry.GetFinishedMs(); at != 0 && at <= ms {
			last = append(slices.DeleteFunc(last, func(before *Node) bool { return before.Entry.GetFinishedMs() <= n.Entry.GetStartedMs() }), n)
		}
	}
	return last
}

// Function reports whether the node is a step that runs a durable function.
func (n *Node) Function() bool { return n.Step.GetFunction() }

// soleFunction reports whether the node is a function that makes up its whole job. It is always
// expanded.
func (n *Node) soleFunction() bool { return n.Function() && len(n.Job.GetSteps()) == 1 }

// measureFunction corrects the times of a function, whose attempts do not cover its suspensions,
// and sets those of its entries.
func (n *Node) measureFunction() {
	entries := n.Journal.GetEntries()
	switch {
	case n.EndedMS == 0 || (n.Journal != nil && len(entries) == 0):
	case len(entries) > 0 && entries[0].GetNumber() == 1 && n.Journal.GetRun() == 0:
		n.BeganMS = max(n.ReadyMS, min(entries[0].GetStartedMs()-entries[0].GetTookMs(), cmp.Or(n.BeganMS, n.EndedMS)))
	default:
		n.BeganMS = n.ReadyMS
	}
	for _, inner := range n.Inner {
		e := inner.Entry
		t := Times{ReadyMS: e.GetStartedMs(), BeganMS: e.GetStartedMs(), EndedMS: max(e.GetStartedMs(), cmp.Or(e.GetFinishedMs(), n.EndedMS))}
		t.Inferred = e.GetKind() == "step" && e.GetTookMs() == 0 && e.GetFinishedMs() != 0 // an older worker records only its end
		if e.GetTookMs() > 0 {
			t.ReadyMS, t.BeganMS = t.EndedMS-e.GetTookMs(), t.EndedMS-e.GetTookMs()
		} else if t.Inferred && len(inner.After) > 0 {
			t.ReadyMS = slices.MaxFunc(inner.After, func(a, b *Node) int { return cmp.Compare(a.EndedMS, b.EndedMS) }).EndedMS
			t.BeganMS = t.ReadyMS
		} else if t.Inferred && e.GetNumber() == 1 && n.BeganMS < t.EndedMS {
			t.ReadyMS, t.BeganMS = n.BeganMS, n.BeganMS
		}
		inner.Times = t
	}
}

// entryName returns the name of a journal entry, with its occurrence if the name repeats.
func entryName(e *apiv1.JournalEntry) string {
	name := cmp.Or(e.GetName(), e.GetKind())
	if e.GetOccurrence() > 1 {
		name += " #" + strconv.FormatUint(e.GetOccurrence(), 10)
	}
	return name
}

func entryKind(e *apiv1.JournalEntry) string {
	switch kind := e.GetKind(); {
	case kind == "first" && e.GetState() == "SUCCESS":
		return "first was " + strings.Join(e.GetCases(), ", ")
	case kind == "first":
		return strings.Join(e.GetCases(), " or ")
	case kind == "compensation":
		return "registers a compensation"
	case kind == "input":
		return "continued as new"
	}
	return e.GetKind()
}

// journalProgress returns the progress of a function. Its total is unknown until it returns.
func (n *Node) journalProgress() *Progress {
	p := ProgressOf(n.Inner)
	p.Text = humanize.Plural(n.Journal.GetCount(), "step")
	if shown := uint64(len(n.Inner)); shown < n.Journal.GetCount() {
		p.Text = fmt.Sprintf("%d–%d of %s", n.Inner[0].Entry.GetNumber(), n.Inner[shown-1].Entry.GetNumber(), p.Text)
	}
	return p
}

// EarlierHref returns the URL of the journal's page before the one in n, or "" if there is none.
func (n *Node) EarlierHref() string {
	if entries := n.Journal.GetEntries(); len(entries) > 0 && entries[0].GetNumber() > 1 {
		return n.entryHref(entries[0].GetNumber() - 1)
	}
	return ""
}

// LaterHref returns the URL of the journal's page after the one in n, or "" if there is none.
func (n *Node) LaterHref() string {
	if entries := n.Journal.GetEntries(); len(entries) > 0 && entries[len(entries)-1].GetNumber() < n.Journal.GetCount() {
		return n.entryHref(entries[len(entries)-1].GetNumber() + 1)
	}
	return ""
}

func (n *Node) entryHref(number uint64) string {
	return n.tree.At.Select(n.Job.GetId(), n.Step.GetName(), strconv.FormatUint(number, 10)).String()
}

// AwaitedSignals calls f for each signal that a function of the page's job waits for.
func (t *Tree) AwaitedSignals(f func(name string, step *apiv1.StepStatus, wait *apiv1.JournalEntry)) {
	for _, n := range t.Root.Inner {
		for _, e := range n.Journal.GetEntries() {
			if e.GetState() != "WAITING" || !slices.Contains(n.Journal.GetAwaited(), e.GetNumber()) {
				continue
			}
			if e.GetKind() == "signal" {
				f(e.GetName(), n.Step, e)
			}
			for _, awaited := range e.GetCases() {
				if name, ok := strings.CutPrefix(awaited, "signal "); ok {
					f(name, n.Step, e)
				}
			}
		}
	}
}

// addEntry adds the events of a journal entry.
func (h *history) addEntry(n *Node) {
	e := n.Entry
	if n.Child != nil {
		h.addJob(n)
		return
	}
	ended := "ended"
	switch e.GetKind() {
	case "call":
		h.add(e.GetStartedMs(), n, Queued, "child job created", "")
		ended = "child job " + string(n.Look())
	case "timer", "signal", "first", "reply":
		h.add(e.GetStartedMs(), n, Waiting, "wait started", "")
		ended = "wait ended"
	case "question":
		h.add(e.GetStartedMs(), n, Waiting, "question asked", "")
		ended = "question answered"
		if e.GetError() != nil {
			ended = "question closed"
		}
	case "step":
		ended = string(n.Look())
	default:
		ended = entryKind(e)
	}
	h.add(e.GetFinishedMs(), n, n.Look(), because(ended, e.GetError().GetMessage()), "")
}

// RewindAtEnd returns the place after the entry n if that is the last of a held function, and
// otherwise "". A step that has begun and a changed message have no entry.
func (n *Node) RewindAtEnd() string {
	if j := n.Parent.Journal; j.GetHeld() != "" && n.Entry.GetNumber() == j.GetCount() {
		return fmt.Sprintf("%s:%d", n.Parent.Step.GetName(), j.GetCount()+1)
	}
	return ""
}
