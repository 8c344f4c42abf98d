// Package stepfault injects the faults of `fanfold chaos app` that are aimed at one step,
// submission or signal, which killing processes at random rarely hits. It runs in the nodes, so it
// works with every SDK.
//
// Each fault is one that a slow network or a frozen or crashed process can cause. None counts as an
// attempt.
package stepfault

import (
	"bytes"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
)

// Flag is the flag of the node command that names the [Dir].
const Flag = "aim"

const (
	// In the long run, these shares of a step's runs are repeated, and get one of the other faults.
	repeatOneIn = 20
	evictOneIn  = 6
	// evictionPause limits the stalls and moves at one point. Each delays a worker's other messages
	// by a commit.
	evictionPause = 200 * time.Millisecond
	// maxPoints limits the points of one task, since a step's name may contain an ID.
	maxPoints = 200
	// maxRemembered limits each cache.
	maxRemembered = 10_000
)

// Injector is the faults of one node. It implements api.Faults.
type Injector struct {
	dir      Dir
	kinds    appfault.Selection
	rotation []fault         // of the selected kinds
	draw     func(n int) int // a random number below n

	mu          sync.Mutex // guards what follows
	tallies     map[string]map[point]*tally
	graphs      map[string]*dag.Graph
	writes      map[fsm.Fence]write  // those that are not answered yet
	lastSession map[fsm.JobID]uint64 // where the job's latest step ran
	stalls      map[fsm.Fence]*stall
	durations   map[string]time.Duration // by task: of its latest stalled step
	interrupted map[fsm.TaskRef]bool     // until the next grant
	wakeUps     map[uint64]*time.Timer   // by session
	considered  map[string]time.Time     // when a submission of the workflow was last a candidate

	// For kills; see kill.go.
	targets   map[start]*target
	running   map[fsm.Fence]*running
	doomed    map[fsm.Fence]*running    // at most one for each target
	disturbed map[fsm.TaskRef]bool      // until the next grant
	streams   map[uint64]*engine.Stream // the latest of each session
	refused   time.Time                 // when a kill last had to wait

	// For kills after a success; see kill_after.go.
	successes    map[fsm.Fence]success // until they are acknowledged
	refusedAfter time.Time

	// For drains; see drain.go.
	drainable map[uint64]bool // by session
	toDrain   map[fsm.Fence]*running
	drained   map[fsm.TaskRef]bool // until the next step starts

	// For signals; see signal.go.
	signaled      map[string]bool // jobs
	skippedSignal time.Time       // when a signal was first passed over, because it was not its job's first

	// For signals beside long tasks; see long_tasks.go.
	longTasks map[string]bool       // those that were seen in a step beyond longStep
	sightings map[string]*sightings // by signal
}

// NewInjector returns an injector that follows the plan in dir.
func NewInjector(dir Dir) *Injector {
	kinds := dir.selection()
	return &Injector{
		dir:         dir,
		kinds:       kinds,
		rotation:    rotationOf(kinds),
		draw:        rand.IntN,
		tallies:     map[string]map[point]*tally{},
		graphs:      map[string]*dag.Graph{},
		writes:      map[fsm.Fence]write{},
		lastSession: map[fsm.JobID]uint64{},
		stalls:      map[fsm.Fence]*stall{},
		durations:   map[string]time.Duration{},
		interrupted: map[fsm.TaskRef]bool{},
		wakeUps:     map[uint64]*time.Timer{},
		considered:  map[string]time.Time{},
		targets:     map[start]*target{},
		running:     map[fsm.Fence]*running{},
		doomed:      map[fsm.Fence]*running{},
		streams:     map[uint64]*engine.Stream{},
		disturbed:   map[fsm.TaskRef]bool{},
		successes:   map[fsm.Fence]success{},
		drainable:   map[uint64]bool{},
		toDrain:     map[fsm.Fence]*running{},
		drained:     map[fsm.TaskRef]bool{},
		signaled:    map[string]bool{},
		longTasks:   map[string]bool{},
		sightings:   map[string]*sightings{},
	}
}

// point is a place in a task's code at which faults are aimed.
type point struct {
	step  string // of the graph
	entry string // of a function's journal: the latest one
}

// tally counts what has happened at a point.
type tally struct {
	term                       uint64
	results, passes, evictions int
	evicted                    time.Time
}

// tallyOf restarts in each term, because a failover may have lost the faults of the last one.
// Precondition: mu is held.
func (in *Injector) tallyOf(m *fsm.Machine, task string, at point) *tally {
	if in.tallies[task] == nil {
		remember(in.tallies, task, map[point]*tally{})
	}
	points := in.tallies[task]
	if points[at] == nil && len(points) >= maxPoints {
		at = point{}
	}
	if points[at] == nil {
		points[at] = new(tally)
	}
	t := points[at]
	if _, term := m.Applied(); term != t.term {
		*t = tally{term: term, evictions: t.evictions}
	}
	return t
}

// DropLease is for cluster.Config. It drops the first result of each step and some later ones, so
// that their handlers run twice.
func (in *Injector) DropLease(m *fsm.Machine, task fsm.TaskRef, entry string) bool {
	step := in.stepOf(m, task)
	if step == nil || spares(step) || !in.kinds.Has(appfault.Repeat) {
		return false
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.drained[task] { // a repeat would finish the work that the drain has left undone
		return false
	}
	t := in.tallyOf(m, step.Task, point{step.Name, entry})
	t.results++
	drops := t.results == 1 || in.draw(repeatOneIn) == 0
	if drops {
		remember(in.disturbed, task, true)
	}
	return drops
}

// Spares reports whether a task gets no aimed fault, because a lost worker would not repeat it either.
func (in *Injector) Spares(m *fsm.Machine, task fsm.TaskRef) bool {
	step := in.stepOf(m, task)
	return step != nil && spares(step)
}

func spares(step *dag.Step) bool {
	return step.Options.AtMostOnce || step.Options.Retry.CrashLimit == 1
}

// stepOf returns nil if the job is gone.
func (in *Injector) stepOf(m *fsm.Machine, task fsm.TaskRef) *dag.Step {
	v := m.View()
	defer v.Close()
	var encoded bytes.Buffer
	if v.JobGraph(&encoded, task.Job) != nil {
		return nil
	}
	graph := in.decode(encoded.Bytes())
	if graph == nil || int(task.Step) >= graph.Len() {
		return nil
	}
	return &graph.Steps[task.Step]
}

// decode returns nil for an invalid graph.
func (in *Injector) decode(encoded []byte) *dag.Graph {
	in.mu.Lock()
	defer in.mu.Unlock()
	if graph := in.graphs[string(encoded)]; graph != nil {
		return graph
	}
	graph, err := dag.Decode(encoded)
	if err != nil {
		return nil
	}
	remember(in.graphs, string(encoded), graph)
	return graph
}

// remember adds to a cache. Forgetting only makes the aim worse.
func remember[K comparable, V any](cache map[K]V, key K, value V) {
	if len(cache) >= maxRemembered {
		clear(cache)
	}
	cache[key] = value
}
