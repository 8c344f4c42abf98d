package store

import (
	"errors"
	"math/rand/v2"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm/internal/diskreclaim"
)

// compactionDisk controls the compactions of a store.
type compactionDisk struct {
	vfs.FS
	full    bool
	started chan struct{} // compactions wait until it is closed
}

func (d compactionDisk) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if category == compactionWrites {
		<-d.started
	}
	return d.FS.Create(name, category)
}

func (d compactionDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	if d.full {
		return vfs.DiskUsage{TotalBytes: 8 << 30}, nil
	}
	return vfs.DiskUsage{TotalBytes: 8 << 30, AvailBytes: 4 << 30}, nil
}

// inBubble runs a test under synctest's virtual time. Pebble pools objects that contain channels,
// which must not enter or leave the bubble, so two garbage collections empty the pools before and
// after.
func inBubble(t *testing.T, d func() compactionDisk, test func(*testing.T, *Store, compactionDisk)) {
	emptyPools := func() { runtime.GC(); runtime.GC() }
	emptyPools()
	defer emptyPools()
	synctest.Test(t, func(t *testing.T) {
		disk := d()
		s, err := Open(disk, "state", Options{Sleep: time.Sleep, Uptime: func() time.Duration { return 0 }, NoPeriodicWork: true})
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		test(t, s, disk)
	})
}

// flushTables adds n tables that overlap each other, with incompressible data under the prefix 1.
func flushTables(t *testing.T, s *Store, n int) {
	random := rand.NewChaCha8([32]byte{})
	for i := range n {
		var b Buffer
		value := make([]byte, 2*roomCheckBytes/3)
		_, _ = random.Read(value)
		b.Set([]byte{1, byte(i)}, value, true)
		setCounters(&b)
		if err := errors.Join(s.Commit(&b), s.Flush()); err != nil {
			t.Error(err)
		}
	}
}

// setCounters writes keys on both sides of the data, as every commit of the state machine does.
func setCounters(b *Buffer) {
	b.Set([]byte{0}, nil, false)
	b.Set([]byte{2}, nil, false)
}

func sublevels(s *Store) int { return int(pebbleOf(s).Metrics().Levels[0].Sublevels) }

func TestBackpressure_CommitsWaitForSlowCompactions(t *testing.T) {
	slow := func() compactionDisk { return compactionDisk{FS: vfs.NewMem(), started: make(chan struct{})} }
	inBubble(t, slow, func(t *testing.T, s *Store, disk compactionDisk) {
		done := make(chan struct{})
		go func() { defer close(done); flushTables(t, s, maxSublevels+6) }()
		synctest.Wait()
		if got := sublevels(s); got != maxSublevels {
			t.Errorf("commits stopped at %d sublevels, want %d", got, maxSublevels)
		}
		close(disk.started)
		<-done
	})
}

func TestBackpressure_DeletionsFreeADiskThatIsTooFullToCompact(t *testing.T) {
	full := func() compactionDisk {
		d := compactionDisk{FS: vfs.NewMem(), full: true, started: make(chan struct{})}
		close(d.started)
		return d
	}
	inBubble(t, full, func(t *testing.T, s *Store, _ compactionDisk) {
		defer time.AfterFunc(time.Hour, func() { panic("the store waits for a compaction that has no room") }).Stop()
		flushTables(t, s, maxSublevels+6)
		if got := sublevels(s); got <= maxSublevels {
			t.Fatalf("%d sublevels: compactions were not aborted", got)
		}

		purge := func(from, to int) error {
			var b Buffer
			for i := from; i < to; i++ {
				b.Delete([]byte{1, byte(i)})
			}
			setCounters(&b)
			if err := s.Commit(&b); err != nil {
				t.Fatal(err)
			}
			return s.Reclaim(t.Context(), Pressure{Index: uint64(to), Urgent: true}, func() {})
		}
		if err := purge(0, maxSublevels); !errors.Is(err, diskreclaim.ErrNoRoom) {
			t.Errorf("a purge that leaves too much to rewrite: %v", err)
		}
		if err := purge(maxSublevels, maxSublevels+6); err != nil && !errors.Is(err, diskreclaim.ErrNoRoom) {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		if bytes, depth := s.TableBytes(), sublevels(s); bytes > 1<<20 || depth > 1 {
			t.Errorf("%d bytes and %d sublevels after the purge", bytes, depth)
		}
	})
}
