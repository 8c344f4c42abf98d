package store

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// fakeClock advances when the pacer sleeps or reads it, and records the pauses.
type fakeClock struct {
	mu      sync.Mutex
	now     time.Duration
	slept   []time.Duration
	onSleep func() // called during each pause, if not nil
}

func (p *fakeClock) sleep(d time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now += d
	p.slept = append(p.slept, d)
	if p.onSleep != nil {
		p.onSleep()
	}
}

// uptime advances the clock by half a millisecond, which simulates the work between two calls.
func (p *fakeClock) uptime() time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.now += time.Millisecond / 2
	return p.now
}

func (p *fakeClock) take() []time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	slept := p.slept
	p.slept = nil
	return slept
}

// This test flushes tables of 1 MiB through Pebble and counts the pauses.
func TestPacer_TablesAreWrittenWithPausesUnlessTheStoreIsBehind(t *testing.T) {
	var clock fakeClock
	s, err := Open(vfs.NewMem(), "state", Options{Sleep: clock.sleep, Uptime: clock.uptime})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	p, db := s.pacer, pebbleOf(s)
	key := byte(0)
	flush := func() {
		t.Helper()
		key++
		noise := make([]byte, 1<<10)
		for i := range 1 << 10 {
			if err := db.Set([]byte{key, byte(i >> 8), byte(i)}, noise, pebble.NoSync); err != nil {
				t.Fatal(err)
			}
		}
		if err := db.Flush(); err != nil {
			t.Fatal(err)
		}
	}
	for range 6 {
		flush() // Pebble's first memtables are small, and double
	}
	if debt := p.debt.Load(); debt < 5<<20 || debt > 8<<20 {
		t.Errorf("%d bytes in level 0 after six flushes of a megabyte", debt)
	}
	clock.take()
	flush()
	slept := clock.take()
	if n := len(slept); n < 24 || n > 36 {
		t.Errorf("%d pauses in a table of 1 MiB, want one for each %d bytes", n, paceBytes)
	}
	for _, d := range slept[1:] {
		if d != paceFactor*time.Millisecond/2 {
			t.Fatalf("pauses of %v after half a millisecond each, want %d times as long", slept, paceFactor)
		}
	}
	for _, behind := range []struct {
		why string
		of  *atomic.Int64
		n   int64
	}{
		{"level 0 grows", &p.debt, maxDebt},
	} {
		behind.of.Add(behind.n)
		flush()
		if slept := clock.take(); len(slept) != 0 {
			t.Errorf("%s: %d pauses", behind.why, len(slept))
		}
		behind.of.Add(-behind.n)
	}
	clock.onSleep = func() { p.wrote(DefaultMemtableBytes*3/4 + 1) } // while the table is written
	flush()
	if slept := clock.take(); len(slept) != 1 {
		t.Errorf("the next memtable is nearly full: %d pauses, want the one before", len(slept))
	}
	clock.onSleep = nil
	p.closing.Store(true)
	flush()
	if slept := clock.take(); len(slept) != 0 {
		t.Errorf("somebody waits for the end: %d pauses", len(slept))
	}
	if err := db.Compact(t.Context(), []byte{0}, []byte{0xff}, false); err != nil {
		t.Fatal(err)
	}
	if debt := p.debt.Load(); debt != 0 {
		t.Errorf("%d bytes in level 0 after all was merged", debt)
	}
}

// After the process stalls for a second, the pacer pauses for maxPause and not for two seconds.
func TestPacer_APauseIsShort(t *testing.T) {
	var clock fakeClock
	p := &pacer{FS: vfs.NewMem(), memtable: DefaultMemtableBytes, sleep: clock.sleep, uptime: clock.uptime}
	f, err := p.Create("000001.sst", "")
	if err != nil {
		t.Fatal(err)
	}
	clock.now += time.Second
	if _, err := f.Write(make([]byte, paceBytes)); err != nil {
		t.Fatal(err)
	}
	if slept := clock.take(); len(slept) != 1 || slept[0] != maxPause {
		t.Errorf("pauses %v, want one of %v", slept, maxPause)
	}
}
