package cluster

import (
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/diskwatchdog"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// gaugedDisk has a reserve of 1,024 MiB, and reports the free space that a test sets.
type gaugedDisk struct {
	vfs.FS
	freeMiB *atomic.Uint64
}

func (d gaugedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: 100 << 30, AvailBytes: d.freeMiB.Load() << 20}, nil
}

func (w *world) startGauged(freeMiB *atomic.Uint64, ids ...string) {
	for _, id := range ids {
		w.start(id, func(c *Config) { c.FS = gaugedDisk{c.FS, freeMiB} })
	}
}

func TestDiskPause_FollowsTheFreeSpaceAcrossLeaders(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w, free := newWorld(t, ids...), new(atomic.Uint64)
		free.Store(2000)
		w.startGauged(free, ids...)
		type stops struct{ signals, dispatch, uploads, results bool }
		for _, step := range []struct {
			freeMiB uint64
			want    stops
		}{
			{2000, stops{}},
			{600, stops{signals: true}},
			{500, stops{true, true, true, false}},
			{0, stops{true, true, true, true}},
			{700, stops{true, true, true, false}},
			{800, stops{signals: true}},
			{1100, stops{}},
		} {
			free.Store(step.freeMiB)
			for range 2 { // under the leader that saw the change, and under the next
				time.Sleep(5 * peerPollInterval) // to measure, poll, decide and replicate, with one to spare
				leader := w.leader(ids...)
				e, _ := leader.Leading()
				_, _, _, err := e.Signal(w.ctx, &fsmpb.SendSignal{Namespace: "default", Name: "go", Subject: "s", Value: []byte("1")})
				r, _ := errors.AsType[*fsm.Refusal](err)
				for _, id := range ids {
					n := w.nodes[id]
					got := stops{r != nil && r.Code == fsm.CodeOverloaded, n.Status().Disk.PausedMS != 0, e.RefusesResult(true) != nil, e.RefusesResult(false) != nil}
					if got != step.want || n.Unready() != "" {
						t.Fatalf("with %d MiB free, %s stops %+v, want %+v; unready: %q", step.freeMiB, id, got, step.want, n.Unready())
					}
				}
				if err := leader.TransferLeadership(w.ctx, ""); err != nil {
					t.Fatal(err)
				}
			}
		}
	})
}

// No virtual time passes during the uploads, so no measurement can start the pause.
func TestDiskPause_StartsBetweenTwoMeasurements(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, free := newWorld(t, "n1"), new(atomic.Uint64)
		free.Store(513)
		w.startGauged(free, "n1")
		n := w.leader("n1")
		time.Sleep(peerPollInterval + time.Millisecond)
		e, _ := n.Leading()
		for i := uint32(0); n.Status().Disk.PausedMS == 0; i++ {
			if i == 16 {
				t.Fatal("no pause after 4 MiB")
			}
			if _, err := e.PutChunk(w.ctx, &fsmpb.PutChunk{Blob: make([]byte, 16), Index: i, Data: make([]byte, fsm.ChunkBytes)}); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
	})
}

func TestBallast_IsDeletedOnlyOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, free := newWorld(t, "n1"), new(atomic.Uint64)
		for _, freeMiB := range []uint64{200, 100} {
			free.Store(freeMiB)
			w.startGauged(free, "n1")
			disk := w.leader("n1").disk
			if err := errors.Join(atomicfile.WriteFile(disk, "/data", diskwatchdog.BallastFile, []byte("x")), w.stop("n1")); err != nil {
				t.Fatal(err)
			}
			w.startGauged(free, "n1")
			w.leader("n1")
			if _, err := disk.Stat("/data/" + diskwatchdog.BallastFile); (err == nil) != (freeMiB == 200) {
				t.Errorf("after a start with %d MiB free, the ballast: %v", freeMiB, err)
			}
			if err := w.stop("n1"); err != nil {
				t.Fatal(err)
			}
		}
	})
}
