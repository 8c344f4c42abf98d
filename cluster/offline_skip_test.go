package cluster

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/internal/offline"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// skipCommand matches the command that a node suggests when it stops at an entry.
var skipCommand = regexp.MustCompile(`fanfold debug skip --data (\S+) (\d+)(?: --timer (\w+))?`)

// An entry that cannot be applied stops every node after every restart, until an operator skips it
// on each node that has it. A node that was down needs no such step.
func TestSkipEntry_TheClusterGoesOn(t *testing.T) {
	for _, c := range []struct {
		name    string
		delayed bool
	}{{name: "a command"}, {name: "a timer", delayed: true}} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				ids := []string{"n1", "n2", "n3"}
				w := newWorld(t, ids...)
				poison := fsm.JobID(ulid.Make())
				var armed atomic.Bool
				trap := func(cfg *Config) {
					cfg.OnCommand = func(cmd *fsmpb.Command) {
						if (!c.delayed && string(cmd.GetSubmitJob().GetJob()) == string(poison[:])) || (c.delayed && cmd == nil && armed.Load()) {
							panic("poison")
						}
					}
				}
				for _, id := range ids {
					w.start(id, trap)
				}
				leader := w.leader(ids...)
				good, index := w.submit(leader)
				w.caughtUp(index, ids...)
				away := w.others(leader, ids...)[0]
				if err := w.stop(away); err != nil {
					t.Fatal(err)
				}
				rest := w.others(w.nodes[away], ids...)

				armed.Store(true)
				e, _ := leader.Leading()
				job := &fsmpb.SubmitJob{Job: poison[:], Namespace: "default", Graph: oneStep, Input: &fsmpb.Value{Inline: []byte(`1`)}}
				if c.delayed {
					job.NotBeforeMs = time.Now().Add(time.Minute).UnixMilli()
				}
				ctx, cancel := context.WithTimeout(w.ctx, time.Second)
				_, _, _ = e.Submit(ctx, []*fsmpb.SubmitJob{job})
				cancel()
				if c.delayed {
					time.Sleep(time.Minute)
				}

				var way []string
				for range 2 { // whichever leads, and once more after a restart
					w.until("a node ends", func() bool {
						return slices.ContainsFunc(rest, func(id string) bool { return w.exits(id) != nil })
					})
					for _, id := range rest {
						var end *ExitError
						if err := w.stop(id); errors.As(err, &end) {
							if way = skipCommand.FindStringSubmatch(end.Reason); way == nil {
								t.Fatalf("%s does not say how to go on: %s", id, end.Reason)
							}
						}
					}
					for _, id := range rest {
						w.nodes[id].exits = nil
						w.start(id, trap)
					}
				}
				for _, id := range rest {
					_ = w.stop(id)
					w.nodes[id].exits = nil
				}

				at, _ := strconv.ParseUint(way[2], 10, 64)
				for _, id := range rest {
					if err := offline.OverrideEntry(w.nodes[id].disk, way[1], w.nodes[id].log, at, way[3]); err != nil {
						t.Fatal(err)
					}
				}
				for _, id := range ids {
					// a job without its timer never starts
					w.start(id, trap, func(cfg *Config) { cfg.CheckInvariants = !c.delayed })
				}
				leader = w.leader(ids...)
				_, index = w.submit(leader)
				w.caughtUp(index, ids...)
				w.sameHash(leader, ids...)
				for _, id := range ids {
					if !w.hasJob(id, good) || w.hasJob(id, poison) != c.delayed {
						t.Errorf("%s has the wrong jobs", id)
					}
				}
			})
		})
	}
}

// A node on a real disk stops at an entry, continues without it, and refuses to skip an entry that
// it has applied.
func TestSkipEntry_OnDisk(t *testing.T) {
	t.Parallel() // it mostly waits, in real time
	dir := t.TempDir()
	live := func(do func(n *Node, e *engine.Engine)) error {
		n, err := Open(Config{NodeID: "n1", DataDir: dir, RaftAddress: "127.0.0.1:0", APIAddress: "127.0.0.1:0", Logger: testLogger(), Exit: func(int) {},
			HeartbeatTimeout: 50 * time.Millisecond, // a single node only waits for it once, before its election
			OnCommand: func(c *fsmpb.Command) {
				if c.GetSubmitJob().GetKey() == "poison" {
					panic("poison")
				}
			}})
		if err != nil {
			t.Fatal(err)
		}
		run := make(chan error, 1)
		go func() { run <- n.Run(t.Context()) }()
		w := &world{t: t, ctx: t.Context(), nodes: map[string]*testNode{"n1": {Node: n, id: "n1"}}}
		w.awaitLeader(30 * time.Second)
		e, _ := n.Leading()
		do(n, e)
		err = n.Close()
		if ended := <-run; ended != nil {
			return ended
		}
		return err
	}
	submit := func(e *engine.Engine, key string) (uint64, error) {
		id := fsm.JobID(ulid.Make())
		_, index, err := e.Submit(t.Context(), []*fsmpb.SubmitJob{{
			Job: id[:], Key: key, Namespace: "default", Graph: oneStep, Input: &fsmpb.Value{Inline: []byte(`1`)},
		}})
		return index, err
	}
	err := live(func(_ *Node, e *engine.Engine) { _, _ = submit(e, "poison") })
	var end *ExitError
	if !errors.As(err, &end) || skipCommand.FindStringSubmatch(end.Reason) == nil {
		t.Fatalf("the node ends with %v", err)
	}
	way := skipCommand.FindStringSubmatch(end.Reason)
	index, _ := strconv.ParseUint(way[2], 10, 64)
	if err := SkipEntry(way[1], index+1000, ""); !errors.Is(err, ErrNoEntry) {
		t.Errorf("an entry that is not there: %v", err)
	}
	if err := SkipEntry(way[1], index, ""); err != nil {
		t.Fatal(err)
	}
	var later uint64
	if err := live(func(_ *Node, e *engine.Engine) { later, err = submit(e, "good") }); err != nil || later <= index {
		t.Fatalf("without the entry: %v", err)
	}
	if err := SkipEntry(dir, later, ""); !errors.Is(err, ErrEntryApplied) {
		t.Errorf("an entry that is applied: %v", err)
	}
}
