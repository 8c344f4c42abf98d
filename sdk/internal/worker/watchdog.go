package worker

import (
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
)

// A handler is stuck if it is still running timeoutGrace after its timeout or its cancellation. Go
// cannot stop a goroutine, so the handler keeps its slot, here and in the cluster, until it
// returns.

// timeoutGrace is how long a handler may outlast its timeout or cancellation before it is stuck.
const timeoutGrace = 10 * time.Second

// watchdog counts the stuck handlers.
type watchdog struct {
	session *session
	stuck   int        // running attempts that are stuck
	giveUp  chan error // capacity 1; the worker is stuck and must exit
}

// health is Worker.Healthy. Precondition: mu is held.
func (w *watchdog) health() error {
	s := w.session
	if w.stuck == 0 {
		return nil
	}
	if s.scheduler.lanes == nil && w.stuck >= s.scheduler.slots {
		return fmt.Errorf("%w (%d slots)", sdkerr.ErrStuck, s.scheduler.slots)
	}
	for _, l := range s.scheduler.lanes {
		if l.stuck >= l.slots {
			return fmt.Errorf("%w (queue %s, %d slots)", sdkerr.ErrStuck, l.queue, l.slots)
		}
	}
	return nil
}

// watch counts a canceled attempt as stuck unless it ends in time. Precondition: mu is held.
func (w *watchdog) watch(a *Attempt) {
	s := w.session
	if a.watchdog != nil {
		return
	}
	a.watchdog = time.AfterFunc(timeoutGrace, func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		if s.running[a.fence] == a && !a.settled.Load() {
			w.markStuck(a)
		}
	})
}

// markStuck counts an attempt as stuck. Precondition: mu is held.
func (w *watchdog) markStuck(a *Attempt) {
	s := w.session
	if a.stuck {
		return
	}
	healthy := w.health() == nil
	a.stuck = true
	w.stuck++
	if a.lane != nil {
		a.lane.stuck++
	}
	s.log.Warn("task ignored its timeout or cancellation; it keeps its slot until it returns",
		"job", a.msg.Job, "step", a.msg.Step, "task", a.msg.Kind, "timeout_ms", a.msg.TimeoutMs)
	if err := w.health(); err != nil && healthy {
		s.log.Error("worker is stuck: make its handlers return when their context ends, and restart it", "error", err)
		if s.worker.ExitWhenStuck {
			select {
			case w.giveUp <- err:
			default:
			}
		}
	}
	s.shutdown.noteChange()
}

// unwatch is called when an attempt has ended. Precondition: mu is held.
func (w *watchdog) unwatch(a *Attempt) {
	if a.watchdog != nil {
		a.watchdog.Stop()
	}
	if a.stuck {
		a.stuck = false
		w.stuck--
		if a.lane != nil {
			a.lane.stuck--
		}
	}
}
