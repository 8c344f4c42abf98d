package sdktest

import (
	"context"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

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
		kind := h.script.plan.reach(path, compensation)
		switch {
		case kind == "fail" || kind == "redrive":
			return nil, sdk.Permanent(errInjected)
		case kind == "cancel-before" && h.cancel(ctx):
			return nil, context.Cause(ctx)
		}
		out, err := next(ctx, input)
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
