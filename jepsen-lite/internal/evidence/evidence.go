// Package evidence defines the input and output of the checkers: the [Evidence] that
// a run collects, and the [Verdict] on each invariant.
package evidence

import (
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/committedlog"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// Parked is the name of a workflow that no worker runs, on purpose. Its jobs cannot starve.
const Parked = "chaos.parked"

// Evidence is everything that is known of a run when its processes have ended.
type Evidence struct {
	Dir    string // the run's artifact directory
	Ops    []history.Op
	Ledger *committedlog.Ledger
	// Final is the state hash of each node at one common index, after healing.
	Final      map[string]string
	FinalIndex uint64
	Counters   *apiv1.Counters
	Faults     []Fault
	// Lives are the processes of the workers.
	Lives []Life
	// Exits describes the processes that exited unexpectedly.
	Exits []string
	// Samples are the nodes' status reports during the run, in time order.
	Samples []Sample
	// Probes are state hashes taken during the run.
	Probes []Probe
	// Lag is the longest scheduling delay of the runner. A lag near the election timeout means that
	// the machine was overloaded.
	Lag time.Duration
	// Slow is the longest latency of a successful status request.
	Slow time.Duration
	// Moves is set if the workload itself transfers leadership.
	Moves bool
	// Strained is set if the leader must stay even on an overloaded machine.
	Strained bool
	// Output is what was found in the logs of the processes.
	Output Output
	// Vitals is each node's resource use before the load and after the run.
	Vitals []NodeVitals
	// Settled holds the liveness verdicts for the time after healing.
	Settled  []Verdict
	Duration time.Duration
	// Start is time zero for Ops and Faults. Load is the time after Start at which the load ended.
	Start time.Time
	Load  time.Duration
	// Submissions are counted by the checkers.
	Submissions Submissions
}

// Sample is one status report of a node.
type Sample struct {
	At   time.Duration `json:"at"`
	Node string        `json:"node"`
	// Disk counts how often the node's disk was replaced before.
	Disk int `json:"disk"`
	// Leader is the leader's ID as this node knows it.
	Leader  string `json:"leader"`
	Term    uint64 `json:"term"`
	Applied uint64 `json:"applied"` // index
	Flushed uint64 `json:"flushed"` // index up to which the state is durable
}

// Probe is the hash of a node's state at an index.
type Probe struct {
	Node  string `json:"node"`
	Index uint64 `json:"index"`
	Hash  string `json:"hash"`
}

// Output is what was found in the logs of the processes of a run.
type Output struct {
	Lines int // number of lines read
	// Alarms are the lines that report a panic, a data race or a fatal error.
	Alarms []string
	// Installs counts the snapshots installed, by node.
	Installs map[string]int
}

// Installed returns the number of snapshots that all nodes installed.
func (o Output) Installed() (n int) {
	for _, k := range o.Installs {
		n += k
	}
	return n
}

// Vitals is the resource use of a process. Files and Sockets are 0 on systems without /proc.
type Vitals struct {
	PID        int   `json:"pid"`
	UnixMS     int64 `json:"unix_ms"`
	Goroutines int   `json:"goroutines"`
	Files      int   `json:"files"`
	Sockets    int   `json:"sockets"`
}

// NodeVitals is a node's resource use before and after a run, and its disk usage by directory.
type NodeVitals struct {
	Node   string           `json:"node"`
	Before Vitals           `json:"before"`
	After  Vitals           `json:"after"`
	Bytes  map[string]int64 `json:"bytes"`
}

// Fault is one fault that a nemesis injected.
type Fault struct {
	Nemesis string        `json:"nemesis"`
	Target  string        `json:"target"`
	Begin   time.Duration `json:"begin"`
	End     time.Duration `json:"end"`
	// Effect describes the observed effect, or is "" for none. A run is inconclusive if one of its
	// nemeses never had an effect.
	Effect string `json:"effect"`
	// Reachable is set if the fault does not excuse a live worker's loss of its tasks.
	Reachable bool `json:"reachable,omitempty"`
}

// Life is one process of a worker.
type Life struct {
	Worker  string
	PID     int
	Began   time.Time
	Stopped time.Time // when it was asked to shut down; zero if it was not
	Ended   time.Time // when it exited or was killed; zero if it has not
}

// StoppedBy reports whether the process had been asked to shut down at a time.
func (l Life) StoppedBy(at time.Time) bool { return !l.Stopped.IsZero() && !l.Stopped.After(at) }

// EndedBy reports whether the process had ended at a time.
func (l Life) EndedBy(at time.Time) bool { return !l.Ended.IsZero() && !l.Ended.After(at) }

// Verdict is the result of checking one invariant. Count is the number of cases checked.
type Verdict struct {
	ID    string `json:"id"`   // S1, A4 ...
	Rule  string `json:"rule"` // in one sentence
	Count int    `json:"count"`
	// Broken says in a user's words that the rule was violated. It is optional.
	Broken string `json:"-"`
	// Violations describes the first 20 violations, with IDs and log indexes.
	Violations []string `json:"violations,omitempty"`
	// Total is how many violations there were in all.
	Total int `json:"total"`
}

// maxViolations limits the descriptions that a verdict keeps.
const maxViolations = 20

// Violate adds a violation.
func (v *Verdict) Violate(text string) {
	v.Total++
	if len(v.Violations) < maxViolations {
		v.Violations = append(v.Violations, text)
	}
}

// Violation returns the sentence that announces the violations, without a period.
func (v *Verdict) Violation() string {
	if v.Broken != "" {
		return v.Broken
	}
	return `the rule "` + v.Rule + `" was violated`
}

// Held reports whether there was no violation.
func (v *Verdict) Held() bool { return v.Total == 0 }

// Idle reports whether the run did not exercise the invariant.
func (v *Verdict) Idle() bool { return v.Total == 0 && v.Count == 0 }

// Submissions counts the idempotency keys of submitted jobs by their outcome in the log.
type Submissions struct {
	Acked      int `json:"acked"`
	Lost       int `json:"lost"`       // acknowledged, but missing from the log or unfinished
	Duplicated int `json:"duplicated"` // more than one job
	Unexpected int `json:"unexpected"` // jobs that nobody submitted
	Recovered  int `json:"recovered"`  // no client learned the outcome, and the job is in the log
	Never      int `json:"never"`      // no client learned the outcome, and the job is not in the log
	Refused    int `json:"refused"`
	// RepeatedTasks counts the tasks that were dispatched again after a lost lease, and Repeated
	// their jobs. Unlike the other counts, they include jobs without a key, such as child jobs.
	Repeated      int `json:"repeated"`
	RepeatedTasks int `json:"repeated_tasks"`
}

// Jobs returns the jobs of the final state that match a filter.
func (e *Evidence) Jobs(filter fsm.JobFilter) (all []*fsm.JobView) {
	v := e.Ledger.Machine.View()
	defer v.Close()
	for after := (fsm.JobID{}); ; {
		page, next, err := v.Jobs(filter, after, 1000)
		if err != nil {
			return all
		}
		all = append(all, page...)
		if next.IsZero() {
			return all
		}
		after = next
	}
}
