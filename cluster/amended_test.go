package cluster

import (
	"context"
	"errors"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/diskguard"
	"github.com/fanfold/fanfold/cluster/internal/replica"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// skipCommand is the command that a node names when it ends at an entry.
var skipCommand = regexp.MustCompile(`fanfold debug skip --data (\S+) (\d+)(?: --timer (\w+))?`)

// An entry that no node can apply ends each of them, again and again, until a person has said on each of those that have it that it is to be left out.
// A node that was away then needs no such word.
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
						if !c.delayed && string(cmd.GetSubmitJob().GetJob()) == string(poison[:]) || c.delayed && cmd == nil && armed.Load() {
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
					if err := overrideEntry(w.nodes[id].disk, way[1], w.nodes[id].log, at, way[3]); err != nil {
						t.Fatal(err)
					}
				}
				for _, id := range ids {
					w.start(id, trap, func(cfg *Config) { cfg.CheckInvariants = !c.delayed }) // a job whose timer is gone never begins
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

// A node with a thousand slow entries to replay has to get through them, and one that is at an entry that never ends says which one it is.
func TestApply_AnEntryIsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var end atomic.Pointer[ExitError]
		fail := func(code int, reason string) { end.CompareAndSwap(nil, &ExitError{Code: code, Reason: reason}) }
		watch := diskguard.NewWatchdog(10*time.Second, testLogger(), fail)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go watch.Run(ctx)
		dir, err := datadir.OpenStateDir(vfs.NewMem(), "data/state")
		if err != nil {
			t.Fatal(err)
		}
		takes := 50 * time.Second
		r, err := replica.Open(dir, fsm.Options{Logger: testLogger(), OnCommand: func(*fsmpb.Command) { time.Sleep(takes) }}, testLogger(), watch, fail)
		if err != nil {
			t.Fatal(err)
		}
		var logs []*raft.Log
		for i := range uint64(64) {
			data, err := fsm.EncodeEntry(1, []*fsmpb.Command{fsm.FinishUpgrade(1)})
			if err != nil {
				t.Fatal(err)
			}
			logs = append(logs, &raft.Log{Index: i + 1, Term: 1, Type: raft.LogCommand, Data: data})
		}
		r.ApplyBatch(logs[:63])
		if e := end.Load(); e != nil {
			t.Fatalf("slow entries end the process: %v", e)
		}
		takes = 80 * time.Second
		r.ApplyBatch(logs[63:])
		if e := end.Load(); e == nil || e.Code != ExitInvariant || !slices.Equal(skipCommand.FindStringSubmatch(e.Reason), []string{"fanfold debug skip --data data 64", "data", "64", ""}) {
			t.Errorf("an entry that does not end: %v", e)
		}
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
}

// unreadLog keeps whoever logs waiting.
type unreadLog struct {
	slog.Handler
	free chan struct{}
}

func (l unreadLog) Enabled(context.Context, slog.Level) bool  { return true }
func (l unreadLog) Handle(context.Context, slog.Record) error { <-l.free; return nil }

// TestWatchdog_ItsLastWordsDoNotHoldIt: whoever reads the log may wait for the disk that hangs.
func TestWatchdog_ItsLastWordsDoNotHoldIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		free := make(chan struct{})
		logger := slog.New(unreadLog{slog.DiscardHandler, free})
		exits := make(chan int, 1)
		n := &Node{logger: logger, cfg: Config{Exit: func(code int) { exits <- code }}, stop: func(error) {}}
		n.watch = diskguard.NewWatchdog(10*time.Second, logger, n.fail)
		ctx, cancel := context.WithCancel(t.Context())
		go n.watch.Run(ctx)
		end := n.watch.Begin("append to the log", ExitLogStore)
		start := time.Now()
		if code := <-exits; code != ExitLogStore || time.Since(start) > 20*time.Second {
			t.Errorf("it ends with %d after %v", code, time.Since(start))
		}
		end()
		close(free)
		cancel()
	})
}

// A node with everything real ends at an entry, goes on without it, and refuses to leave out what its state has.
func TestSkipEntry_OnDisk(t *testing.T) {
	dir := t.TempDir()
	live := func(do func(n *Node, e *engine.Engine)) error {
		n, err := Open(Config{NodeID: "n1", DataDir: dir, RaftAddress: "127.0.0.1:0", APIAddress: "127.0.0.1:0", Logger: testLogger(), Exit: func(int) {},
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
		_, index, err := e.Submit(t.Context(), []*fsmpb.SubmitJob{{Job: id[:], Key: key, Namespace: "default", Graph: oneStep, Input: &fsmpb.Value{Inline: []byte(`1`)}}})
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
