package cluster

import (
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// Two nodes meet the panics as they happen, and one when it catches up in large batches.
func TestQuarantine_TheClusterKeepsRunning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		inCommand, inTimer, inDispatch := fsm.JobID(ulid.Make()), fsm.JobID(ulid.Make()), fsm.JobID(ulid.Make())
		planted := map[fsm.JobID]string{inCommand: "CancelJob", inTimer: "start timer", inDispatch: "dispatch"}
		var mu sync.Mutex
		seen := map[string][]string{}
		plant := func(cfg *Config) {
			id := cfg.NodeID
			cfg.AfterOperation = func(operation string, job fsm.JobID, _ string) {
				if planted[job] == operation {
					panic("planted")
				}
			}
			cfg.OnIncident = func(i fsm.Incident) {
				mu.Lock()
				defer mu.Unlock()
				seen[id] = append(seen[id], i.Operation+" "+i.Action.String())
			}
		}
		for _, id := range ids {
			w.start(id, plant)
		}
		leader := w.leader(ids...)
		away := w.others(leader, ids...)[0]
		if err := w.stop(away); err != nil {
			t.Fatal(err)
		}
		e, _ := leader.Leading()
		submit := func(id fsm.JobID, notBefore int64) {
			job := &fsmpb.SubmitJob{Job: id[:], Namespace: "default", Graph: oneStep, Input: &fsmpb.Value{Inline: []byte(`1`)}, NotBeforeMs: notBefore}
			if _, _, err := e.Submit(w.ctx, []*fsmpb.SubmitJob{job}); err != nil {
				t.Fatal(err)
			}
		}
		submit(inCommand, 0)
		_, _, _ = e.Cancel(w.ctx, inCommand, "") // its refusal is tested with the state machine
		submit(inDispatch, 0)
		good, _ := w.submit(leader)
		submit(inTimer, time.Now().Add(time.Second).UnixMilli())
		stream, _, err := e.OpenStream(w.ctx, engine.Hello{Open: &fsmpb.OpenSession{
			Namespace: "default", Worker: "w", TtlMs: 600_000, Nonce: make([]byte, 16),
			Queues: []*fsmpb.QueueSlots{{Queue: "default", Slots: 1}}, Kinds: []*fsmpb.TaskKind{{Name: "noop"}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		defer stream.Detach()
		want := []string{"CancelJob quarantined", "dispatch quarantined", "start timer quarantined"}
		w.start(away, plant)
		w.until("every node has isolated the three panics", func() bool {
			mu.Lock()
			defer mu.Unlock()
			return !slices.ContainsFunc(ids, func(id string) bool { return !slices.Equal(slices.Sorted(slices.Values(seen[id])), want) })
		})

		check := func() {
			leader := w.leader(ids...)
			_, index := w.submit(leader)
			w.caughtUp(index, ids...)
			w.sameHash(leader, ids...)
			for _, id := range ids {
				for _, job := range []fsm.JobID{inCommand, inTimer, inDispatch, good} {
					if _, state, err := w.nodes[id].Machine().JobHead(job); err != nil || (state == fsm.JobFailure) != (job != good) {
						t.Errorf("%s: job %s is %s (%v)", id, job, state, err)
					}
				}
			}
		}
		check()
		for _, id := range ids {
			if err := w.stop(id); err != nil {
				t.Fatal(err)
			}
		}
		for _, id := range ids {
			w.start(id, plant)
		}
		check()
	})
}
