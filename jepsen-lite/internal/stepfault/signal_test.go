//go:build full

package stepfault

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/appfault"
	"github.com/fanfold/fanfold/sdk"
)

var deposit = sdk.NewSignal[int]("deposit")

func TestLostSignalAnswer_TheSendersOwnRepeatIsAnswered(t *testing.T) {
	for name, options := range map[string][]sdk.SignalOption{"no key": nil, "a key": {sdk.SignalKey("k")}} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, losing(), appfault.LostSignalAck)
			ctx, giveUp := context.WithCancel(t.Context())
			defer giveUp()
			outcome := make(chan error, 1)
			go func() { outcome <- deposit.Send(ctx, w.client, sdk.ToSubject("a"), 1, options...) }()
			w.await("the fault", func() bool { return w.dir.Signals().HasLost("deposit") })
			giveUp()
			if err := <-outcome; !errors.Is(err, sdk.ErrOutcomeUnknown) {
				t.Errorf("got %v, want an unknown outcome", err)
			}
			must(0, deposit.Send(t.Context(), w.client, sdk.ToSubject("a"), 1, options...))
			must(0, w.dir.Stop())
		})
	}
}

func TestLostSignalAnswer_SparesHandlers(t *testing.T) {
	w := newWorld(t, losing(), appfault.LostSignalAck)
	var sent atomic.Bool
	sender := sdk.NewTask("sender", func(ctx context.Context, n int) (int, error) {
		err := deposit.Send(ctx, sdk.ClientOf(ctx), sdk.ToSubject("a"), n)
		sent.Store(err == nil)
		return 0, err
	}, sdk.AtMostOnce())
	w.startWorkers(sender)
	must(sender.Submit(t.Context(), w.client, 0))
	w.await("the handler's signal", sent.Load)
}

func TestLostSignalAnswer_ReachesALoadBesideLongTasks(t *testing.T) {
	for name, test := range map[string]struct {
		options  []sdk.TaskOption
		submit   []sdk.SubmitOption
		suspects int
	}{
		"with attempts to spare":  {},
		"at its last attempt":     {options: []sdk.TaskOption{oneAttempt}, suspects: 1},
		"in a job that ends soon": {submit: []sdk.SubmitOption{sdk.JobTimeout(ampleTimeout - time.Second)}, suspects: 1},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, losing(), appfault.LostSignalAck)
			long := sdk.NewTask("long", func(context.Context, int) (int, error) {
				<-t.Context().Done()
				return 0, nil
			}, test.options...)
			w.startWorkers(long)
			must(long.Submit(t.Context(), w.client, 0, test.submit...))
			w.await("the task, to make it look old", func() bool {
				w.mu.Lock()
				defer w.mu.Unlock()
				for _, r := range w.running {
					r.since = r.since.Add(-longStep)
				}
				return len(w.running) > 0
			})
			m := w.node.Machine()
			for send, want := range []int{1, test.suspects} { // the task may have sent the first
				if got := w.withoutLongTasks(m, "deposit", runningAttempts(m, nil)); len(got) != want {
					t.Fatalf("send %d has the suspects %v, want %d", send+1, got, want)
				}
			}
			if test.suspects == 0 {
				go func() { _ = deposit.Send(t.Context(), w.client, sdk.ToSubject("a"), 1) }()
				w.await("the fault", func() bool { return w.dir.Signals().HasLost("deposit") })
			}
			must(0, w.dir.Stop())
		})
	}
}
