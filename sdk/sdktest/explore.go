package sdktest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/replay"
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
//   - redrive: like fail, and then the failed job is retried.
//
// A durable function has a point for each step, as in "order/charge", and one for each of its
// attempts, which end when it waits.
//
// Steps that run only after a fault, such as compensations, get a second fault. Compensations get
// only crash and retry. See also [Depth] and [SkipFaults]. The restrictions of [Run] apply.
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
	for i := 0; i < len(schedules); i++ {
		p := newPlan(schedules[i])
		var err error
		config.enter(t, func(t *testing.T, calls *userCalls) {
			var scenario Scenario[Out]
			calls.do(func() { scenario = setup() })
			if scenario.Check == nil {
				t.Fatal("sdktest: the scenario has no Check")
			}
			s := newScript(slices.Concat(opts, scenario.Options))
			if s.pace != config.pace {
				t.Fatal("sdktest: pass RealTime to Explore itself, not in the scenario")
			}
			if !s.start.Equal(config.start) {
				t.Fatal("sdktest: pass StartClockAt to Explore itself, not in the scenario")
			}
			s.plan = p
			r := execute(t, unit, in, s, calls)
			if err = r.broken; err == nil {
				calls.do(func() { err = scenario.Check(r.out, r.err) })
			}
			if stack := stackOf(r.err); err != nil && stack != "" {
				t.Logf("sdktest: %v%s", r.err, stack)
			}
		})
		switch missed := p.unfired(); {
		case err != nil:
			return &Counterexample{Schedule: strings.Join(p.schedule, ","), Err: err}
		case config.plan != nil && len(missed) > 0:
			t.Fatalf("sdktest: the run never reached the faults %q", missed)
		case config.plan != nil:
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
	t.Logf("sdktest: the check held under %d schedules of faults", len(schedules)-1)
	return nil
}

// extend returns the schedules that add one fault to that of a finished run.
func (s *script) extend(p *plan, explored map[string]bool) (schedules [][]string) {
	// Parallel steps start in any order; sorting keeps the first counterexample stable.
	slices.SortFunc(p.reached, func(a, b point) int { return cmp.Or(cmp.Compare(a.nth, b.nth), cmp.Compare(a.path, b.path)) })
	for _, at := range p.reached {
		if explored[at.path] && len(p.schedule) >= max(s.depth, 1) {
			continue
		}
		explored[at.path] = true
		kinds := faultKinds
		if at.compensation {
			kinds = compensationKinds
		}
		for _, kind := range kinds {
			if !slices.Contains(s.skip, kind) && !slices.Contains(s.skip, at.path+":"+kind) {
				schedules = append(schedules, append(slices.Clip(p.schedule), at.String()+":"+kind))
			}
		}
	}
	return schedules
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
// "charge:retry".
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

// The kinds of fault, in the order in which they are explored. [Explore] describes them.
var (
	faultKinds = []string{"crash", "retry", "fail", "cancel", "cancel-before", "redrive"}
	// A compensation that fails for good needs an operator, which no check could accept.
	compensationKinds = faultKinds[:2]
)

// point is one execution of a step, named by its path through child jobs.
type point struct {
	path         string
	nth          int // from 1
	compensation bool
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

	mu      sync.Mutex // guards what follows
	fired   []string
	counts  map[string]int
	reached []point // since the last fault
	redrive bool
}

func newPlan(schedule []string) *plan { return &plan{schedule: schedule, counts: map[string]int{}} }

// reach records an execution of a step and returns the kind of fault to inject, if any.
func (p *plan) reach(path string, compensation bool) string {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.counts[path]++
	at := point{path, p.counts[path], compensation}
	for _, fault := range p.schedule {
		if kind, ok := strings.CutPrefix(fault, at.String()+":"); ok {
			p.fired, p.reached = append(p.fired, fault), nil
			p.redrive = p.redrive || kind == "redrive"
			return kind
		}
	}
	p.reached = append(p.reached, at)
	return ""
}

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

var errInjected = errors.New("sdktest: injected fault")

// injectPlan injects the scheduled faults on one worker.
func (h *harness) injectPlan(host string) sdk.Interceptor {
	return func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		if h.script.plan == nil {
			return next(ctx, input)
		}
		<-h.submitted
		info := sdk.Info(ctx)
		path, compensation, err := h.pathOf(context.WithoutCancel(ctx), info.Job)
		if err != nil {
			h.abort(err)
			return nil, err
		}
		path += info.Step
		if info.Shard > 0 {
			path += fmt.Sprintf("[%d]", info.Shard)
		}
		ctx = replay.WithStepInterceptor(ctx, func(ctx context.Context, name string, next replay.StepFunc) ([]byte, error) {
			return h.inject(ctx, host, h.script.plan.reach(path+"/"+pointName.Replace(name), compensation), next)
		})
		return h.inject(ctx, host, h.script.plan.reach(path, compensation), func(ctx context.Context) ([]byte, error) { return next(ctx, input) })
	}
}

// pointName replaces what the name of a function's step may contain and a schedule cannot.
var pointName = strings.NewReplacer(" ", "_", ":", "_", ",", "_", "#", "_")

// inject runs a handler, or a step of a durable function, with one kind of fault or none.
func (h *harness) inject(ctx context.Context, host, kind string, run func(context.Context) ([]byte, error)) ([]byte, error) {
	switch {
	case kind == "fail" || kind == "redrive":
		return nil, sdk.Permanent(errInjected)
	case kind == "cancel-before" && h.cancel(ctx):
		return nil, context.Cause(ctx)
	}
	out, err := run(ctx)
	switch {
	case kind == "crash":
		h.disconnect(host)()
	case kind == "retry" && err == nil:
		return nil, errInjected
	case kind == "cancel" && h.cancel(ctx):
		return nil, context.Cause(ctx)
	}
	return out, err
}

// cancel cancels the submitted job and reports whether that interrupted the attempt. It does not
// interrupt detached child jobs and cleanup steps.
func (h *harness) cancel(ctx context.Context) bool {
	_ = h.client.Cancel(context.WithoutCancel(ctx), h.root, errInjected.Error()) // it may have finished
	select {
	case <-ctx.Done():
		return true
	case <-time.After(time.Second):
		return false
	}
}

// pathOf returns the prefix of the points of a job. Unlike the job's ID, it is the same in every
// run.
func (h *harness) pathOf(ctx context.Context, id string) (path string, compensation bool, err error) {
	if id == h.root {
		return "", false, nil
	}
	job, err := h.client.Status(ctx, id)
	switch {
	case err != nil:
		return "", false, err
	case job.GetUndoOf() != "":
		path, _, err = h.pathOf(ctx, job.GetUndoOf())
		return path + "undo/", true, err
	case job.GetPartOf() == "":
		return job.GetWorkflow() + "/", false, nil // submitted by a handler
	}
	path, compensation, err = h.pathOf(ctx, job.GetPartOf())
	path += job.GetPartStep()
	if job.GetPartItem() > 1 {
		path += fmt.Sprintf("[%d]", job.GetPartItem()-1)
	}
	return path + "/", compensation, err
}
