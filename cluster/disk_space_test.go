package cluster

import (
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/internal/diskpressure"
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
				time.Sleep(diskpressure.ReclaimTime + 2*peerPollInterval)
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
