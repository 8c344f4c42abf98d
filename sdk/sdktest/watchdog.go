package sdktest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// endlessRuns is twice the maximum of attempts, so only snoozing and continue-as-new reach it.
const endlessRuns = 20_000

var errCannotFinish = errors.New("the job cannot finish")

// needs is what a graph requires of a run.
type needs struct {
	queues  map[string]bool
	timeout time.Duration // the longest timeout that could still end a waiting job
}

func needsOf(graph []byte, job *apiv1.JobOptions) *needs {
	n := &needs{queues: map[string]bool{"default": true}}
	n.wait(job.GetTimeoutMs(), job.GetStartWithinMs(), job.GetStartByMs()-time.Now().UnixMilli())
	n.add(graph)
	return n
}

func (n *needs) wait(ms ...int64) {
	for _, ms := range ms {
		n.timeout = max(n.timeout, time.Duration(max(ms, 0))*time.Millisecond)
	}
}

func (n *needs) add(graph []byte) {
	g, err := dag.Decode(graph)
	if err != nil {
		return // not a child job, or the submission reports it
	}
	for i := range g.Steps {
		step := &g.Steps[i]
		o := step.Options
		n.queues[cmp.Or(o.Queue, "default")], n.queues[cmp.Or(o.PlanQueue, "default")] = true, true
		if step.Undo != nil {
			n.queues[cmp.Or(step.Undo.Options.Queue, "default")] = true
		}
		n.wait(o.QueueWaitMS, o.JobTimeoutMS, o.WithinMS)
		if len(step.Graph) > 0 {
			n.add([]byte(step.Graph))
		}
	}
}

type taskID struct {
	job, step string
	shard     uint64
}

// count records activity for the watchdog. It detects endless repetition itself, because virtual
// time may not advance during it.
func (h *harness) count(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
	h.running.Add(1)
	defer h.running.Add(-1)
	info := sdk.Info(ctx)
	id := taskID{info.Job, info.Step, info.Shard}
	h.mu.Lock()
	h.activity++
	h.runs[id]++
	if h.runs[id] == endlessRuns {
		h.abort(fmt.Errorf("%w: step %s has run %d times, by snoozing or by continue-as-new", errCannotFinish, info.Step, endlessRuns))
	}
	h.mu.Unlock()
	defer func() {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.activity++
	}()
	return next(ctx, input)
}

func (h *harness) activitySoFar() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.activity
}

// watch serves queues that appear while the job runs, and aborts the run if the job is stuck. It
// looks less often as time passes, so that long waits stay cheap.
func (h *harness) watch(ctx context.Context, timeout time.Duration) {
	began, p := time.Now(), h.script.pace
	if timeout > p.horizon {
		timeout = 0
	}
	active, seen := began, 0
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(p.poll, time.Since(began)/4)):
		}
		queues, _ := h.client.Queues(ctx)
		var names []string
		for _, q := range queues {
			names = append(names, q.GetName())
		}
		workers := len(h.workers)
		h.serve(names)
		activity := h.activitySoFar()
		if activity != seen || len(h.workers) != workers {
			active, seen = time.Now(), activity
		}
		idle := time.Since(active) - timeout
		if idle < p.stuckWithoutHandler {
			continue
		}
		switch d := h.diagnose(ctx); {
		case d.timer, d.other && h.script.realTime():
			active = time.Now()
		case (d.noHandler && !d.other) || idle >= p.stuckAfter:
			h.abort(fmt.Errorf("%w:\n\t%s", errCannotFinish, strings.Join(d.lines, "\n\t")))
		}
	}
}

// diagnosis says what the unfinished jobs are waiting for.
type diagnosis struct {
	lines     []string
	timer     bool // something is due later
	noHandler bool
	other     bool // a handler is running
}

func (h *harness) diagnose(ctx context.Context) (d diagnosis) {
	for job, err := range h.client.List(ctx, sdk.JobFilter{}) {
		if err != nil || sdk.StateOf(job).Ended() {
			continue
		}
		status, _ := h.client.Status(ctx, job.GetId())
		for _, step := range status.GetSteps() {
			e, _ := h.client.Explain(ctx, job.GetId(), sdk.OfStep(step.GetName()))
			d.other = d.other || step.GetStarted() > 0
			d.timer = d.timer || step.GetRetrying() > 0
			for _, reason := range e.GetReasons() {
				text := reason.GetText()
				if due := reason.GetUntilMs() - e.GetNowMs(); h.script.realTime() && due > realPace.horizon.Milliseconds() {
					text += " (too long for sdktest.RealTime)"
				} else if due > 0 {
					d.timer = true
				}
				switch reason.GetCode() {
				case "DONE", "SKIPPED", "BLOCKED":
					continue
				case "NO_WORKER":
					d.noHandler = d.noHandler || job.GetId() == h.rootID() || job.GetPartOf()+job.GetUndoOf() != ""
					text = fmt.Sprintf("task %s has no handler: give it one with Fake or Register", step.GetTask())
				}
				if len(d.lines) < 20 {
					d.lines = append(d.lines, fmt.Sprintf("%s, step %s: %s", job.GetWorkflow(), step.GetName(), text))
				}
			}
		}
	}
	return d
}

// rootID returns the ID of the submitted job, or "" before the submission has returned.
func (h *harness) rootID() string {
	select {
	case <-h.submitted:
		return h.root
	default:
		return ""
	}
}
