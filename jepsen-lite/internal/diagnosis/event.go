// Package diagnosis tells the user of `fanfold chaos app` what the faults did to the jobs that a
// failed run names. It says what happened, and never that it was the cause: most jobs meet some
// fault, and only the user knows the code.
package diagnosis

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
)

// Kind is what a fault did to a task.
type Kind string

// The kinds of event.
const (
	Repeat       Kind = "repeat"       // its result was dropped
	LateStall    Kind = "late stall"   // an attempt without a lease ran after a newer one
	Overlap      Kind = "overlap"      // such an attempt ran together with a newer one
	Interruption Kind = "interruption" // likewise, and its context was canceled
	Kill         Kind = "kill"         // its worker was killed by an aimed fault
	Lost         Kind = "lost worker"  // its worker was lost by a random fault, and never reported
	LostStall    Kind = "lost stall"   // the worker of an attempt without a lease was lost before it reported
	Frozen       Kind = "freeze"       // its worker was lost, and reported later
	Released     Kind = "release"      // its worker gave it up
	Move         Kind = "move"         // it ran in another process than the job's previous step
	LostAck      Kind = "lost acknowledgment"

	Drained        Kind = "drain"           // it was drained, and returned an error
	DrainedSuccess Kind = "drained success" // it was drained, and returned a result
	KilledAfter    Kind = "kill after"      // its worker was killed soon after its success
	Deployed       Kind = "deploy"          // a deploy stopped its worker while it ran, or soon after
	LostSignalAck  Kind = "lost signal answer"
	// A node had a fault just then, so the sender may have seen an error.
	SubmittedInFault Kind = "submission in a fault"
	SignaledInFault  Kind = "signal in a fault"
)

// Event is one fault that one job has met.
type Event struct {
	Job  fsm.JobID
	Kind Kind
	Task string // or the workflow, the signal or the node's fault, if the event is not about a task
	Step string // of a function; "" for a task, and for a function's own code
	// Function is set if the task is a durable function, whose code outside steps runs in each attempt.
	Function bool
	// Again is set if the task was dispatched again afterward.
	Again bool
	// Delay is the time from the success to the kill, for KilledAfter.
	Delay time.Duration
}

// name is the name of the event's row in the coverage table.
func (e Event) name() string {
	if e.Step == "" {
		return e.Task
	}
	return e.Task + "/" + e.Step
}

// sentence describes what a fault of the event's kind did to the named tasks or steps.
func (e Event) sentence(name string) string {
	again := ""
	switch {
	case e.Again && e.Step != "":
		again = ", and the step ran again"
	case e.Again:
		again = ", and the task ran again"
	}
	switch e.Kind {
	case Repeat:
		return "the result of " + name + " was dropped" + again
	case LateStall:
		return "a stalled attempt ran " + name + " late, after the job had continued elsewhere"
	case Overlap:
		return "a stalled attempt ran " + name + " at the same time as a newer attempt"
	case Interruption:
		return "an attempt was interrupted during " + name + " (its context was canceled), while a newer one ran too"
	case Kill:
		return "its worker was killed during " + name + again
	case Lost:
		return "its worker was killed or frozen during " + name + again
	case LostStall:
		return "the worker of that stalled attempt was then killed or frozen, perhaps in the middle of " + name
	case Frozen:
		return "its worker stalled during " + name + ", and finished it after losing the lease" + again
	case Released:
		return "its worker gave up " + name + " because of a shutdown or a lost connection" + again
	case Move:
		return "it moved: " + name + " ran in another process than the step before"
	case LostAck:
		return "it was stored, but the acknowledgment of its submission was withheld"
	case Drained:
		return "a drain canceled the context of " + name + again
	case DrainedSuccess:
		return "a drain was sent to cancel the context of " + name + ", which still returned a result"
	case KilledAfter:
		const unit = 100 * time.Millisecond
		return fmt.Sprintf("its worker was killed within %v after the success of %s", e.Delay.Truncate(unit)+unit, name)
	case Deployed:
		return "a deploy stopped its worker during or just after " + name
	case LostSignalAck:
		return "it received the signal " + name + ", but the answer to the sender was withheld"
	case SubmittedInFault:
		return "it was submitted during " + name + ", so its sender may have seen an error"
	case SignaledInFault:
		return "it received a signal during " + name + ", so the sender may have seen an error"
	}
	return name + " met a fault of the kind " + string(e.Kind)
}

// maxNames limits the tasks and steps in one sentence.
const maxNames = 8

// sentences has one for each kind of event, in the order in which they first happened. Moves come
// last, because most jobs of several steps move without any fault.
func sentences(events []Event) (all []string) {
	var kinds []Kind
	byKind := map[Kind][]Event{}
	for _, e := range events {
		if byKind[e.Kind] == nil && e.Kind != Move {
			kinds = append(kinds, e.Kind)
		}
		byKind[e.Kind] = append(byKind[e.Kind], e)
	}
	if byKind[Move] != nil {
		kinds = append(kinds, Move)
	}
	for _, kind := range kinds {
		var names []string
		first := byKind[kind][0]
		for _, e := range byKind[kind] {
			first.Again = first.Again && e.Again
			first.Delay = max(first.Delay, e.Delay)
			if name := "`" + e.name() + "`"; len(names) <= maxNames && !slices.Contains(names, name) {
				names = append(names, name)
			}
		}
		if len(names) > maxNames {
			names[maxNames] = "others"
		}
		list := names[len(names)-1]
		if len(names) > 1 {
			list = strings.Join(names[:len(names)-1], ", ") + " and " + list
		}
		all = append(all, first.sentence(list))
	}
	return all
}

// cause is a kind of fault, with the kinds of event that can bring out the same bugs.
type cause struct {
	fault appfault.Kind
	kinds []Kind
}

var causes = []cause{
	{appfault.Kill, []Kind{Kill, Lost, LostStall}},
	{appfault.Repeat, []Kind{Repeat}},
	{appfault.Stall, []Kind{LateStall, Overlap, Frozen, Lost}},
	{appfault.Interruption, []Kind{Interruption, Released}},
	{appfault.Drain, []Kind{Drained, DrainedSuccess}},
	{appfault.KillAfterSuccess, []Kind{KilledAfter}},
	{appfault.Deploy, []Kind{Deployed}},
	{appfault.LostAck, []Kind{LostAck, SubmittedInFault}},
	{appfault.LostSignalAck, []Kind{LostSignalAck, SignaledInFault}},
	{appfault.Move, []Kind{Move}},
}

func (c cause) appliesTo(e Event) bool { return slices.Contains(c.kinds, e.Kind) }

// isIndirect reports whether the event is only a coincidence in time with the fault of a node.
func (e Event) isIndirect() bool { return e.Kind == SubmittedInFault || e.Kind == SignaledInFault }
