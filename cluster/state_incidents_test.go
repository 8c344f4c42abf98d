package cluster

import (
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// dropFirst deletes the first record with a tag from the state of a stopped node.
func (w *world) dropFirst(id string, tag byte) {
	w.t.Helper()
	disk := w.nodes[id].disk
	names, err := disk.List("/data/state")
	if err != nil {
		w.t.Fatal(err)
	}
	dir := "/data/state/" + names[slices.IndexFunc(names, func(name string) bool { return strings.HasPrefix(name, "0") })]
	db, err := pebble.Open(dir, &pebble.Options{FS: disk, DisableWAL: true, Logger: quietPebble{pebble.DefaultLogger}})
	if err != nil {
		w.t.Fatal(err)
	}
	it, err := db.NewIter(&pebble.IterOptions{LowerBound: []byte{tag}, UpperBound: []byte{tag + 1}})
	if err != nil || !it.First() {
		w.t.Fatalf("no record with tag %#x: %v", tag, err)
	}
	if err := errors.Join(db.Delete(it.Key(), pebble.NoSync), it.Close(), db.Flush(), db.Close()); err != nil {
		w.t.Fatal(err)
	}
}

type quietPebble struct{ pebble.Logger }

func (quietPebble) Infof(string, ...any) {}

// unchecked makes a node treat damage as it does outside a test binary.
func unchecked(c *Config) { c.CheckInvariants, c.OnIncident = false, func(fsm.Incident) {} }

// openWorker opens a session with a slot for every job of a test.
func (w *world) openWorker(leader *testNode) error {
	e, _ := leader.Leading()
	stream, _, err := e.OpenStream(w.ctx, engine.Hello{Open: &fsmpb.OpenSession{
		Namespace: "default", Worker: "w", TtlMs: 600_000, Nonce: make([]byte, 16),
		Queues: []*fsmpb.QueueSlots{{Queue: "default", Slots: 10}}, Kinds: []*fsmpb.TaskKind{{Name: "noop"}},
	}})
	if err == nil {
		w.t.Cleanup(stream.Detach)
	}
	return err
}

func TestDamage_ANodeThatLacksARecordStopsAndAcknowledgesNothing(t *testing.T) {
	for _, c := range []struct {
		name  string
		tag   byte
		leads bool
	}{
		{"a job on the leader", fsmtest.TagJob, true},
		{"a job on a follower", fsmtest.TagJob, false},
		{"a graph on the leader", fsmtest.TagGraph, true},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ids := []string{"n1", "n2", "n3"}
				w := newWorld(t, ids...)
				for _, id := range ids {
					w.start(id, unchecked)
				}
				leader := w.leader(ids...)
				w.submit(leader)
				_, index := w.submit(leader)
				w.caughtUp(index, ids...)
				bad := w.others(leader, ids...)[0]
				if err := w.stop(bad); err != nil {
					t.Fatal(err)
				}
				w.dropFirst(bad, c.tag)
				// The check after a restart finds such damage only if it is in the range that is compared.
				damaged := w.start(bad, unchecked, func(c *Config) { c.StateCheckInterval = -1 })
				healthy := w.others(damaged, ids...)
				w.until("it is back", func() bool { return damaged.Unready() == "" })
				if c.leads {
					time.Sleep(2 * w.calls) // virtual: a heartbeat to its former process times out, and the next arrives
					if err := leader.TransferLeadership(w.ctx, bad); err != nil {
						t.Fatal(err)
					}
					leader = w.leader(bad)
				}

				if err := w.openWorker(leader); (err != nil) != c.leads {
					t.Errorf("the entry that dispatches the jobs is answered with %v", err)
				}
				stops := func() {
					t.Helper()
					w.until("it stops", func() bool { return len(damaged.run) > 0 })
					var exit *ExitError
					if err := w.stop(bad); !errors.As(err, &exit) || exit.Code != ExitCorruption || !strings.Contains(exit.Reason, "damaged") {
						t.Fatalf("it stopped with %v", err)
					}
				}
				stops()
				leader = w.leader(healthy...)
				w.submit(leader)
				w.sameHash(leader, healthy...)
				w.start(bad, unchecked)
				stops()
			})
		})
	}
}

// cancelPanics plants a bug in CancelJob on the nodes for which has returns true.
func cancelPanics(has func(id string) bool) func(*Config) {
	return func(c *Config) {
		id := c.NodeID
		c.OnIncident = func(fsm.Incident) {}
		c.AfterOperation = func(operation string, _ fsm.JobID, _ string) {
			if operation == "CancelJob" && has(id) {
				panic("planted")
			}
		}
	}
}

// cancel cancels a new job through the leader, and returns how long that took.
func (w *world) cancel(leader *testNode) (job fsm.JobID, took time.Duration, err error) {
	job, _ = w.submit(leader)
	e, _ := leader.Leading()
	began := time.Now()
	_, _, err = e.Cancel(w.ctx, job, "")
	return job, time.Since(began), err
}

func TestDamage_ALeaderThatNoMajorityConfirmsStepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		var bad atomic.Value
		for _, id := range ids {
			w.start(id, cancelPanics(func(id string) bool { return id == bad.Load() }))
		}
		old := w.leader(ids...)
		bad.Store(old.id)
		others := w.others(old, ids...)
		if err := w.stop(others[0]); err != nil {
			t.Fatal(err)
		}
		job, _, err := w.cancel(old)
		if !errors.Is(err, engine.ErrOutcomeUnknown) {
			t.Errorf("the caller got %v, want an unknown outcome", err)
		}
		next := w.leader(others[1])
		w.submit(next) // the quorum needs the old leader
		if _, state, err := next.Machine().JobHead(job); err != nil || state != fsm.JobCanceled {
			t.Errorf("the job is %s (%v)", state, err)
		}
		if why := old.Unready(); !strings.Contains(why, "differs") {
			t.Errorf("the old leader's readiness: %q", why)
		}
	})
}

func TestDamage_ABugOfAllNodesOnlyPausesTheCluster(t *testing.T) {
	for fault, limit := range map[string]time.Duration{"a node is down": time.Second / 4, "no API is reachable": 2 * confirmWait} {
		t.Run(fault, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ids := []string{"n1", "n2", "n3"}
				w := newWorld(t, ids...)
				var silent atomic.Bool
				for _, id := range ids {
					w.start(id, cancelPanics(func(string) bool { return true }), func(c *Config) {
						c.DialAPI = func(ctx context.Context, address string) (net.Conn, error) {
							if silent.Load() {
								return nil, io.ErrClosedPipe
							}
							return w.dial(ctx, address)
						}
					})
				}
				leader := w.leader(ids...)
				if fault == "a node is down" {
					if err := w.stop(w.others(leader, ids...)[0]); err != nil {
						t.Fatal(err)
					}
				} else {
					silent.Store(true)
					for _, id := range ids {
						leader.dialed.Disconnect(id + ":2")
					}
				}
				for range 3 {
					job, took, _ := w.cancel(leader)
					if _, state, err := leader.Machine().JobHead(job); err != nil || state != fsm.JobFailure || took > limit {
						t.Errorf("after %v, the job is %s (%v)", took, state, err)
					}
				}
				for _, id := range ids {
					if n := w.nodes[id]; len(w.exits(id)) > 0 || (n.Node != nil && n.divergedAt() != 0) {
						t.Errorf("%s has stopped or counts as diverged", id)
					}
				}
			})
		})
	}
}

func TestDamage_ANodeThatIsStoppedWhileItWaitsKeepsTheEntryUnapplied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		var bad atomic.Value
		for _, id := range ids {
			w.start(id, cancelPanics(func(id string) bool { return id == bad.Load() }))
		}
		leader := w.leader(ids...)
		others := w.others(leader, ids...)
		bad.Store(others[0])
		if err := w.stop(others[1]); err != nil {
			t.Fatal(err)
		}
		if _, _, err := w.cancel(leader); err != nil {
			t.Fatal(err)
		}
		w.until("it waits", func() bool { return w.nodes[others[0]].applyingIncidents.Load() != nil })
		if err := w.stop(others[0]); err != nil || len(w.exits(others[0])) > 0 {
			t.Fatalf("it stopped with %v, and the exit codes %v", err, w.exits(others[0]))
		}
		w.start(others[0]) // a binary without the bug
		w.sameHash(w.leader(ids...), leader.id, others[0])
	})
}

func TestCompareIncidents(t *testing.T) {
	own := []fsm.Incident{{Index: 50, Operation: "dispatch", Subject: "job a"}, {Index: 50, Operation: "dispatch", Subject: "job b"}}
	at := func(index uint64, subjects ...string) (all []*apiv1.InternalError) {
		for _, subject := range subjects {
			all = append(all, &apiv1.InternalError{Index: index, Action: "quarantined", Operation: "dispatch", Subject: subject})
		}
		return all
	}
	later := func(n int) []*apiv1.InternalError { return at(51, slices.Repeat([]string{"job z"}, n)...) }
	for name, c := range map[string]struct {
		applied       uint64
		listed        []*apiv1.InternalError
		reached, same bool
	}{
		"behind":                  {49, at(10, "job a", "job b"), false, false},
		"still applying":          {49, at(50, "job a", "job b"), true, true},
		"among others":            {60, slices.Concat(at(10, "job c"), at(50, "job a", "job b"), later(1)), true, true},
		"no error":                {50, nil, true, false},
		"at another entry":        {50, at(49, "job a", "job b"), true, false},
		"only one of them":        {50, at(50, "job b"), true, false},
		"partly displaced":        {51, slices.Concat(at(50, "job b"), later(19)), true, true},
		"displaced and different": {51, slices.Concat(at(50, "job c"), later(19)), true, false},
		"all displaced":           {51, later(20), true, true},
		"a full list without it":  {51, slices.Concat(at(10, "job c"), later(19)), true, false},
	} {
		answer, reached := compareIncidents(own, &apiv1.ClusterStatusResponse{AppliedIndex: c.applied, InternalErrors: c.listed})
		if reached != c.reached || answer.same != c.same {
			t.Errorf("%s: reached %t, same %t", name, reached, answer.same)
		}
	}
}
