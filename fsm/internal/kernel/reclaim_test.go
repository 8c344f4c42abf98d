package kernel_test

import (
	"encoding/base64"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/diskreclaim"
	"github.com/fanfold/fanfold/fsm/internal/kernel"
	"github.com/fanfold/fanfold/fsm/internal/meta"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// reportedDisk is a disk of 100 GiB that reports the given free space.
type reportedDisk struct {
	vfs.FS
	free *atomic.Uint64
}

func (d reportedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{TotalBytes: 100 << 30, AvailBytes: d.free.Load()}, nil
}

// storedJobs is a machine whose tables hold about 40 MB of incompressible inputs.
type storedJobs struct {
	*workload
	jobs int
	free atomic.Uint64
}

func newStoredJobs(t *testing.T, inputBytes int) *storedJobs {
	s := &storedJobs{workload: &workload{Harness: fsmtest.NewHarness(t)}, jobs: 40_000_000 / inputBytes}
	s.free.Store(50 << 30)
	s.Fs = reportedDisk{s.Fs, &s.free}
	s.Reopen()
	s.M.Opts.CheckInvariants = false
	s.Apply(kernel.FinishUpgrade(meta.Version))
	random, raw, g := rand.NewChaCha8([32]byte{}), make([]byte, inputBytes*3/4), fsmtest.Chain(t, 1)
	for i := range s.jobs {
		_, _ = random.Read(raw)
		s.submit(fmt.Sprint("j", i), g, `"`+base64.StdEncoding.EncodeToString(raw)+`"`)
	}
	if _, err := s.M.Flush(); err != nil {
		t.Fatal(err)
	}
	return s
}

// purge removes the given number of tenths of the jobs.
func (s *storedJobs) purge(tenths int) {
	for i := range s.jobs {
		if id := fsmtest.JobID(fmt.Sprint("j", i)); i%10 < tenths {
			s.do(fsmtest.Cancel(id), fsmtest.Purge(id))
		}
	}
}

// reclaim calls Reclaim as an idle node would, and checks that the state stays the same.
func (s *storedJobs) reclaim(t *testing.T, urgent bool) (stored, kept uint64, err error) {
	before, _ := s.M.Hash()
	for range 2 { // the first call sees recent writes
		err = s.M.Reclaim(t.Context(), s.free.Load(), urgent)
	}
	if after, hashed := s.M.Hash(); hashed != nil || after != before {
		t.Fatalf("the state hash changed from %s to %s (%v)", before, after, hashed)
	}
	stored, kept = s.M.Usage()
	return stored, kept, err
}

func TestReclaim_ReturnsTheSpaceOfPurgedJobs(t *testing.T) {
	testrun.Slow(t)
	for _, c := range []struct {
		name               string
		inputBytes, tenths int
	}{
		{"all", 20_000, 10}, {"most", 20_000, 8}, {"all blobs", 400_000, 10}, {"most blobs", 400_000, 9},
	} {
		if c.tenths == 10 && !testrun.Nightly() { // a partial purge is the harder case
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			s := newStoredJobs(t, c.inputBytes)
			if stored, kept := s.M.Usage(); stored < 39e6 || kept < 40e6 || kept > 41e6 {
				t.Fatalf("before the purge: %d bytes on disk for %d kept", stored, kept)
			}
			s.purge(c.tenths)
			if stored, kept, err := s.reclaim(t, false); err != nil || stored > 3*kept+1<<20 {
				t.Errorf("%d bytes on disk for %d kept (%v)", stored, kept, err)
			}
		})
	}
}

func TestReclaim_RewritesMostlyLiveDataOnlyWhenUrgent(t *testing.T) {
	testrun.Slow(t)
	s := newStoredJobs(t, 20_000)
	s.free.Store(32 << 20)
	writes := s.M.TableWrites()
	if _, _, err := s.reclaim(t, true); err != nil || s.M.TableWrites() != writes {
		t.Errorf("wrote tables although nothing was purged (%v)", err)
	}
	s.purge(5)
	if _, _, err := s.reclaim(t, false); err != nil || s.M.TableWrites() != writes {
		t.Errorf("wrote tables to free half of the store (%v)", err)
	}
	if stored, kept, err := s.reclaim(t, true); err != nil || stored > kept*5/4 {
		t.Errorf("%d bytes on disk for %d kept (%v)", stored, kept, err)
	}
}

// A fatal error of the store would panic here.
func TestReclaim_ACompactionWithoutRoomIsAbortedAndRetried(t *testing.T) {
	testrun.Slow(t)
	s := newStoredJobs(t, 20_000)
	s.purge(3)
	s.free.Store(100 << 10)
	if _, _, err := s.reclaim(t, true); !errors.Is(err, diskreclaim.ErrNoRoom) {
		t.Errorf("on a full disk: %v", err)
	}
	s.free.Store(32 << 20)
	if stored, kept, err := s.reclaim(t, true); err != nil || stored > kept*5/4 {
		t.Errorf("with room: %d bytes on disk for %d kept (%v)", stored, kept, err)
	}
}

func TestReclaim_BoundsTheScansOfContinueAsNewWithAMap(t *testing.T) {
	testrun.Slow(t)
	const items, runs = 50, 600
	w := &workload{Harness: fsmtest.NewHarness(t)}
	w.M.Opts.CheckInvariants = false
	w.Apply(kernel.FinishUpgrade(meta.Version))
	w.submit("j", fsmtest.Build(t, "loop", func(b *dag.Builder) {
		b.Output(b.Map("m", dag.Step{Task: "t", Input: dag.Input()}))
		b.Again(dag.Again{Input: dag.Input()})
	}), listOf(items, 1))
	w.do(fsmtest.OpenWorker("w", items, "t"))
	var skipped [2]int // in each half
	for run := range runs {
		before := w.total.Skipped
		w.wait(60_000)
		var reports []*fsmpb.Command
		for _, g := range w.grants {
			reports = append(reports, fsmtest.Complete(g, `1`))
		}
		w.expect("tasks of a run", uint64(len(reports)), items)
		w.grants = nil
		w.do(reports...)
		skipped[2*run/runs] += w.total.Skipped - before
		if err := w.M.Reclaim(t.Context(), 1<<40, false); err != nil {
			t.Fatal(err)
		}
	}
	// Without flushes, the second half skips three times as much as the first.
	t.Log(skipped)
	if skipped[1] > skipped[0]*3/2 {
		t.Errorf("skipped %d entries in the first half of the runs, and %d in the second", skipped[0], skipped[1])
	}
}
