// Package story tells the user of `fanfold chaos app` what the faults did to the jobs that a failed
// run names. It says what happened, and never that it was the cause: most jobs meet some fault, and
// only the user knows the code.
package story

import (
	"slices"
	"strings"

	"github.com/fanfold/fanfold/fsm"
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
)

// Event is one fault that one job has met.
type Event struct {
	Job  fsm.JobID
	Kind Kind
	Task string // for LostAck, the workflow
	Step string // of a function; "" for a task, and for a function's own code
	// Function is set if the task is a durable function, whose code outside steps runs in each attempt.
	Function bool
	// Again is set if the task was dispatched again afterward.
	Again bool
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

// remedy is the usual fix for the bugs that some kinds of event bring out.
type remedy struct {
	fault string // as the manual calls it
	kinds []Kind
	text  string
}

const replay = "replay"

var remedies = []remedy{{
	fault: "kill",
	kinds: []Kind{Kill, Lost, LostStall},
	text: "A killed process runs no cleanup, so the next attempt must finish the half-done work: let a lock " +
		"expire and wait while it is taken (sdk.Snooze), mark work as done last, and give each effect an " +
		"idempotency key.",
}, {
	fault: "repeat",
	kinds: []Kind{Repeat},
	text: "Give each effect, and each job that a task submits, an idempotency key that is the same in every " +
		"attempt: the task's own (sdk.Key in Go), with a different suffix for each effect.",
}, {
	fault: "stall",
	kinds: []Kind{LateStall, Overlap, Frozen, Lost},
	text: "An old attempt can act at any time and delay its job, so neither a lookup nor the order of jobs " +
		"protects a write: make the write conditional, or pass a fencing token (sdk.Fence) or an idempotency " +
		"key (sdk.Key).",
}, {
	fault: "interruption",
	kinds: []Kind{Interruption, Released},
	text: "An attempt can stop between any two effects: do not skip the rest because the first write or a lock " +
		"exists, mark work as done last, and give each effect an idempotency key (sdk.Key).",
}, {
	fault: "lost acknowledgment",
	kinds: []Kind{LostAck},
	text:  "A submission that times out may have created its job, so give it a job key (sdk.JobKey).",
}, {
	fault: "move",
	kinds: []Kind{Move},
	text:  "Pass values between steps as their results, not in memory or in local files.",
}, {
	fault: replay,
	text: "After any of these faults, a function's code outside its steps runs again: create random values and " +
		"read the time inside a step, and do not depend on the order of a map.",
}}

func (r remedy) appliesTo(e Event) bool {
	if r.kinds == nil {
		return e.Function
	}
	return slices.Contains(r.kinds, e.Kind)
}

// isCommon reports whether nearly every job of some applications meets the fault.
func (r remedy) isCommon() bool { return r.kinds == nil || r.appliesTo(Event{Kind: Move}) }
