package cluster

import (
	"io"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestSlowDisk_ShowsInStatusLogAndMetrics(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w, leader, hooks := hookedWorld(t, ids...)
		var warnings atomic.Int32
		setHook(&hooks[leader.id].logged, func(line string) {
			if strings.Contains(line, "the disk is slow") {
				warnings.Add(1)
			}
		})
		appends := func(count int, each time.Duration) {
			setHook(&hooks[leader.id].write, func([]*raft.Log) { time.Sleep(each) })
			for range count {
				if _, err := leader.client(leader.id+":2").HashState(w.ctx, &apiv1.HashStateRequest{}); err != nil {
					t.Fatal(err)
				}
			}
		}
		check := func(when, slow string, warned int32) {
			t.Helper()
			for _, id := range ids {
				status, err := leader.statusOf(w.ctx, id+":2")
				if disk := status.GetDisk(); err != nil || disk.GetSlow() != (id == slow) || (id == slow && disk.GetSyncMicros() != 375_000) {
					t.Errorf("%s: the disk of %s is %v (%v)", when, id, disk, err)
				}
			}
			if warnings.Load() != warned {
				t.Errorf("%s: %d warnings, want %d", when, warnings.Load(), warned)
			}
		}
		appends(1, 3500*time.Millisecond)
		check("after one stall", "", 0)
		appends(10, 375*time.Millisecond)
		check("while it is slow", leader.id, 1)

		response, err := leader.http.Get("http://" + leader.id + ":2/metrics")
		if err != nil {
			t.Fatal(err)
		}
		defer response.Body.Close()
		text, err := io.ReadAll(response.Body)
		if err != nil {
			t.Fatal(err)
		}
		for _, line := range []string{
			`fanfold_node_sync_seconds_sum 7.25`, `fanfold_node_commit_seconds_sum 7.25`,
			`fanfold_node_request_seconds_bucket{call="HashState",le="0.25"} 0`,
			`fanfold_node_request_seconds_bucket{call="HashState",le="0.5"} 10`,
			`fanfold_node_request_seconds_count{call="HashState"} 11`,
		} {
			if !strings.Contains(string(text), "\n"+line) {
				t.Errorf("the metrics lack %s", line)
			}
		}

		appends(8, 0)
		check("after it has recovered", "", 1)
	})
}

func TestSlowDisk_ATransferAvoidsTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w, leader, hooks := hookedWorld(t, ids...)
		others := w.others(leader, ids...)
		setHook(&hooks[others[0]].write, func([]*raft.Log) { time.Sleep(150 * time.Millisecond) })
		for range 10 {
			_, index := w.submit(leader)
			w.caughtUp(index, ids...)
		}
		time.Sleep(2 * peerPollInterval)
		if err := leader.TransferLeadership(w.ctx, ""); err != nil {
			t.Fatal(err)
		}
		if next := w.leader(others...); next.id != others[1] {
			t.Errorf("%s leads, whose disk is slow", next.id)
		}
	})
}
