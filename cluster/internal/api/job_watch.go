package api

import (
	"context"
	"slices"
	"sync"
	"time"

	"connectrpc.com/connect"
	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/authz"
	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

const (
	watchMin     = 50 * time.Millisecond
	watchDefault = time.Second
	// maxViewRate is how many messages a second the streams that follow the views of one job share.
	// Beyond 100 streams, their interval grows from watchMin up to watchDefault.
	maxViewRate = 2000
)

var _ = declare("WatchJob", policy{roles: authz.Read, scope: authz.Namespace})

// WatchJob sends a job's status at once and after each change, at most once per interval, until the
// job finishes. If the request names a view, it sends that instead.
func (s *server) WatchJob(
	ctx context.Context, req *apiv1.WatchJobRequest, stream *connect.ServerStream[apiv1.WatchJobResponse],
) error {
	if err := s.authorize(ctx, req); err != nil {
		return s.fail(err)
	}
	out, stop := withKeepAlives(ctx, stream)
	defer stop()
	return s.fail(untilDrained(ctx, func(ctx context.Context) error { return s.watchJob(ctx, req, out) }))
}

func (s *server) watchJob(ctx context.Context, q *apiv1.WatchJobRequest, stream sender[apiv1.WatchJobResponse]) error {
	eng, err := s.leaderEngine()
	if err != nil {
		return err
	}
	id, err := convert.ParseJobID(q.GetId())
	if err != nil {
		return err
	}
	w := eng.Watch()
	defer w.Close()
	if err := w.Add(ctx, id); err != nil {
		return err
	}
	if q.GetView() != "" {
		if _, err := eng.ReadIndex(ctx); err != nil {
			return err
		}
		return s.watchView(ctx, id, q, w, stream)
	}
	interval := watchInterval(q, watchDefault)
	timer := time.NewTimer(interval)
	defer timer.Stop()
	get := &apiv1.GetJobRequest{Id: q.GetId(), Namespace: q.GetNamespace()}
	var sent *apiv1.JobStatus
	for {
		if _, err := eng.ReadIndex(ctx); err != nil {
			return err
		}
		res, err := s.jobWithProgress(ctx, eng, get)
		if err != nil {
			return err
		}
		// Skip duplicates. Some changes, such as log lines, do not show in the status, and a change
		// made before the view was opened has been sent already.
		if q.GetEveryChange() || !proto.Equal(sent, res.GetJob()) {
			sent = res.GetJob()
			if err := stream.Send(&apiv1.WatchJobResponse{Job: sent, Index: res.GetIndex()}); err != nil || ended(res) {
				return err
			}
		}
		for changed := false; !changed; {
			timer.Reset(interval)
			if changed, err = untilChanged(ctx, w, timer, hasRunningStep(res.GetJob())); err != nil {
				return err
			}
			if !changed {
				if changed, err = s.progressed(ctx, eng, res.GetJob()); err != nil {
					return err
				}
			}
		}
	}
}

// watchInterval returns the shortest time between two messages.
func watchInterval(q *apiv1.WatchJobRequest, byDefault time.Duration) time.Duration {
	if q.GetIntervalMs() <= 0 {
		return byDefault
	}
	return max(watchMin, time.Duration(q.GetIntervalMs())*time.Millisecond)
}

// watchView sends a view's value until the job finishes. It reads no status and polls for no
// progress, so it costs nothing while the job does not change. The caller has confirmed leadership;
// later reads need not, because w wakes only after a change is committed, and fails with the term.
func (s *server) watchView(
	ctx context.Context, id fsm.JobID, q *apiv1.WatchJobRequest, w *engine.Waiter, stream sender[apiv1.WatchJobResponse],
) error {
	s.viewStreams.add(id, 1)
	defer s.viewStreams.add(id, -1)
	timer := time.NewTimer(watchMin)
	defer timer.Stop()
	list := &apiv1.ListShownRequest{Id: q.GetId(), Namespace: q.GetNamespace(), Name: q.GetView()}
	same := func(a, b *apiv1.Shown) bool { return proto.Equal(a, b) }
	var sent *apiv1.ListShownResponse
	for {
		view, state, err := s.viewAndState(id, list)
		if err != nil {
			return err
		}
		if sent == nil || state.Ended() || !slices.EqualFunc(sent.GetShown(), view.GetShown(), same) {
			sent = view
			job := &apiv1.JobStatus{State: state.String()}
			err := stream.Send(&apiv1.WatchJobResponse{Job: job, Index: view.GetIndex(), View: view})
			if err != nil || state.Ended() {
				return err
			}
		}
		share := time.Duration(s.viewStreams.of(id)) * time.Second / maxViewRate
		timer.Reset(max(watchInterval(q, watchMin), min(share, watchDefault)))
		if _, err := untilChanged(ctx, w, timer, false); err != nil {
			return err
		}
	}
}

// viewAndState reads both at the same log index, so that a final state comes with the last value.
func (s *server) viewAndState(id fsm.JobID, q *apiv1.ListShownRequest) (*apiv1.ListShownResponse, fsm.JobState, error) {
	v := s.host.Machine().View()
	defer v.Close()
	view, err := listShown(v, q)
	if err != nil {
		return nil, 0, err
	}
	_, state, err := v.JobHead(id)
	return view, state, err
}

// streamCounts counts open streams by job. The zero value is ready to use.
type streamCounts struct {
	mu    sync.Mutex // guards byJob
	byJob map[fsm.JobID]int
}

func (c *streamCounts) add(id fsm.JobID, n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byJob == nil {
		c.byJob = map[fsm.JobID]int{}
	}
	c.byJob[id] += n
	if c.byJob[id] == 0 {
		delete(c.byJob, id)
	}
}

func (c *streamCounts) of(id fsm.JobID) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.byJob[id]
}

// hasRunningStep reports whether a task step of the job is running. Its progress is not part of the
// state, and must be polled.
func hasRunningStep(j *apiv1.JobStatus) bool {
	return slices.ContainsFunc(j.GetSteps(), func(s *apiv1.StepStatus) bool { return s.GetFence() != nil })
}

// progressed reports whether the progress of a step differs from the status that was sent.
func (s *server) progressed(ctx context.Context, eng *engine.Engine, sent *apiv1.JobStatus) (bool, error) {
	now := make([]*apiv1.StepStatus, len(sent.GetSteps()))
	for i, step := range sent.GetSteps() {
		now[i] = &apiv1.StepStatus{Session: step.GetSession(), Fence: step.GetFence()}
	}
	if err := addStepProgress(ctx, eng, now); err != nil {
		return false, err
	}
	for i, step := range sent.GetSteps() {
		if !proto.Equal(step.GetProgress(), now[i].GetProgress()) {
			return true, nil
		}
	}
	return false, nil
}

// untilChanged waits for a change and then for the rest of the interval, unless the job has
// finished. If look is set, it also returns after an interval without a change.
func untilChanged(ctx context.Context, w *engine.Waiter, interval *time.Timer, look bool) (changed bool, err error) {
	var due <-chan time.Time
	if look {
		due = interval.C
	}
	for {
		select {
		case <-w.Ready():
			finished, err := w.Take()
			if err != nil || len(finished) > 0 {
				return true, err
			}
			changed, due = true, interval.C
		case <-due:
			return changed, nil
		case <-ctx.Done():
			return false, context.Cause(ctx)
		}
	}
}

// runningAttempt is a message that may describe a running attempt: a StepStatus, TaskStatus or
// Reason.
type runningAttempt interface {
	GetSession() uint64
	GetFence() *apiv1.Fence
}

// addProgress calls put for each of the given messages whose attempt has reported progress to the
// leader.
func addProgress[T runningAttempt](ctx context.Context, eng *engine.Engine, all []T, put func(T, *apiv1.Progress)) error {
	var sessions []uint64
	seen := make(map[uint64]bool)
	for _, a := range all {
		if id := a.GetSession(); a.GetFence() != nil && !seen[id] {
			seen[id] = true
			sessions = append(sessions, id)
		}
	}
	if len(sessions) == 0 {
		return nil
	}
	progress, err := eng.ProgressOf(ctx, sessions)
	if err != nil {
		return err
	}
	for _, a := range all {
		if a.GetFence() == nil {
			continue
		}
		if p, ok := progress[convert.ParseFence(a.GetFence())]; ok {
			put(a, &apiv1.Progress{Fence: a.GetFence(), Done: p.Done, Total: p.Total, Note: p.Note, Awaiting: p.Awaiting, Step: convert.JournalStep(p.Step)})
		}
	}
	return nil
}

func addStepProgress(ctx context.Context, eng *engine.Engine, steps []*apiv1.StepStatus) error {
	return addProgress(ctx, eng, steps, func(s *apiv1.StepStatus, p *apiv1.Progress) { s.Progress = p })
}

func addTaskProgress(ctx context.Context, eng *engine.Engine, tasks []*apiv1.TaskStatus) error {
	return addProgress(ctx, eng, tasks, func(t *apiv1.TaskStatus, p *apiv1.Progress) { t.Progress = p })
}

func addReasonProgress(ctx context.Context, eng *engine.Engine, reasons []*apiv1.Reason) error {
	return addProgress(ctx, eng, reasons, func(r *apiv1.Reason, p *apiv1.Progress) {
		r.Progress = p
		if p.Step != nil {
			r.Text += ", in step " + p.Step.Name
		}
	})
}
