package sdktest

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
)

// The kinds of fault, in the order in which they are explored. [Explore] describes them. Replay can
// inject a basic one anywhere.
var (
	basicKinds = []string{"crash", "retry", "fail", "cancel", "cancel-before", "redrive"}
	faultKinds = append(slices.Clip(basicKinds), "stall", "lost-response", "lost-ack", "drain")
)

// place is the part of a job that a point is an execution of.
type place struct {
	path string // through child jobs
	origin
	submission  bool // by a handler
	pure        bool // has no effect of its own, like the body of a function
	lastAttempt bool
	atMostOnce  bool
}

// origin says what has started a job or one of its ancestors.
type origin struct {
	compensation bool
	submitted    string // the workflow of a job that a handler has submitted
	runsOnce     bool   // the task fails if its worker is lost; set only with submitted
}

// suits reports whether a check can be expected to pass under a fault. It gets only the error of
// the job under test, so it cannot tell that a job which a handler has submitted was made to fail.
func (p place) suits(kind string) bool {
	if p.submitted == "" || p.submission || kind == "drain" { // a drain fails no job
		return true
	}
	losesWorker := kind == "crash" || kind == "stall"
	return (losesWorker && !p.runsOnce) || (kind == "retry" && !p.lastAttempt)
}

// admits reports whether a kind of fault can be injected at the place.
func (p place) admits(kind string) bool {
	if p.submission {
		return kind == "lost-ack" && !p.lastAttempt
	}
	switch kind {
	case "crash", "retry":
		return true
	case "stall":
		return !p.pure
	case "lost-response":
		return !p.pure && !p.compensation && !p.lastAttempt
	case "lost-ack":
		return false
	case "drain":
		return !p.pure && !p.atMostOnce
	}
	// A compensation that fails for good needs an operator, which no check could accept.
	return !p.compensation
}

// point is one execution of a place.
type point struct {
	place
	nth int // from 1
}

func (p point) String() string {
	if p.nth > 1 {
		return fmt.Sprintf("%s#%d", p.path, p.nth)
	}
	return p.path
}

var faultSyntax = regexp.MustCompile(`^[^\s:]+:(` + strings.Join(faultKinds, "|") + `)$`)

// plan is the schedule of faults of one run, and the points that the run has reached.
type plan struct {
	schedule []string // point:kind

	mu        sync.Mutex // guards what follows
	fired     []string
	counts    map[string]int
	reached   []point // since the last fault
	redrive   bool
	runs      map[work]int
	effective []fault
	gaps      []string // for the verdict
	// stalledInSaga is the path of a stalled attempt that a compensation may overtake, or "".
	stalledInSaga string
}

// fault is what happens at a point. Its kind is "" if nothing does.
type fault struct {
	point
	kind string
}

func newPlan(schedule []string) *plan {
	return &plan{schedule: schedule, counts: map[string]int{}, runs: map[work]int{}}
}

// reach records an execution and returns the fault to inject.
func (p *plan) reach(where place) fault {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts[where.path]++
	at := point{where, p.counts[where.path]}
	for _, scheduled := range p.schedule {
		kind, ok := strings.CutPrefix(scheduled, at.String()+":")
		if ok && (slices.Contains(basicKinds, kind) || where.admits(kind)) {
			p.fired = append(p.fired, scheduled)
			p.reached = nil
			p.redrive = p.redrive || kind == "redrive"
			return fault{at, kind}
		}
	}
	p.reached = append(p.reached, at)
	return fault{point: at}
}

// work is what must have its effect only once.
type work struct{ path, task, key string }

// noteRun records that a handler or step has really run.
func (p *plan) noteRun(w work) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.runs[w]++
}

// noteEffect records that a fault has done what its kind says.
func (p *plan) noteEffect(f fault) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.effective = append(p.effective, f)
}

// noteGap records what a fault could not test in the step with that path.
func (p *plan) noteGap(path, what string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.gaps = append(p.gaps, itemNumber.ReplaceAllString(path, "")+" "+what)
}

func (p *plan) noteStallInSaga(path string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stalledInSaga = path
}

// tookEffect reports whether all faults have done so.
func (p *plan) tookEffect() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return len(p.effective) == len(p.schedule)
}

func (p *plan) String() string { return strings.Join(p.schedule, ",") }

// takeRedrive reports once that the failed job is to be retried. p may be nil.
func (p *plan) takeRedrive() (redrive bool) {
	if p != nil {
		p.mu.Lock()
		defer p.mu.Unlock()
		redrive, p.redrive = p.redrive, false
	}
	return redrive
}

// unfired returns the faults whose points the run did not reach.
func (p *plan) unfired() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(p.schedule), func(f string) bool { return slices.Contains(p.fired, f) })
}
