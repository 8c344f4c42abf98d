//go:build full

package stepfault

import (
	"context"
	"encoding/json"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// waiter returns a task that waits for its first drain, and then returns the error.
func (w *world) waiter(name string, err error, options ...sdk.TaskOption) *sdk.Task[int, string] {
	w.targets[start{task: name}] = &target{samples: []time.Duration{2 * minKillable}}
	var runs atomic.Int32
	return sdk.NewTask(name, func(ctx context.Context, _ int) (string, error) {
		if runs.Add(1) > 1 {
			return "ran again", nil
		}
		<-ctx.Done()
		return context.Cause(ctx).Error(), err
	}, options...)
}

func TestDrain_RequeuesAResultAndAnError(t *testing.T) {
	w := newWorld(t, plan{}, appfault.Drain)
	wants := map[*sdk.Task[int, string]]string{
		w.waiter("result", nil, oneAttempt):                  "ran again",
		w.waiter("error", errors.New("stopped"), oneAttempt): "ran again",
	}
	var units []sdk.Registrable
	for task := range wants {
		units = append(units, task)
	}
	w.startWorkers(units...)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for task, want := range wants {
		if got := must(must(task.Submit(ctx, w.client, 0)).Await(ctx)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	if drains, _ := w.dir.Drains(); len(drains) != 2 {
		t.Errorf("got %d drains, want 2", len(drains))
	}
}

func TestDrain_SparesAnSDKWithoutIt(t *testing.T) {
	dir := Dir(t.TempDir())
	in := NewInjector(dir)
	for session, accepts := range []bool{false, true} {
		in.Greeted(uint64(session), &apiv1.Hello{AcceptsDrain: accepts})
		if got := in.armDrain(fsm.Fence{}, &running{target: new(target), session: uint64(session)}); got != accepts {
			t.Errorf("got a drain %v for a worker that accepts it %v", got, accepts)
		}
	}
	if _, refused := dir.Drains(); !refused {
		t.Error("the SDK without the drain was not recorded")
	}
}

func TestKillAfterSuccess_IsRequestedOnceTheSuccessIsCommitted(t *testing.T) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	w := newWorld(t, plan{Killer: listener.Addr().String()}, appfault.KillAfterSuccess)
	once := w.task("once", sdk.AtMostOnce())
	task := w.task("task")
	w.startWorkers(once, task)
	w.finish(once)
	job := must(task.Submit(t.Context(), w.client, 0))
	must(0, listener.(*net.TCPListener).SetDeadline(time.Now().Add(time.Minute)))
	conn := must(listener.Accept())
	defer conn.Close()
	var q KillRequest
	must(0, json.NewDecoder(conn).Decode(&q))
	if q.Task != "task" || !q.AfterSuccess {
		t.Errorf("got the request %+v, want one after the success of task", q)
	}
	if _, state, _ := w.node.Machine().JobHead(must(fsm.ParseJobID(job.ID()))); !state.Ended() {
		t.Errorf("got the state %v at the request, want a success", state)
	}
}
