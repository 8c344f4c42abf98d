package jobtree

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// maxEvents limits the events that a page shows. It keeps the newest.
const maxEvents = 1000

// Event is an entry of a job's history.
type Event struct {
	AtMS int64
	Node *Node // nil for the page's job as a whole
	What string
	Who  string // a worker, a user or a schedule
	Look Look   // "" for an operator's action
}

// Selected reports whether the event belongs to the selection, or to a node in it.
func (e Event) Selected() bool {
	if e.Node == nil {
		return false
	}
	t := e.Node.tree
	if t.Selected == nil || (t.Selected == t.Root.Inner[0] && len(t.Root.steps()) == 1) { // the only step is always selected
		return false
	}
	return e.Node.Selected() || e.Node.inside(t.Selected)
}

// Events returns the history of the job, its children and its compensation, with the given actions
// of operators, oldest first. earlier is the number of events that were left out. The items of a
// map have no events of their own.
func (t *Tree) Events(actions []Event) (all []Event, earlier int) {
	// Causes are added before their effects, and the stable sort keeps that order within a
	// millisecond.
	h := history{actions: actions}
	h.addJob(t.Root)
	slices.SortStableFunc(h.events, func(a, b Event) int { return cmp.Compare(a.AtMS, b.AtMS) })
	earlier = max(0, len(h.events)-maxEvents)
	return h.events[earlier:], earlier
}

type history struct{ events, actions []Event }

func (h *history) add(atMS int64, n *Node, look Look, what, who string) {
	if n.Parent == nil {
		n = nil
	}
	if atMS != 0 {
		h.events = append(h.events, Event{atMS, n, what, who, look})
	}
}

func (h *history) addJob(n *Node) {
	j, noun := n.Child, "child job"
	switch {
	case j == nil:
		return
	case n.Parent == nil:
		noun = "job"
	case n.Compensation:
		noun = "compensation"
	}
	h.add(j.GetCreatedMs(), n, Queued, noun+" created", j.GetSchedule())
	h.add(j.GetRunSinceMs(), n, Queued, noun+" continued as new", "")
	for _, atMS := range retriesOf(n) {
		h.add(atMS, n, Queued, noun+" retried", "")
	}
	for _, step := range n.steps() {
		h.addStep(step)
	}
	if n.Parent == nil {
		h.events = append(h.events, h.actions...)
	}
	h.add(j.GetPause().GetSinceMs(), n, Paused, because(noun+" paused", j.GetPause().GetReason()), "")
	look := LookOf(j.GetState())
	h.add(j.GetFinishedMs(), n, look, because(noun+" "+string(look), j.GetError().GetMessage(), j.GetCancelReason()), "")
	for _, compensation := range n.Inner[len(n.steps()):] {
		h.addJob(compensation)
	}
}

// retriesOf returns when each round of a job but the first began. The time of a retry is not stored,
// so that of the round's first attempt stands for it.
func retriesOf(n *Node) (times []int64) {
	began := map[uint32]int64{}
	for _, step := range n.steps() {
		for _, a := range step.Trace.Attempts {
			if first, ok := began[a.GetRound()]; a.GetBeganMs() != 0 && (!ok || a.GetBeganMs() < first) {
				began[a.GetRound()] = a.GetBeganMs()
			}
		}
	}
	times = slices.Sorted(maps.Values(began))
	return times[min(1, len(times)):]
}

func (h *history) addStep(n *Node) {
	began, ended := "", string(n.Look())
	switch kind := n.Step.GetKind(); {
	case n.Child != nil:
		h.addJob(n)
		return
	case kind == "task":
		for _, entry := range n.Inner {
			h.addEntry(entry)
		}
		for _, a := range n.Trace.Attempts {
			if !n.Function() { // a function starts again after every suspension, and only the last start is kept
				h.add(a.GetBeganMs(), n, Running, fmt.Sprintf("attempt %d started", a.GetNumber()), a.GetWorker())
			}
			h.add(a.GetEndedMs(), n, LookOf(a.GetState()), because(outcome(a), a.GetErrorMessage(), a.GetWarning()), a.GetWorker())
		}
		return
	case kind == "signal":
		began, ended = "waiting for signal "+n.Step.GetTask(), "wait for signal "+n.Step.GetTask()+" ended"
	case n.HasItems() || n.ForEach():
		began, ended = "first "+n.Progress().Unit+" started", ended+": "+n.Progress().String()
	case kind != "some":
		began = "started"
	}
	if began != "" {
		h.add(n.BeganMS, n, Running, began, "")
	}
	for _, child := range n.Inner {
		h.addJob(child)
	}
	// An inferred end is no event, and a step is compensated later than it ended.
	if look := n.Look(); n.BeganMS != 0 && !n.Inferred && (look == Succeeded || look == Failed || look == Canceled) {
		h.add(n.EndedMS, n, look, ended, "")
	} else if look == Compensated && !n.Inferred {
		h.add(n.EndedMS, n, Succeeded, "ended", "")
	}
}

var outcomes = map[string]string{
	"SUCCESS": "succeeded", "ERROR": "failed", "TIMEOUT": "timed out", "SILENT": "missed its heartbeat",
	"WORKER_LOST": "lost its worker", "RELEASED": "was released", "CANCELED": "was canceled", "DISCARDED": "was discarded",
}

func outcome(a *apiv1.Attempt) string {
	return fmt.Sprintf("attempt %d %s", a.GetNumber(), cmp.Or(outcomes[a.GetState()], a.GetState()))
}

// maxReasonRunes limits the error text in one event. The selection shows all of it.
const maxReasonRunes = 300

// because appends the reasons that are not empty to what.
func because(what string, reasons ...string) string {
	reason := strings.Join(slices.DeleteFunc(reasons, func(r string) bool { return r == "" }), "; ")
	if reason == "" {
		return what
	}
	if short := fmt.Sprintf("%.*s", maxReasonRunes, reason); short != reason {
		reason = short + "…"
	}
	return what + ": " + reason
}
