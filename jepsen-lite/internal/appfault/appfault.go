// Package appfault lists the kinds of fault of `fanfold chaos app`, by the names that --nemesis
// accepts, with the usual fix for the bugs that each brings out.
package appfault

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag/wording"
)

// Kind is a kind of fault.
type Kind string

// These faults are aimed at a step, a submission or a signal.
const (
	Move             Kind = "move"
	Repeat           Kind = "repeat"
	Stall            Kind = "stall"
	Interruption     Kind = "interruption"
	Drain            Kind = "drain"
	KillAfterSuccess Kind = "kill-after-success"
	Kill             Kind = "kill"
	LostAck          Kind = "lost-ack"
	LostSignalAck    Kind = "lost-signal-ack"
)

// These faults hit a process at a random time.
const (
	Deploy          Kind = "deploy"
	KillWorker      Kind = "kill-worker"
	FreezeWorker    Kind = "freeze-worker"
	KillLeader      Kind = "kill-leader"
	PauseLeader     Kind = "pause-leader"
	RollingRestart  Kind = "rolling-restart"
	PartitionLeader Kind = "partition-leader"
	KillOne         Kind = "kill-one"
)

// None is the name that selects no fault.
const None = "none"

// Info describes a kind.
type Info struct {
	Kind  Kind
	About string
	Fix   string
	// Includes has the simpler faults that this one can cause too, the simplest first. For example,
	// a task that loses its lease may continue in another process.
	Includes []Kind
	// Brief is the length of a short run in which the fault takes effect.
	Brief time.Duration
	// OfNodes is set for the faults that mainly test Fanfold.
	OfNodes bool
}

const (
	brief = 12 * time.Second
	// An answer is withheld for at most a third of the run, and a freeze has to outlast a lease.
	briefForWaits = 30 * time.Second
)

const (
	killFix = "A killed process runs no cleanup and loses its buffers, so the next attempt must finish the " +
		"half-done work: let a lock expire and wait while it is taken (sdk.Snooze), mark work as done last, and " +
		"give each effect an idempotency key."
	stallFix = "An old attempt can act at any time and delay its job, so neither a lookup nor the order of jobs " +
		"protects a write: make the write conditional, or pass a fencing token (sdk.Fence) or an idempotency " +
		"key (sdk.Key)."
	stopFix = "An attempt can stop between any two effects: do not skip or reject the rest because the first " +
		"write or a lock exists, mark work as done last, and give each effect an idempotency key (sdk.Key)."
	nodeFix = "While the cluster fails over, a call can time out although it took effect, and a task can run " +
		"twice: pass sdk.JobKey, sdk.SignalKey and sdk.Key, and repeat a call that times out."
)

func ofNodes(kind Kind, about string) Info {
	return Info{
		Kind: kind, About: about, Fix: nodeFix, Brief: briefForWaits, OfNodes: true,
		Includes: []Kind{Repeat, LostAck, LostSignalAck},
	}
}

// All has every kind after those that it includes.
var All = []Info{{
	Kind: Move, Brief: brief,
	About: "runs the next step in another process",
	Fix:   "Pass values between steps as their results, not in memory or in local files.",
}, {
	Kind: Repeat, Brief: brief, Includes: []Kind{Move},
	About: "drops a result, so that the step runs again",
	Fix: "Give each effect, and each job that a task submits, an idempotency key that is the same in every " +
		"attempt: the task's own (sdk.Key in Go), with a different suffix for each effect.",
}, {
	Kind: Stall, Brief: brief, Includes: []Kind{Move, Repeat},
	About: "lets an attempt run a step after it has lost its lease",
	Fix:   stallFix,
}, {
	Kind: Interruption, Brief: brief, Includes: []Kind{Move, Repeat, Stall},
	About: "cancels the context of a stalled attempt in the middle of a step",
	Fix:   stopFix,
}, {
	Kind: Drain, Brief: brief, Includes: []Kind{Move, Repeat, Interruption},
	About: "cancels the context in the middle of a step, as a shutdown does",
	Fix:   stopFix + " A stop is no failure of the work, so do not record it as one.",
}, {
	Kind: KillAfterSuccess, Brief: brief, Includes: []Kind{Move},
	About: "kills the worker just after a step's success is committed",
	Fix: "A step that has succeeded never runs again, so finish its effects before it returns: flush buffers, " +
		"and wait for the goroutines or threads that it has started.",
}, {
	Kind: Kill, Brief: brief, Includes: []Kind{Move, Repeat, KillAfterSuccess},
	About: "kills the worker in the middle of a step",
	Fix:   killFix,
}, {
	Kind: LostAck, Brief: briefForWaits,
	About: "stores a submission of the load, and withholds the answer",
	Fix:   "A submission that times out may have created its job, so give it a job key (sdk.JobKey).",
}, {
	Kind: LostSignalAck, Brief: briefForWaits,
	About: "stores a signal of the load, and withholds the answer",
	Fix: "A signal that times out may have arrived, so send it with a key (sdk.SignalKey) that is the same in " +
		"every try, and differs between signals.",
}, {
	Kind: Deploy, Brief: brief, Includes: []Kind{Move, Repeat, Drain, KillAfterSuccess, Kill},
	About: "replaces all workers: SIGTERM, and SIGKILL after 10 s",
	Fix: "After SIGTERM, keep the process and the resources of its handlers alive until the worker has stopped " +
		"(Worker.Run returns), and let a step whose work is unfinished return an error.",
}, {
	Kind: KillWorker, Brief: brief, Includes: []Kind{Move, Repeat, KillAfterSuccess},
	About: "kills a random worker",
	Fix:   killFix,
}, {
	Kind: FreezeWorker, Brief: briefForWaits, Includes: []Kind{Move, Repeat, Stall},
	About: "freezes a worker for longer than its lease",
	Fix:   stallFix,
},
	ofNodes(KillLeader, "kills the leader"),
	ofNodes(PauseLeader, "freezes the leader"),
	ofNodes(RollingRestart, "restarts each node in turn"),
	ofNodes(PartitionLeader, "cuts the leader off from the other nodes"),
	ofNodes(KillOne, "kills a random node"),
}

// Info returns the description of a kind, which must be one of All.
func (k Kind) Info() Info {
	return All[slices.IndexFunc(All, func(i Info) bool { return i.Kind == k })]
}

// Selection is the kinds that a run injects. The zero value selects all.
type Selection struct {
	Only  bool // only Kinds, which may be empty
	Kinds []Kind
}

// Has reports whether a kind is selected.
func (s Selection) Has(k Kind) bool { return !s.Only || slices.Contains(s.Kinds, k) }

// IsNone reports whether no kind is selected.
func (s Selection) IsNone() bool { return s.Only && len(s.Kinds) == 0 }

// LeftOut returns the kinds that are not selected.
func (s Selection) LeftOut() (kinds []Kind) {
	for _, info := range All {
		if !s.Has(info.Kind) {
			kinds = append(kinds, info.Kind)
		}
	}
	return kinds
}

// Parse returns the selection of a --nemesis flag, in its order. Only nil selects all, because an
// empty list usually comes from an empty variable.
func Parse(names []string) (Selection, error) {
	s := Selection{Only: names != nil}
	switch {
	case names == nil || slices.Equal(names, []string{None}):
		return s, nil
	case len(names) == 0:
		return s, errors.New("--nemesis is empty: name a fault, or none")
	}
	var known []string
	for _, info := range All {
		known = append(known, string(info.Kind))
	}
	for _, name := range names {
		name = strings.TrimSpace(name)
		if !slices.Contains(known, name) {
			return s, unknown(name, known)
		}
		if !slices.Contains(s.Kinds, Kind(name)) {
			s.Kinds = append(s.Kinds, Kind(name))
		}
	}
	return s, nil
}

func unknown(name string, known []string) error {
	if name == None {
		return errors.New("--nemesis none cannot be combined with a fault")
	}
	if name == "all" {
		return errors.New("leave out --nemesis to inject all faults")
	}
	if nearest := wording.Nearest(name, known); nearest != "" {
		return fmt.Errorf("unknown nemesis %q: did you mean %s?", name, nearest)
	}
	return fmt.Errorf("unknown nemesis %q: use %s or %s", name, strings.Join(known, ", "), None)
}

// Join lists kinds with a separator.
func Join(kinds []Kind, separator string) string {
	var names []string
	for _, k := range kinds {
		names = append(names, string(k))
	}
	return strings.Join(names, separator)
}
