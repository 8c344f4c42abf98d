package cluster

import (
	"math"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

func TestIntake_EndsBeforeTheDisksOfMostNodesAreFull(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		full := map[string]*atomic.Bool{}
		for _, id := range ids {
			full[id] = new(atomic.Bool)
			w.start(id, func(c *Config) {
				c.FS = smallDisk{c.FS, full[id], new(atomic.Bool), new(atomic.Int64)}
			})
		}
		leader := w.leader(ids...)
		w.submit(leader)
		first := fsm.JobID(ulid.Make())
		submit := func(id fsm.JobID) *fsm.Refusal {
			e, leads := leader.Leading()
			if !leads {
				t.Fatal("the leader has changed")
			}
			answers, _, err := e.Submit(w.ctx, []*fsmpb.SubmitJob{{Job: id[:], Namespace: "default", Graph: oneStep, Input: &fsmpb.Value{Inline: []byte(`1`)}}})
			if err != nil {
				t.Fatal(err)
			}
			return answers[0].Refusal
		}
		for _, step := range []struct {
			full    []string
			refused bool
		}{{[]string{"n2"}, false}, {[]string{"n2", "n3"}, true}, {ids, true}, {[]string{"n1"}, false}, {nil, false}} {
			for id, disk := range full {
				disk.Store(strings.Contains(strings.Join(step.full, " "), id))
			}
			time.Sleep(3 * peerPollInterval)
			if len(step.full) == 1 && leader.Status().Disk.PausedMS != 0 { // the last node gets time to return its space
				if r := submit(fsm.JobID(ulid.Make())); r == nil {
					t.Errorf("submissions resume while %v may still be reclaiming space", step.full)
				}
				time.Sleep(reclaimTime + 2*peerPollInterval)
			}
			if r := submit(first); r != nil {
				t.Errorf("with full disks of %v a repeated submission is answered with %v", step.full, r)
			}
			r := submit(fsm.JobID(ulid.Make()))
			if (r != nil) != step.refused {
				t.Errorf("with full disks of %v a submission is answered with %v", step.full, r)
			}
			if r != nil && (r.Code != fsm.CodeOverloaded || !strings.Contains(r.Message, "("+strings.Join(step.full, ", ")+"): make room")) {
				t.Errorf("with full disks of %v the refusal is %v", step.full, r)
			}
			if e, _ := leader.Leading(); e != nil {
				if _, err := e.HashState(w.ctx); err != nil {
					t.Errorf("with full disks of %v the rest ends, too: %v", step.full, err)
				}
			}
		}
	})
}

func TestIntake_AVoterThatDoesNotAnswerIsNoneOfThoseWithRoom(t *testing.T) {
	servers := []raft.Server{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}, {ID: "n4", Suffrage: raft.Nonvoter}}
	for _, c := range []struct {
		name    string
		self    bool
		said    []peerStatus
		refused bool
	}{
		{"nobody has answered yet", false, nil, false},
		{"one has room, one is silent", true, []peerStatus{{id: "n2"}, {id: "n4"}}, true},
		{"one is full, one is silent", false, []peerStatus{{id: "n3", diskLow: true}}, true},
		{"one is full", true, []peerStatus{{id: "n2"}, {id: "n3"}}, false},
		{"one without a vote is full", false, []peerStatus{{id: "n2"}, {id: "n4", diskLow: true}}, false},
	} {
		n := &Node{cfg: Config{NodeID: "n1"}}
		n.diskLow.Store(c.self)
		for _, one := range c.said {
			one.at = time.Now()
			n.peers.put(one)
		}
		if r := n.intakeRefusal(servers); (r != nil) != c.refused {
			t.Errorf("%s: %v", c.name, r)
		}
	}
}

// tinyDisk reports the space that its files leave of 64 MiB.
type tinyDisk struct {
	vfs.FS
	root string
}

const tinyDiskBytes = 64 << 20

func (d tinyDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	used := min(d.size(d.root), tinyDiskBytes)
	return vfs.DiskUsage{TotalBytes: tinyDiskBytes, UsedBytes: used, AvailBytes: tinyDiskBytes - used}, nil
}

func (d tinyDisk) size(path string) (sum uint64) {
	if info, err := d.Stat(path); err == nil && !info.IsDir() {
		return uint64(info.Size())
	}
	names, _ := d.List(path)
	for _, name := range names {
		sum += d.size(d.PathJoin(path, name))
	}
	return sum
}

func TestIntake_TheLimitIsWhereAMajorityLosesItsRoom(t *testing.T) {
	servers := []raft.Server{{ID: "n1"}, {ID: "n2"}, {ID: "n3"}, {ID: "n4", Suffrage: raft.Nonvoter}}
	headroom := func(bytes uint64) *diskSample { return &diskSample{free: 100 + bytes, reserve: 100, written: 1000} }
	for _, c := range []struct {
		name string
		said []peerStatus
		want uint64
	}{
		{"the middle of three", []peerStatus{{id: "n2", disk: headroom(20)}, {id: "n3", disk: headroom(60)}}, 1060},
		{"a voter is silent", []peerStatus{{id: "n2", disk: headroom(20)}, {id: "n4", disk: headroom(60)}}, 1020},
		{"older binaries", []peerStatus{{id: "n2"}, {id: "n3"}}, math.MaxUint64},
	} {
		n := &Node{cfg: Config{NodeID: "n1"}}
		n.disk.Store(headroom(800))
		for _, one := range c.said {
			one.at = time.Now()
			n.peers.put(one)
		}
		if got := n.intakeLimitOf(servers, intakeLevel, false).written; got != c.want {
			t.Errorf("%s: limit at %d, want %d", c.name, got, c.want)
		}
	}
}
