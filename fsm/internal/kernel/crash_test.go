package kernel_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/txn"
	"github.com/fanfold/fanfold/jepsen-lite/testrun"
)

// TestCrash_StateIsAPrefixOfTheLog simulates a power failure after a random entry, which keeps a
// random part of the unsynced data. The recovered state must equal the state after some entry at or
// after the last Flush, and the rest of the log must lead to the usual hash. Pebble's own log is
// disabled; see docs/decisions/state-store-writes.md.
func TestCrash_StateIsAPrefixOfTheLog(t *testing.T) {
	seeds := uint64(30)
	if testrun.Nightly() {
		seeds = 80
	}
	log := crashLog(t)
	hashes := hashAfterEach(t, log)
	for seed := range seeds {
		crashOnce(t, seed, log, hashes)
	}
}

// Binaries until November 2026 enabled Pebble's write-ahead log. Open must recover the unflushed
// writes that they left in it.
func TestOpen_ADirectoryWithPebblesOwnLog(t *testing.T) {
	fs := vfs.NewCrashableMem()
	h := fsmtest.NewHarness(t)
	h.Apply(fsmtest.Submit("a", fsmtest.Chain(t, 2), "1"))
	h.Apply(fsmtest.OpenWorker("w", 1, "t"))
	want, err := h.M.Hash()
	if err != nil {
		t.Fatal(err)
	}
	if err := fs.MkdirAll("state", 0o755); err != nil {
		t.Fatal(err)
	}
	old, err := pebble.Open("state", &pebble.Options{FS: fs, FormatMajorVersion: pebble.FormatTableFormatV6, Logger: quietLogger{}})
	if err != nil {
		t.Fatal(err)
	}
	h.M.Disk.Scan([]byte{0}, []byte{0xff}, func(k, v []byte) bool {
		record.Must(old.Set(k, v, pebble.NoSync))
		return true
	})
	record.Must(old.LogData([]byte("end"), pebble.Sync)) // syncs all earlier writes
	killed := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 1))})
	if err := old.Close(); err != nil {
		t.Fatal(err)
	}
	m, err := fsm.Open(killed, "state", txn.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	if got, _ := m.Hash(); got != want || m.Flushed().Index != h.Index {
		t.Errorf("index %d of %d is flushed; hash %s, want %s", m.Flushed().Index, h.Index, got, want)
	}
}

func crashOnce(t *testing.T, seed uint64, log []txn.LogEntry, hashes []string) {
	rng := rand.New(rand.NewPCG(seed, 1))
	fs := vfs.NewCrashableMem()
	open := func(fs vfs.FS) *fsm.Machine {
		m, err := fsm.Open(fs, "state", txn.Options{CheckInvariants: seed%2 == 0})
		if err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		return m
	}
	if err := fs.MkdirAll("state", 0o755); err != nil {
		t.Fatal(err)
	}
	m := open(fs)
	var promised uint64
	crashAt := 1 + rng.IntN(len(log)-1)
	for _, e := range log[:crashAt] {
		if _, err := m.Apply([]txn.LogEntry{e}); err != nil {
			t.Fatal(err)
		}
		if rng.IntN(4) == 0 {
			w, err := m.Flush()
			if err != nil {
				t.Fatal(err)
			}
			promised = w.Index
		}
	}
	crashed := fs.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: rng.IntN(101), RNG: rng})
	if err := m.Close(); err != nil {
		t.Fatal(err)
	}
	m = open(crashed)
	defer m.Close()
	index, _ := m.Applied()
	if index < promised || index > uint64(crashAt) {
		t.Fatalf("seed %d: after the crash the state is at %d; %d was flushed, %d applied", seed, index, promised, crashAt)
	}
	if got, _ := m.Hash(); got != hashes[index] {
		t.Fatalf("seed %d: the state is at index %d with another hash", seed, index)
	}
	if f := m.Flushed(); f.Index != index {
		t.Fatalf("seed %d: opened at %d, promises %d", seed, index, f.Index)
	}
	if _, err := m.Apply(log); err != nil { // entries at or below the applied index are skipped
		t.Fatal(err)
	}
	if got, _ := m.Hash(); got != hashes[len(log)] {
		t.Fatalf("seed %d: the log leads elsewhere after the crash", seed)
	}
}

// crashLog returns a log with jobs, maps, failures, blobs and purges.
func crashLog(t *testing.T) []txn.LogEntry {
	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false
	up, v := fsmtest.Upload("big", largeNumber())
	h.Apply(fsmtest.OpenWorker("w", 3, "t", "u", "sum"))
	for i := range 6 {
		c := fsmtest.Submit(fmt.Sprint("j", i), fsmtest.Graphs(t)[i%6], `[1,2,3]`)
		h.Apply(c)
	}
	for _, u := range up {
		h.Apply(u)
	}
	c := fsmtest.Submit("big", fsmtest.Graphs(t)[0], "")
	c.GetSubmitJob().Input = v
	h.Apply(c)
	held := append([]txn.Grant(nil), h.GrantsOf(t, 1)...)
	for n := 0; n < 60 && len(held) > 0; n++ {
		g := held[0]
		held = held[1:]
		var r *txn.Result
		if n%7 == 3 {
			r = h.Apply(fsmtest.Failure(g, "x", false))
			h.Now += 200
			held = append(held, h.Apply().Grants...)
		} else {
			r = h.Apply(fsmtest.Complete(g, `[1]`))
		}
		held = append(held, r.Grants...)
	}
	for i := range 6 {
		h.Apply(fsmtest.Cancel(fsmtest.JobID(fmt.Sprint("j", i))), fsmtest.Purge(fsmtest.JobID(fmt.Sprint("j", i))))
	}
	return h.Log
}

func largeNumber() []byte {
	b := make([]byte, 600_000)
	for i := range b {
		b[i] = '1'
	}
	return b
}

// hashAfterEach returns the state hash at each index of a log, starting with the empty state.
func hashAfterEach(t *testing.T, log []txn.LogEntry) []string {
	m, err := fsm.Open(vfs.NewMem(), "x", txn.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer m.Close()
	first, _ := m.Hash()
	hashes := []string{first}
	for _, e := range log {
		if _, err := m.Apply([]txn.LogEntry{e}); err != nil {
			t.Fatal(err)
		}
		s, _ := m.Hash()
		hashes = append(hashes, s)
	}
	return hashes
}

type quietLogger struct{}

func (quietLogger) Infof(string, ...any)  {}
func (quietLogger) Errorf(string, ...any) {}

func (quietLogger) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// powerCut checks, whenever Pebble creates the marker that names a manifest, that the manifest
// would survive a power failure.
type powerCut struct {
	*vfs.MemFS
	t       *testing.T
	markers int
}

func (fs *powerCut) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if _, manifest, ok := strings.Cut(name, "marker.manifest."); ok {
		fs.markers++
		_, manifest, _ = strings.Cut(manifest, ".")
		if _, err := fs.CrashClone(vfs.CrashCloneCfg{}).Stat(fs.PathJoin(fs.PathDir(name), manifest)); err != nil {
			fs.t.Errorf("%s is named as the current manifest before its own name is on the disk: %v", manifest, err)
		}
	}
	return fs.MemFS.Create(name, category)
}

func TestOpen_AManifestIsOnTheDiskBeforeItsMarker(t *testing.T) {
	fs := &powerCut{MemFS: vfs.NewCrashableMem(), t: t}
	for range 2 {
		m, err := fsm.Open(fs, "state", txn.Options{})
		if err != nil {
			t.Fatal(err)
		}
		if err := m.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if fs.markers < 2 {
		t.Errorf("%d manifests were made current by two starts", fs.markers)
	}
}
