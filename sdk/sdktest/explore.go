package sdktest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/fanfold/fanfold/sdk"
)

// Scenario is the fresh state of one run of [Explore].
type Scenario[Out any] struct {
	// Options give the run its handlers, usually by [Register] with new test doubles.
	Options []Option
	// Check receives the job's result or error after the job and its compensation have finished.
	// It returns an error if the application is in a state that must never occur.
	Check func(out Out, err error) error
}

// Counterexample is a schedule of faults that breaks a check.
type Counterexample struct {
	Schedule string // for [Replay]; empty if the check fails without any fault
	Err      error  // from the check, or why the job could not finish
}

func (c *Counterexample) Error() string {
	if c.Schedule == "" {
		return fmt.Sprintf("the check fails without any fault: %v", c.Err)
	}
	return fmt.Sprintf("the faults %q break the check: %v\nto run only this schedule, add the option sdktest.Replay(%[1]q)", c.Schedule, c.Err)
}

// Explore runs a workflow once without faults and then once for each failure point, and calls the
// scenario's check after each run. It fails the test with the first schedule of faults that breaks
// the check. setup is called before each run.
//
// A fault is written step:kind, as in "charge:crash". The kinds are:
//
//   - crash: the worker is lost after the handler has run, before it reports.
//   - retry: the handler runs, but the attempt fails with a retryable error.
//   - fail: the step fails permanently without running.
//   - cancel: the job is canceled after the handler has run, before it reports.
//   - cancel-before: the job is canceled after the step is dispatched, before the handler runs.
//   - redrive: like fail, and then the failed job is retried, unless that needs [sdk.Answers].
//   - stall: the attempt loses its lease before its handler or step runs, and runs once the job has
//     finished without it. Its context is still live, unless the task must not overlap, as in a
//     saga. A further run then also cancels the job.
//   - lost-response: the handler runs, the attempt fails, and the job is canceled in the backoff.
//   - lost-ack: a job that a handler submits with [sdk.ClientOf] is stored, but the answer is
//     withheld until the call gives up, for at most a minute. The point is written step@submit.
//   - drain: the context of a running handler or step is canceled with [sdk.ErrDraining], as at a
//     deploy. At-most-once tasks never get it.
//
// A durable function has a point for each step, as in "order/charge", and one for each of its
// attempts, which end when it waits.
//
// Steps that run only after a fault, such as compensations, get a second fault. Compensations, and
// jobs that a handler submits, get only the faults that they can survive: crash, retry, stall and
// drain. See also [Depth] and [SkipFaults]. The restrictions of [Run] apply.
//
// A drain comes at the handler's first call of its context's Err or Done, or after 8 ms if that is
// sooner. Its next attempt is drained later: at the next call, or after twice the time. From the 32nd
// call on, the count doubles too. That repeats until an attempt succeeds, for at most a tenth of the
// job's timeout or of a pending timer. Calls on a derived context are not counted, so test doubles that
// get one must take some time.
//
// The check waits for the jobs that handlers have submitted, for up to two minutes after their start
// times, or two seconds with [RealTime]. Afterwards each durable function is replayed, and fails the
// test if it acts differently. The handlers of each [sdk.Fold] are called again, with a warning if the
// result depends on the grouping of the items.
//
// Explore logs what it has covered, which go test -v shows: a row for each step, and a verdict that
// names the gaps. All workers share the handlers of one setup, so it cannot find a step that relies
// on what another has left in the process.
func Explore[In, Out any](t *testing.T, unit sdk.Submittable[In, Out], in In, setup func() Scenario[Out], opts ...Option) {
	t.Helper()
	if found := TryExplore(t, unit, in, setup, opts...); found != nil {
		t.Fatalf("sdktest: %v", found)
	}
}

// exploreRuns limits the schedules of one exploration, which take tens of milliseconds each.
const exploreRuns = 5000

// TryExplore is like [Explore], but returns the counterexample, or nil if there is none.
func TryExplore[In, Out any](t *testing.T, unit sdk.Submittable[In, Out], in In, setup func() Scenario[Out], opts ...Option) *Counterexample {
	t.Helper()
	config := newScript(opts)
	if config.err != nil {
		t.Fatalf("sdktest: %v", config.err)
	}
	schedules := [][]string{nil}
	if config.plan != nil {
		schedules[0] = config.plan.schedule
	}
	explored := map[string]bool{} // paths
	covered := newCoverage()
	for i := 0; i < len(schedules); i++ {
		p := newPlan(schedules[i])
		err := runScenario(t, unit, in, setup, opts, p, covered)
		switch missed := p.unfired(); {
		case err != nil:
			return &Counterexample{Schedule: p.String(), Err: err}
		case config.plan != nil && len(missed) > 0:
			t.Fatalf("sdktest: the run never reached the faults %q", missed)
		case config.plan != nil:
			config.warnIfIneffective(t, p)
			return nil
		case i == 0 && len(p.reached) == 0:
			t.Fatal("sdktest: the job ran no task, so there is nothing to explore")
		case len(missed) == 0:
			schedules = append(schedules, config.extend(p, explored)...)
		}
		if len(schedules) > exploreRuns {
			t.Fatalf("sdktest: there are more than %d schedules: use a smaller input, a lower Depth or SkipFaults", exploreRuns)
		}
	}
	config.logf(t, "coverage of all runs:\n%s", covered.table())
	if len(covered.unreached) > 0 {
		config.logf(t, "warning: the faults %s never fired, because their runs took another course",
			someOf(covered.unreached))
	}
	for _, skipped := range config.skip {
		if path, _, hasPath := strings.Cut(skipped, ":"); hasPath && !explored[path] {
			config.logf(t, "warning: SkipFaults names the step %s, which no run has reached", path)
		}
	}
	config.logf(t, "%s", covered.verdict(config))
	config.logf(t, "Not tried: simultaneous attempts, a crash inside a handler, and state in a process "+
		"(use `fanfold chaos app`).")
	return nil
}

// runScenario runs one schedule, and returns what makes it a counterexample.
func runScenario[In, Out any](
	t *testing.T, unit sdk.Submittable[In, Out], in In, setup func() Scenario[Out], opts []Option,
	p *plan, covered *coverage,
) (err error) {
	t.Helper()
	config := newScript(opts)
	var s *script
	var r result[Out]
	// recheck calls handlers again, so it follows the check. It needs a bubble without a cluster.
	recheck := func(t *testing.T) {
		if err != nil || s == nil {
			return
		}
		for _, gap := range s.checkFolds(t, r.folds) {
			covered.gaps[gap] = true
		}
		err = replayAll(context.Background(), s.registrables(unit), r.finished)
	}
	config.enter(t, func(t *testing.T, calls *userCalls) {
		if !config.realTime() {
			// The channels of the scenario work only in this bubble. The first cleanup runs last.
			t.Cleanup(func() { recheck(t) })
		}
		var scenario Scenario[Out]
		calls.do(func() { scenario = setup() })
		s = newScript(slices.Concat(opts, scenario.Options))
		switch {
		case scenario.Check == nil:
			t.Fatal("sdktest: the scenario has no Check")
		case s.pace != config.pace:
			t.Fatal("sdktest: pass RealTime to Explore itself, not in the scenario")
		case !s.start.Equal(config.start):
			t.Fatal("sdktest: pass StartClockAt to Explore itself, not in the scenario")
		}
		s.plan = p
		s.baseline = len(p.schedule) == 0
		r = execute(t, unit, in, s, calls)
		if err = r.broken; err == nil {
			calls.do(func() { err = scenario.Check(r.out, r.err) })
		}
		if stack := stackOf(r.err); err != nil && stack != "" {
			t.Logf("sdktest: %v%s", r.err, stack)
		}
		covered.add(p, append(s.registrables(unit), unit), r.unfinished)
		if err != nil || !s.baseline {
			return
		}
		s.warnOfUnfired(t)
		for _, workflow := range r.failed {
			s.logf(t, "warning: a handler submits the job %s, which fails without any fault", workflow)
			covered.gaps["the job "+workflow+" fails without any fault"] = true
		}
		if r.err != nil {
			s.logf(t, "warning: the job fails without any fault, so what follows its failure is untested: %v", r.err)
			covered.gaps["the job fails without any fault"] = true
		}
	})
	if config.realTime() && len(r.finished)+len(r.folds) > 0 {
		synctest.Test(t, recheck)
	}
	return err
}

// extend returns the schedules that add one fault to that of a finished run.
func (s *script) extend(p *plan, explored map[string]bool) (schedules [][]string) {
	// Parallel steps start in any order; sorting keeps the first counterexample stable.
	slices.SortFunc(p.reached, func(a, b point) int { return cmp.Or(cmp.Compare(a.nth, b.nth), cmp.Compare(a.path, b.path)) })
	for _, at := range p.reached {
		if explored[at.path] && len(p.schedule) >= max(s.depth, 1) {
			// After a stall alone the job succeeds, so the late request would never follow its compensation.
			overtakes := at.path == p.stalledInSaga && len(p.schedule) == 1
			if overtakes && s.tries(at, "cancel") {
				schedules = append(schedules, append(slices.Clip(p.schedule), at.String()+":cancel"))
			}
			continue
		}
		explored[at.path] = true
		for _, kind := range faultKinds {
			if s.tries(at, kind) {
				schedules = append(schedules, append(slices.Clip(p.schedule), at.String()+":"+kind))
			}
		}
	}
	return schedules
}

// tries reports whether a kind of fault is explored at a point.
func (s *script) tries(at point, kind string) bool {
	skips := func(kind string) bool {
		return slices.Contains(s.skip, kind) || slices.Contains(s.skip, at.path+":"+kind)
	}
	if kind == "lost-response" && skips("cancel") {
		return false
	}
	return at.admits(kind) && at.suits(kind) && !skips(kind)
}

// Depth makes [Explore] try every sequence of up to n faults. Default 1.
func Depth(n int) Option {
	return func(s *script) {
		s.depth = n
		if n < 1 {
			s.err = errors.Join(s.err, fmt.Errorf("Depth(%d): it must be at least 1", n))
		}
	}
}

// SkipFaults excludes faults from [Explore]: a kind such as "cancel", or one fault such as
// "charge:retry". Excluding cancel also excludes lost-response, which cancels the job.
func SkipFaults(faults ...string) Option {
	return func(s *script) {
		for _, f := range faults {
			if !slices.Contains(faultKinds, f) {
				s.checkFault(f)
			}
		}
		s.skip = append(s.skip, faults...)
	}
}

// Replay injects one schedule of faults, as printed by [Explore], instead of exploring. It also
// works with [Run] and [Try].
func Replay(schedule string) Option {
	return func(s *script) {
		faults := strings.FieldsFunc(schedule, func(r rune) bool { return r == ',' || r == ' ' })
		for _, f := range faults {
			s.checkFault(f)
		}
		s.plan = newPlan(faults)
	}
}

func (s *script) checkFault(f string) {
	if !faultSyntax.MatchString(f) {
		s.err = errors.Join(s.err, fmt.Errorf("invalid fault %q: write step:kind, where kind is one of %s", f, strings.Join(faultKinds, ", ")))
	}
}
