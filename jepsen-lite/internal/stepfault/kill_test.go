//go:build full

package stepfault

import (
	"context"
	"encoding/json"
	"net"
	"testing"
	"time"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk"
)

func TestKill_IsRequestedWhileTheHandlerRunsAndCountsNoCrash(t *testing.T) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	w := newWorld(t, plan{Killer: listener.Addr().String()})
	w.targets[start{task: "task"}] = &target{samples: []time.Duration{longSample}}
	killed := make(chan struct{})
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		var q KillRequest
		_ = json.NewDecoder(conn).Decode(&q)
		_ = json.NewEncoder(conn).Encode(KillResponse{Killed: []uint64{q.Session}, Done: true})
		close(killed)
	}()
	// The worker stays alive, so the job can only finish if the leader releases the silent attempt.
	task := sdk.NewTask("task", func(ctx context.Context, waits bool) (bool, error) {
		select {
		case <-killed:
			return true, nil
		default:
		}
		if !waits {
			return false, nil
		}
		select {
		case <-killed:
			<-t.Context().Done()
			return false, ctx.Err()
		case <-time.After(2 * longSample): // on a busy machine, the leader may be too late
			return false, sdk.Snooze(time.Millisecond)
		}
	})
	w.startWorkers(task)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	must(must(task.Submit(ctx, w.client, false)).Await(ctx)) // the first job is stalled instead
	w.dir.AwaitStalls(ctx)
	must(must(task.Submit(ctx, w.client, true)).Await(ctx))
	v := w.node.Machine().View()
	defer v.Close()
	if crashes := v.Counters().Crashes; crashes != 0 {
		t.Errorf("%d crashes", crashes)
	}
}

func TestKill_SparesTasksThatMightNotSurvive(t *testing.T) {
	for _, test := range []struct {
		name  string
		grant fsm.Grant
		retry dag.Retry
		want  bool
	}{
		{name: "the defaults", want: true},
		{name: "at most once", grant: fsm.Grant{AtMostOnce: true}},
		{name: "two earlier crashes", grant: fsm.Grant{Crashes: 2}},
		{name: "a limit of 1", retry: dag.Retry{CrashLimit: 1}},
		{name: "a high limit", grant: fsm.Grant{Crashes: 2}, retry: dag.Retry{CrashLimit: 4}, want: true},
		{name: "a timeout with a retry", grant: fsm.Grant{TimeoutMS: 5000, Attempt: 1, MaxAttempts: 2}, want: true},
		{name: "a timeout without one", grant: fsm.Grant{TimeoutMS: 5000, Attempt: 2, MaxAttempts: 2}},
		{name: "a heartbeat without one", grant: fsm.Grant{HeartbeatMS: 5000, Attempt: 1, MaxAttempts: 1}},
	} {
		if got := survivesCrash(&test.grant, &dag.Step{Options: dag.Options{Retry: test.retry}}); got != test.want {
			t.Errorf("%s: survives is %v", test.name, got)
		}
	}
}

func TestWindow_IgnoresDelaysAndShortcuts(t *testing.T) {
	step := new(target)
	for _, ms := range []time.Duration{130, 1, 100, 65, 90, 60, 140} {
		step.samples = append(step.samples, ms*time.Millisecond)
	}
	for _, want := range []time.Duration{24, 42, 6, 0} {
		if from, _ := step.window(); from.Round(time.Millisecond) != want*time.Millisecond {
			t.Errorf("phase %d begins after %v", step.phase, from)
		}
		step.phase++
	}
}
