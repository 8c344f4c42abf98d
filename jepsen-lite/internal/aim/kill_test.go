//go:build full

package aim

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

func TestKill_IsRequestedWhileTheHandlerRuns(t *testing.T) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	w := newWorld(t, plan{Killer: listener.Addr().String()})
	w.targets[start{task: "task"}] = &target{samples: []time.Duration{longSample}}
	requests := make(chan KillRequest, 1)
	go func() {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		defer conn.Close()
		var q KillRequest
		_ = json.NewDecoder(conn).Decode(&q)
		requests <- q
	}()
	// Each attempt waits for the request. On a busy machine, the leader may be too late for some.
	task := sdk.NewTask("task", func(ctx context.Context, wait bool) (bool, error) {
		if !wait {
			return false, nil
		}
		select {
		case q := <-requests:
			return q.Task == "task" && len(q.Sessions) == 2 && !q.Sessions[0].Fragile, nil
		case <-time.After(2 * longSample):
			return false, sdk.Snooze(time.Millisecond)
		}
	})
	w.startWorkers(task)
	ctx := t.Context()
	must(must(task.Submit(ctx, w.client, false)).Await(ctx)) // the first job is stalled instead
	if !must(must(task.Submit(ctx, w.client, true)).Await(ctx)) {
		t.Error("the request is wrong")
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
		{name: "an earlier crash", grant: fsm.Grant{Crashes: 1}},
		{name: "a limit of 2", retry: dag.Retry{CrashLimit: 2}},
		{name: "a high limit", grant: fsm.Grant{Crashes: 1}, retry: dag.Retry{CrashLimit: 4}, want: true},
		{name: "a timeout with a retry", grant: fsm.Grant{TimeoutMS: 5000, Attempt: 1, MaxAttempts: 2}, want: true},
		{name: "a timeout without one", grant: fsm.Grant{TimeoutMS: 5000, Attempt: 2, MaxAttempts: 2}},
		{name: "a heartbeat without one", grant: fsm.Grant{HeartbeatMS: 5000, Attempt: 1, MaxAttempts: 1}},
	} {
		if got := survivesCrash(&test.grant, &dag.Step{Options: dag.Options{Retry: test.retry}}); got != test.want {
			t.Errorf("%s: survives is %v", test.name, got)
		}
	}
}

func TestKillDelay_IgnoresDelaysAndShortcuts(t *testing.T) {
	step := new(target)
	for _, ms := range []time.Duration{130, 1, 100, 65, 90, 60, 140} {
		step.samples = append(step.samples, ms*time.Millisecond)
	}
	if delay, possible := step.killDelay(); delay != 24*time.Millisecond || !possible {
		t.Errorf("the delay is %v, possible: %v", delay, possible)
	}
}
