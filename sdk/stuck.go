package sdk

import (
	"context"
	"errors"
	"fmt"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A handler is stuck if it is still running timeoutGrace after its timeout or its cancellation. Go
// cannot stop a goroutine, so the handler keeps its slot, here and in the cluster, until it returns.

// ErrStuck means that all of a worker's slots for a queue are held by handlers that ignore their
// timeout or cancellation. See [Worker.Healthy] and [WorkerConfig.ExitWhenStuck].
var ErrStuck = errors.New("all slots are held by stuck handlers")

// Healthy is for liveness probes. It returns an error that matches [ErrStuck] while stuck handlers
// hold all slots of one of the worker's queues, and otherwise nil. It ignores the connection to the
// cluster, which a restart would not repair.
func (w *Worker) Healthy() error {
	s := w.session.Load()
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.health()
}

// health is Healthy. Precondition: mu is held.
func (s *session) health() error {
	if s.stuck == 0 {
		return nil
	}
	if s.lanes == nil && s.stuck >= s.slots {
		return fmt.Errorf("%w (%d slots)", ErrStuck, s.slots)
	}
	for _, l := range s.lanes {
		if l.stuck >= l.slots {
			return fmt.Errorf("%w (queue %s, %d slots)", ErrStuck, l.queue, l.slots)
		}
	}
	return nil
}

// abandon fails an attempt whose handler has ignored its timeout.
func (a *attempt) abandon() {
	s := a.session
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.running[a.fence] != a || !a.settled.CompareAndSwap(false, true) {
		return
	}
	s.markStuck(a)
	// An older cluster would free the slot. Its hard timeout fails the attempt a little later.
	if s.stuckReports && !a.leaseLost.Load() {
		f := failure(context.DeadlineExceeded)
		f.Timeout, f.Stuck = true, true
		s.failures[a.fence] = a.msg
		s.post(a.fence, &apiv1.Report{Fence: a.msg.Fence, Task: a.msg.Task, Outcome: &apiv1.Report_Failure{Failure: f}})
	}
}

// watch counts a canceled attempt as stuck unless it ends in time. Precondition: mu is held.
func (s *session) watch(a *attempt) {
	if a.watchdog != nil {
		return
	}
	a.watchdog = time.AfterFunc(timeoutGrace, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.running[a.fence] == a && !a.settled.Load() {
			s.markStuck(a)
		}
	})
}

// markStuck counts an attempt as stuck. Precondition: mu is held.
func (s *session) markStuck(a *attempt) {
	if a.stuck {
		return
	}
	healthy := s.health() == nil
	a.stuck = true
	s.stuck++
	if a.lane != nil {
		a.lane.stuck++
	}
	s.log.Warn("task ignored its timeout or cancellation; it keeps its slot until it returns",
		"job", a.msg.Job, "step", a.msg.Step, "task", a.msg.Kind, "timeout_ms", a.msg.TimeoutMs)
	if err := s.health(); err != nil && healthy {
		s.log.Error("worker is stuck: make its handlers return when their context ends, and restart it", "error", err)
		if s.worker.cfg.ExitWhenStuck {
			select {
			case s.giveUp <- err:
			default:
			}
		}
	}
	s.checkQuiet()
}

// unwatch is called when an attempt has ended. Precondition: mu is held.
func (s *session) unwatch(a *attempt) {
	if a.watchdog != nil {
		a.watchdog.Stop()
	}
	if a.stuck {
		a.stuck = false
		s.stuck--
		if a.lane != nil {
			a.lane.stuck--
		}
	}
}
