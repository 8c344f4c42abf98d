package sdktest

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/worker"
)

var errInjected = errors.New("sdktest: injected fault")

// injectPlan injects the scheduled faults on one worker.
func (h *harness) injectPlan(host string) sdk.Interceptor {
	return func(ctx context.Context, input []byte, next sdk.Handler) ([]byte, error) {
		if h.script.plan == nil {
			return next(ctx, input)
		}
		<-h.submitted
		info := sdk.Info(ctx)
		path, from, err := h.pathOf(context.WithoutCancel(ctx), info.Job)
		if err != nil {
			h.abort(err)
			return nil, err
		}
		if from.submitted != "" {
			from.runsOnce = h.runsOnce(context.WithoutCancel(ctx), info)
		}
		path += info.Step
		if info.Shard > 0 {
			path += fmt.Sprintf("[%d]", info.Shard)
		}
		aroundStep := func(ctx context.Context, name string, next replay.StepFunc) ([]byte, error) {
			step, _ := replay.StepOf(ctx)
			where := place{path: path + "/" + pointName.Replace(name), origin: from, pure: step.Pure}
			return h.inject(ctx, host, where, next)
		}
		ctx = replay.WithStepInterceptor(ctx, aroundStep)
		where := place{path: path, origin: from, pure: h.tasks[info.Task].Function}
		return h.inject(ctx, host, where, func(ctx context.Context) ([]byte, error) { return next(ctx, input) })
	}
}

// runsOnce reports whether the loss of its worker fails a task.
func (h *harness) runsOnce(ctx context.Context, info sdk.TaskInfo) bool {
	graph, err := h.graphOf(ctx, info.Job)
	return err == nil && slices.ContainsFunc(graph.Steps, func(s dag.Step) bool {
		return s.Name == info.Step && s.Options.WithDefaults().Retry.CrashLimit == 1
	})
}

// pointName replaces what the name of a function's step may contain and a schedule cannot.
var pointName = strings.NewReplacer(" ", "_", ":", "_", ",", "_", "#", "_")

// placeKey is the context key for the place of the running handler or step.
type placeKey struct{}

// inject runs a handler, or a step of a durable function, with its scheduled fault or none.
func (h *harness) inject(ctx context.Context, host string, where place, next replay.StepFunc) ([]byte, error) {
	p := h.script.plan
	where.lastAttempt = sdk.LastAttempt(ctx)
	where.atMostOnce = worker.AttemptOf(ctx, "AtMostOnce").Assignment().AtMostOnce
	run := func(ctx context.Context) ([]byte, error) {
		p.noteRun(workOf(ctx, where))
		return next(context.WithValue(ctx, placeKey{}, where))
	}
	// The attempts of one drain share a point, or each of them would multiply the schedules of Depth.
	if aim, ok := h.drains.resume(workOf(ctx, where)); ok {
		return h.drain(ctx, aim, run)
	}
	f := p.reach(where)
	switch {
	case f.kind == "fail" || f.kind == "redrive":
		p.noteEffect(f)
		return nil, sdk.Permanent(errInjected)
	case f.kind == "cancel-before" && h.interrupt(ctx, f):
		return nil, context.Cause(ctx)
	case f.kind == "stall":
		return h.stall(ctx, host, f, run)
	case f.kind == "drain":
		return h.drain(ctx, firstDrainAim(f), run)
	}
	out, err := run(ctx)
	switch {
	case f.kind == "crash":
		h.disconnect(host)()
		p.noteEffect(f)
	case f.kind == "retry" && err == nil:
		p.noteEffect(f)
		return nil, errInjected
	case f.kind == "cancel" && h.interrupt(ctx, f):
		return nil, context.Cause(ctx)
	case f.kind == "lost-response" && err == nil:
		return nil, h.loseResponse(ctx, f)
	}
	return out, err
}

// workOf identifies a handler or step across its attempts.
func workOf(ctx context.Context, where place) work {
	return work{path: where.path, task: sdk.Info(ctx).Task, key: sdk.Key(ctx)}
}

// stall takes an attempt's lease, and calls run only after the job has gone on without it.
func (h *harness) stall(ctx context.Context, host string, f fault, run replay.StepFunc) ([]byte, error) {
	h.stalled.Add(1)
	defer h.stalled.Add(-1)
	h.disconnect(host)()
	<-h.settled
	h.script.plan.noteEffect(f)
	// The worker has learned of the lost lease by now. One that was still cut off would not have, and
	// would have stopped only the attempts that must not overlap.
	ctx, cancel := context.WithCancelCause(context.WithoutCancel(ctx))
	defer cancel(nil)
	if worker.AttemptOf(ctx, "IsExclusive").IsExclusive() {
		cancel(sdk.ErrLeaseLost)
		h.script.plan.noteStallInSaga(f.path)
	}
	ctx, stop := untilLeaseIsLost(ctx, h.script.pace.stale)
	defer stop()
	return run(ctx)
}

// loseResponse returns the error with which an attempt is to fail, and cancels the submitted job
// during the backoff.
func (h *harness) loseResponse(ctx context.Context, f fault) error {
	const backoff = 10 * time.Second // that of the task's policy may be too short to aim at
	info := sdk.Info(ctx)
	h.late.Add(1)
	h.aiming.Add(1)
	go func() {
		defer h.late.Add(-1)
		defer h.aiming.Add(-1)
		for began := time.Now(); time.Since(began) < backoff; {
			time.Sleep(max(realPace.poll, time.Since(began)/4))
			job, err := h.client.Status(h.cluster.life, info.Job)
			if err != nil || sdk.StateOf(job).Ended() {
				return
			}
			isTarget := func(s *apiv1.StepStatus) bool { return s.GetName() == info.Step && backsOff(s) }
			if slices.ContainsFunc(job.GetSteps(), isTarget) {
				h.cancel(f)
				return
			}
		}
	}()
	return sdk.RetryAfter(errInjected, backoff)
}

func backsOff(s *apiv1.StepStatus) bool { return s.GetState() == "RETRY" || s.GetRetrying() > 0 }

// cancel cancels the submitted job, unless it has finished.
func (h *harness) cancel(f fault) {
	if h.client.Cancel(h.cluster.life, h.root, errInjected.Error()) == nil {
		h.script.plan.noteEffect(f)
	}
}

// interrupt cancels the submitted job and reports whether that interrupted the attempt. It does not
// interrupt detached child jobs and cleanup steps.
func (h *harness) interrupt(ctx context.Context, f fault) bool {
	h.cancel(f)
	select {
	case <-ctx.Done():
		return true
	case <-time.After(time.Second):
		return false
	}
}

// pathOf returns the prefix of the points of a job. Unlike the job's ID, it is the same in every
// run.
func (h *harness) pathOf(ctx context.Context, id string) (path string, from origin, err error) {
	if id == h.root {
		return "", origin{}, nil
	}
	job, err := h.client.Status(ctx, id)
	switch {
	case err != nil:
		return "", origin{}, err
	case job.GetUndoOf() != "":
		path, from, err = h.pathOf(ctx, job.GetUndoOf())
		from.compensation = true
		return path + "undo/", from, err
	case job.GetPartOf() == "":
		return job.GetWorkflow() + "/", origin{submitted: job.GetWorkflow()}, nil
	}
	path, from, err = h.pathOf(ctx, job.GetPartOf())
	path += job.GetPartStep()
	if job.GetPartItem() > 1 {
		path += fmt.Sprintf("[%d]", job.GetPartItem()-1)
	}
	return path + "/", from, err
}
