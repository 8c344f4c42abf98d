package workflowmodel

import (
	"cmp"
	"slices"

	"github.com/fanfold/fanfold/dag"
)

// world is the state of the model during one replay of a history.
type world struct {
	now          int64
	jobs         []*job
	byName       map[string]*job
	leases       []*lease
	signals      []*signal // all that were accepted, in order
	pausedQueues map[string]bool
	usedKeys     map[string]*task // the latest one with each key
	standing     map[string]bool  // idempotency keys of the tasks whose effects are not compensated
	seen         map[string]JobState
	graphs       map[string]*dag.Graph // decoded, by text; shared by all replays of a history
	sequence     int                   // orders the waits for signals
	changed      bool                  // the current scan has changed something

	round, explained   int             // progress: the current round, and the events matched in it
	choices            map[point]int   // the choices of this replay that differ from the default
	options            []option        // the alternatives that this replay has passed over
	asked              map[string]int  // choice points of each job so far in this round
	failing            map[string]bool // the jobs that are seen to fail in this round
	flush              bool
	overdue, postponed map[any]bool // see soon
	lagging            map[any]bool // postponed after an earlier command of this round
}

func newWorld(choices map[point]int, graphs map[string]*dag.Graph) *world {
	return &world{
		byName: map[string]*job{}, pausedQueues: map[string]bool{}, usedKeys: map[string]*task{},
		standing: map[string]bool{}, seen: map[string]JobState{}, choices: choices,
		postponed: map[any]bool{}, lagging: map[any]bool{}, graphs: graphs, asked: map[string]int{},
	}
}

func (w *world) graph(doc []byte) *dag.Graph {
	if w.graphs[string(doc)] == nil {
		w.graphs[string(doc)] = decode[*dag.Graph](doc)
	}
	return w.graphs[string(doc)]
}

type job struct {
	name, state, version, queue   string
	decisions                     map[string]any // values of conditions, by expression
	graph                         *dag.Graph
	steps                         []*step
	input, result                 any
	entity                        *Command // its latest submission with a signal
	progressed                    bool     // it has consumed a signal, or was sent a further one
	parent                        *step
	compensation, compensates     *job
	origin                        *job           // the first job in the chain that passed its signals on to this one
	fixed                         map[string]any // condition values behind the results that a fork inherited
	retried                       bool
	alone                         bool // a user has retried it while it was not a top-level job
	betweenRuns                   bool // it has continued as new, and the next run has not started
	polls                         bool // a compensation job that has had to wait for a worker
	lastPass                      bool // the scan's last pass, in which no step yields
	paused, purged, begun         bool
	endPostponed                  bool // its end waits for a resume or a later entry
	compensable                   bool
	wasStuck                      bool // its compensation failed after it ended, which released its unique key
	unwind, unwound               bool // all its effects must be compensated; all have been
	reverted                      bool // compensation has undone an effect, so its result is void
	whole                         bool // a compensation job for a whole job, not just for race losers
	pauseBefore                   []string
	startAt, startBy, startWithin int64
	clockStart                    int64 // when its timeout started
	timeout, deadline, pausedAt   int64
}

type stepState int

const (
	blocked   stepState = iota
	delayed             // waits for its time
	heldBack            // would start child jobs, but its job is paused
	active              // has tasks or child jobs, or waits for a signal
	succeeded           // this and the following states are "done"
	skipped             // by a condition, or for lack of an input
	dropped             // failed or was canceled, and a race went on without it
)

type step struct {
	*dag.Step
	job   *job
	needs []*step
	races []*step // the races that alone need this step, innermost first
	run
	ownInput    *any
	maxParallel uint32
	tolerate    *int
	unwound     bool  // a compensation job has covered it
	examined    bool  // a race loser that was already considered for compensation
	lostTo      *step // the race that it lost
	inherited   bool  // a fork has copied its result
	undoes      *step // in a compensation job, the step that it compensates
}

// run is the part of a step that is reset when it starts over.
type run struct {
	state                      stepState
	began, failed, compensated bool
	dueAt, waitLimit           int64 // dueAt stays set after the delay has elapsed
	// yielded reports that the step has let the other steps go first; see yields.
	yielded       bool
	interrupted   bool // its signal returns to the buffer when the run ends
	discardedThen int  // the number of discarded items when the last task died
	waitingSince  int
	tasks         []*task
	earlier       []*task    // the tasks of a fold before it started over, whose keys are reused
	afterMap      bool       // a restarted fold that waits for its whole map instead of streaming
	winners       []dag.Expr // of a race
	items         []any
	result        any
	signal        *signal
	last          *task // the task that died last
}

type taskState int

const (
	ready taskState = iota
	running
	backoff
	waiting // a fold node that waits for its inputs
	ok
	dead
	discarded
)

// task is the one task of a plain step, an item of a map, a node of a fold, or a child job.
type task struct {
	state                      taskState
	name, key                  string
	shard                      uint64
	input, result              any
	attempts, crashes          uint32
	firstAt, dueAt, queueLimit int64
	leases                     []*lease
	unknown                    bool // an attempt ended without a known outcome
	ran                        bool // it has had a lease
	saved                      bool
	fatal                      bool // its death failed the step
	child                      *job
	settling                   bool    // its child job failed, and the step waits for the compensation
	reopen                     bool    // its child job was compensated
	parts                      []*task // for a fold node, the tasks whose results it combines
	undoes                     *task
}

type lease struct {
	step              *step
	task              *task
	grantedAt, limit  int64
	returned, revoked bool
}

func (l *lease) live() bool { return slices.Contains(l.task.leases, l) }

func (s *step) done() bool { return s.state >= succeeded }

func allDone(steps []*step) bool {
	return !slices.ContainsFunc(steps, func(s *step) bool { return !s.done() })
}

func (s *step) hasChildren() bool {
	return s.Kind == dag.StepJob || s.Kind == dag.StepJobs || s.Kind == dag.StepExpand || s.Kind == compensateChildren
}

func (s *step) hasItems() bool { return s.Kind == dag.StepMap || s.Kind == dag.StepJobs }

func (s *step) queue() string { return cmp.Or(s.Options.Queue, s.job.queue, "default") }

func (s *step) parallel() int { return int(cmp.Or(s.maxParallel, s.Options.MaxParallel, 1000)) }

func (s *step) count(state taskState) (n int) {
	for _, t := range s.tasks {
		if t.state == state {
			n++
		}
	}
	return n
}

// merging counts the running fold nodes that combine the results of other nodes. They start
// regardless of the step's parallelism, and do not displace a leaf admitted at the same moment.
func (s *step) merging() (n int) {
	for _, t := range s.tasks {
		if t.state == running && s.Kind == dag.StepFold && t.shard>>48 > 1 {
			n++
		}
	}
	return n
}

// inputOf is the input of the next attempt: a plain task sees the job's current input.
func (s *step) inputOf(t *task) any {
	switch {
	case s.ownInput != nil:
		return *s.ownInput
	case s.Kind == dag.StepTask && s.undoes == nil:
		return s.job.eval(s.Input)
	}
	return t.input
}

func (j *job) step(name string) *step {
	for _, s := range j.steps {
		if s.Name == name {
			return s
		}
	}
	return nil
}

func (j *job) ended() bool { return j.state != "RUNNING" }

func (w *world) unused(name string) string {
	for w.byName[name] != nil {
		name += "'"
	}
	return name
}

func (w *world) newJob(name string, g *dag.Graph, input any) *job {
	j := &job{name: name, state: "RUNNING", graph: g, input: input, decisions: map[string]any{}, fixed: map[string]any{}}
	j.origin = j
	for i := range g.Steps {
		s := &step{Step: &g.Steps[i], job: j}
		s.needs = j.refs(s.reads()...)
		for _, name := range s.After {
			s.needs = append(s.needs, j.step(name))
		}
		j.steps = append(j.steps, s)
	}
	j.compensable = w.compensable(g)
	j.findRegions()
	w.jobs = append(w.jobs, j)
	w.byName[name] = j
	w.changed = true
	return j
}

// settle scans all jobs until nothing changes. If withinEntry is set, a job's reaction to another
// job may be postponed (see soon).
func (w *world) settle(withinEntry bool) {
	w.sequence++
	w.flush = !withinEntry
	clear(w.postponed)
	for scans := 0; scans == 0 || w.changed; scans++ {
		w.changed = false
		if scans > 10_000 {
			differ("the model does not become idle")
		}
		for i := 0; i < len(w.jobs); i++ {
			if j := w.jobs[i]; !j.purged {
				w.advanceJob(j)
			}
		}
	}
}

// soon reports whether an event that the cluster may defer to a later entry happens now. what
// identifies the event, and usuallyLater selects the default choice.
func (w *world) soon(j *job, what any, usuallyLater bool) bool {
	if _, asked := w.postponed[what]; !asked && !w.flush {
		w.postponed[what] = (w.choose(j, 2) == 0) == ((usuallyLater || w.lagging[what]) && !w.overdue[what])
		w.lagging[what] = w.postponed[what]
	}
	return !w.postponed[what]
}

func (w *world) finishRound() {
	w.settle(false)
	for w.fireTimers() {
		w.settle(false)
	}
}

func (w *world) advanceJob(j *job) {
	w.compensate(j)
	if j.ended() || j.startAt != 0 {
		return
	}
	if j.compensates != nil && !j.begun {
		held := w.workerHolds(j.compensates)
		j.polls = j.polls || held
		if held || (j.polls && !w.soon(j, &j.polls, true)) {
			return
		}
		j.polls = false
	}
	if j.betweenRuns && !w.soon(j, &j.betweenRuns, true) {
		return
	}
	j.begun, j.betweenRuns = true, false
	mayYield := len(j.pauseBefore) > 0 || j.hasQuorumRace()
	w.advanceSteps(j)
	if mayYield {
		j.lastPass = true
		w.advanceSteps(j)
		j.lastPass = false
	}
	if j.ended() || w.deliverSignal(j) || !allDone(j.steps) {
		return
	}
	if j.compensating() {
		j.endPostponed = true
		return
	}
	again := j.graph.Again
	j.endPostponed = j.endPostponed || (j.paused && w.choose(j, 2) == 1) // the pause may have held up a race loser
	if (j.paused && (again != nil || (j.endPostponed && w.staysPaused(j)))) || (j.endPostponed && !w.soon(j, &j.endPostponed, true)) {
		return
	}
	consumed := false
	for _, s := range j.steps {
		if s.interrupted {
			s.signal.taken = false
			s.signal = nil
			s.interrupted = false
		}
		consumed = consumed || s.signal != nil
	}
	j.progressed = j.progressed || consumed
	if again != nil && !w.soon(j, j, false) {
		return
	}
	fails := func(c dag.Condition) bool { return j.lacks(c.Of) || !holds(c, j.eval(c.Of)) }
	if again == nil || slices.ContainsFunc(again.When, fails) || j.lacks(again.Input) {
		j.result = j.eval(j.graph.Output)
		w.end(j, "SUCCESS")
	} else if j.stuck() {
		w.end(j, "FAILURE")
	} else {
		j.betweenRuns = !consumed
		j.input = j.eval(again.Input)
		j.compensation = nil
		w.changed = true
		for _, s := range j.steps {
			*s = step{Step: s.Step, job: j, needs: s.needs, races: s.races}
		}
		clear(j.decisions)
		j.endPostponed = false
		w.startClock(j)
	}
}

func (w *world) advanceSteps(j *job) {
	changed := w.changed
	for again := true; again; {
		w.changed = false
		for _, s := range j.steps {
			if !j.ended() && !s.done() {
				w.advanceStep(s)
			}
		}
		again = w.changed
		changed = changed || again
	}
	w.changed = changed
}

// yields reports whether a ready step lets the other steps go first. The order is unspecified
// between a step that the job pauses before and a step with child jobs, and between a map and a
// quorum race that fails at once.
func (w *world) yields(s *step) bool {
	j := s.job
	held := len(j.pauseBefore) > 0 && (s.hasChildren() || slices.Contains(j.pauseBefore, s.Name))
	if j.lastPass || (!held && !(s.hasItems() && j.hasQuorumRace())) {
		return false
	}
	s.yielded = s.yielded || w.choose(j, 2) == 1
	return s.yielded
}

func (j *job) hasQuorumRace() bool {
	return slices.ContainsFunc(j.steps, func(s *step) bool { return s.Kind == dag.StepSome && s.need() > 1 && !s.done() })
}

// staysPaused reports whether a paused job with nothing left to do waits for its resumption. It
// ends by itself if a child job that the pause had held back has lost a race.
func (w *world) staysPaused(j *job) bool {
	return !slices.ContainsFunc(j.steps, func(s *step) bool { return s.hasChildren() && s.lostTo != nil }) || w.choose(j, 2) == 0
}

func (w *world) startClock(j *job) {
	if j.timeout > 0 {
		j.clockStart = max(w.now, j.startAt)
		j.deadline = j.clockStart + j.timeout
	}
}

func (w *world) end(j *job, state string) {
	if j.ended() {
		return
	}
	j.state = state
	j.unwind = state != "SUCCESS"
	j.paused = false
	j.pauseBefore = nil
	w.changed = true
	for _, s := range j.steps {
		w.stop(s)
	}
	if state == "SUCCESS" {
		w.handOverSignals(j)
	}
}

// stop cancels what a step has under way.
func (w *world) stop(s *step) {
	for _, t := range s.tasks {
		if (t.state == running || (t.state == ready && s.state == active)) && t.child != nil && !s.Options.Detached && s.undoes == nil {
			w.end(t.child, "CANCELED")
		}
		// After a retry, a task that has run can be blocked. The job's end cancels it, but a race skips it.
		blockedAtEnd := s.Kind == dag.StepTask && s.state == blocked && s.job.ended()
		queued := t.state == ready && (s.state == active || blockedAtEnd)
		if s.Undo != nil && t.ran && (queued || t.state == backoff) {
			// A retry can decide a race at once, before or after it has queued the loser.
			justRetried := s.Kind == dag.StepTask && t.firstAt == 0 && !s.job.ended()
			t.unknown = t.unknown || !justRetried || w.choose(s.job, 2) == 0
		}
		if t.state == running || t.state == backoff {
			t.unknown = t.unknown || len(t.leases) > 0
			t.state, t.leases = ready, nil
		}
	}
}

// fireTimers fires what is due, in any order.
func (w *world) fireTimers() bool { return w.fire(w.timersOf) }

func (w *world) fire(timersOf func(*job, func(at *int64, fire func()))) (fired bool) {
	for {
		var due []func()
		timer := func(at *int64, fire func()) {
			if *at != 0 && *at <= w.now {
				due = append(due, func() { *at = 0; fire() })
			}
		}
		// Every order is allowed. Starting with the jobs that were seen to fail shortens the search.
		for _, failed := range []bool{true, false} {
			for _, j := range w.jobs {
				if !j.ended() && w.failing[j.name] == failed {
					timersOf(j, timer)
				}
			}
		}
		if len(due) == 0 {
			return fired
		}
		due[w.choose(nil, len(due))]()
		w.settle(true)
		fired = true
	}
}

func (w *world) timersOf(j *job, timer func(at *int64, fire func())) {
	timer(&j.startAt, func() {})
	timer(&j.startBy, func() { w.end(j, "CANCELED") })
	for _, s := range j.steps {
		if due := s.dueAt; s.state == delayed {
			timer(&due, func() { w.activate(s) })
		}
		for _, t := range s.tasks {
			if t.state == backoff {
				timer(&t.dueAt, func() { t.state = ready })
			}
			for _, l := range t.leases {
				timer(&l.limit, func() { w.attemptEnded(l, &Command{Verb: "silent"}) })
			}
		}
	}
	if j.paused {
		return
	}
	timer(&j.deadline, func() { w.end(j, "FAILURE") })
	for _, s := range j.steps {
		if s.state != active || s.closed() {
			continue
		}
		timer(&s.waitLimit, func() { w.signalTimedOut(s) })
		for _, t := range s.tasks {
			timer(&t.queueLimit, func() { w.end(j, "CANCELED") })
		}
	}
	w.retryTimersOf(j, timer)
}

// retryTimersOf lists the retry deadlines of the tasks that wait in their queue.
func (w *world) retryTimersOf(j *job, timer func(at *int64, fire func())) {
	for _, s := range j.steps {
		for _, t := range s.tasks {
			if deadline := s.Options.Retry.DeadlineMS; deadline > 0 && !j.paused &&
				s.state == active && t.state == ready && t.firstAt != 0 {
				timer(new(t.firstAt+deadline+1), func() {
					t.unknown = t.unknown || s.Undo != nil
					s.die(t)
				})
			}
		}
	}
}

// expireRetries fires the deadlines of the tasks that a command has just returned to their queue.
func (w *world) expireRetries() { w.fire(w.retryTimersOf) }
