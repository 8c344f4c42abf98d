package cluster

import (
	"context"
	"errors"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// A few large entries exceed the size limit but not the count limit. The log must be compacted, and
// the node must restart from what is left.
func TestNode_LogIsCutByBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		rng := rand.New(rand.NewPCG(1, 1))
		w := newWorld(t, "n1")
		small := func(c *Config) { c.LogBytes = 1 << 20 }
		w.start("n1", small)
		n := w.leader("n1")
		doc := []byte(`"` + strings.Repeat("x", 200_000) + `"`)
		for i := range doc[1 : len(doc)-1] {
			doc[1+i] = 'a' + byte(rng.IntN(26)) // incompressible
		}
		var jobs []fsm.JobID
		for range 40 { // 8 MB
			e, _ := n.Leading()
			id := fsm.JobID(ulid.Make())
			_, _, err := e.Submit(w.ctx, []*fsmpb.SubmitJob{{Job: id[:], Namespace: "default", Graph: oneStep, Input: &fsmpb.Value{Inline: doc}}})
			if err != nil {
				t.Fatal(err)
			}
			jobs = append(jobs, id)
			synctest.Wait()
		}
		w.until("the log is cut", func() bool {
			s := n.Status()
			return (s.LastLogIndex-s.FirstLogIndex)*200_000 < 2<<20
		})
		w.checkLog("n1")
		if err := w.stop("n1"); err != nil {
			t.Fatal(err)
		}
		w.start("n1", small)
		w.leader("n1")
		for _, id := range jobs {
			if !w.hasJob("n1", id) {
				t.Errorf("job %s is lost", id)
			}
		}
	})
}

var errDisk = errors.New("input/output error")

// slowDisk delays each write, and rejects writes once it has failed.
type slowDisk struct {
	raft.LogStore
	delay   atomic.Int64
	failed  atomic.Bool
	appends []int // number of entries in each append
}

func newSlowDisk(store raft.LogStore, delay time.Duration) *slowDisk {
	d := &slowDisk{LogStore: store}
	d.delay.Store(int64(delay))
	return d
}

func (d *slowDisk) StoreLogs(logs []*raft.Log) error {
	time.Sleep(time.Duration(d.delay.Load()))
	if d.failed.Load() {
		return errDisk
	}
	d.appends = append(d.appends, len(logs))
	return d.LogStore.StoreLogs(logs)
}

// slowWorld starts a cluster in which each node has a slowDisk.
func slowWorld(t *testing.T, ids ...string) (w *world, leader *testNode, disks map[string]*slowDisk) {
	w, disks = newWorld(t, ids...), map[string]*slowDisk{}
	for _, id := range ids {
		w.start(id, func(c *Config) {
			open := c.OpenLogs
			c.OpenLogs = func(dir string) (LogStores, error) {
				s, err := open(dir)
				disk := newSlowDisk(s.Log, 0)
				disks[id], s.Log, s.Close = disk, disk, func() error { disk.failed.Store(true); return nil }
				return s, err
			}
		})
	}
	leader = w.leader(ids...)
	_, index := w.submit(leader)
	w.caughtUp(index, ids...)
	return w, leader, disks
}

// If a membership change counted before it was on the leader's disk, the next could start, and a
// crash of the leader could undo both. That would allow two disjoint majorities.
func TestLeaderLog_OneChangeOfMembersAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3", "n4", "n5"}
		w, leader, disks := slowWorld(t, ids...)
		rest := w.others(leader, ids...)
		w.isolate(rest[2])
		w.isolate(rest[3])
		disks[leader.id].delay.Store(int64(3 * time.Second))
		for _, gone := range rest[2:] {
			ctx, cancel := context.WithTimeout(w.ctx, 500*time.Millisecond)
			if err := leader.RemoveNode(ctx, gone); err == nil {
				t.Errorf("%s was removed before the leader's disk knows it", gone)
			}
			cancel()
		}
		members := w.nodes[rest[0]].instance.Load().raft.GetConfiguration().Configuration().Servers
		if len(members) < len(ids)-1 {
			t.Errorf("a follower knows of two changes, and the leader's disk of none: %v", members)
		}
		disks[leader.id].delay.Store(0)
		time.Sleep(10 * time.Second)
	})
}

func TestLeaderLog_IsWrittenBeforeTheFilesAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, leader, disks := slowWorld(t, "n1", "n2", "n3")
		disks[leader.id].delay.Store(int64(3 * time.Second))
		w.isolate(leader.id)
		data, err := fsm.EncodeEntry(1, nil)
		if err != nil {
			t.Fatal(err)
		}
		for range 2 {
			leader.instance.Load().log.Propose(data, func(*fsm.Result, error) {})
			time.Sleep(10 * time.Millisecond)
		}
		if err := w.stop(leader.id); err != nil {
			t.Error(err)
		}
		time.Sleep(10 * time.Second)
		if exits := w.exits(leader.id); exits != nil {
			t.Errorf("a node that was told to end exits with %v", exits)
		}
	})
}
