package cluster

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/google/go-cmp/cmp"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/diskwatchdog"
	"github.com/fanfold/fanfold/cluster/internal/replica"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// writerFunc is called for each write.
type writerFunc func()

func (f writerFunc) Write(p []byte) (int, error) { f(); return len(p), nil }

// A read may outlast the replaced state, and Pebble ends the process if it is closed during one.
func TestInstall_EndsReadsOfTheReplacedState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := openMachine(t, vfs.NewMem(), "source", 30)
		r := openTestReplica(t, vfs.NewMem())
		if err := r.Machine().SetConfiguration(1, 1, make([]byte, 200<<10)); err != nil { // more than one write
			t.Fatal(err)
		}
		reading, read := make(chan struct{}), make(chan error, 1)
		go func() {
			var once sync.Once
			_, err := r.Machine().WriteSnapshot(writerFunc(func() {
				once.Do(func() { close(reading); time.Sleep(2 * replica.RetireAfter) })
			}))
			read <- err
		}()
		<-reading
		var snapshot bytes.Buffer
		w, err := source.WriteSnapshot(&snapshot)
		if err := errors.Join(err, install(r, &snapshot, w.Index, w.Term)); err != nil {
			t.Fatal(err)
		}
		if err := <-read; !errors.Is(err, pebble.ErrClosed) {
			t.Errorf("the read ends with %v", err)
		}
		if err := errors.Join(r.Close(), source.Close()); err != nil {
			t.Error(err)
		}
	})
}

// Raft would take the older index for that of its latest snapshot.
func TestInstall_FailsALocalSnapshotInProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := openMachine(t, vfs.NewMem(), "source", 30)
		r := openTestReplica(t, slowFirstState{vfs.NewMem()})
		sink, sinkErr := replica.NewSnapshotStore(r, nil, nil).Create(raft.SnapshotVersionMax, 1, 1, raft.Configuration{}, 1, nil)
		local, err := r.Snapshot()
		if err := errors.Join(sinkErr, err, r.Machine().SetConfiguration(1, 1, []byte("configuration"))); err != nil {
			t.Fatal(err)
		}
		persisted := make(chan error, 1)
		go func() { persisted <- local.Persist(sink) }()
		synctest.Wait()
		var snapshot bytes.Buffer
		w, err := source.WriteSnapshot(&snapshot)
		if err := errors.Join(err, install(r, &snapshot, w.Index, w.Term)); err != nil || len(persisted) > 0 {
			t.Errorf("the state was not installed during the flush: %v", err)
		}
		if err := <-persisted; err == nil {
			t.Error("the snapshot of the replaced state succeeded")
		}
		if err := errors.Join(r.Close(), source.Close()); err != nil {
			t.Error(err)
		}
	})
}

// slowFirstState takes a second to create each table of a node's first state.
type slowFirstState struct{ vfs.FS }

func (d slowFirstState) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(path.Dir(name), "000001") && path.Ext(name) == ".sst" {
		time.Sleep(time.Second)
	}
	return d.FS.Create(name, c)
}

// smallDisk simulates a full disk. It either reports that, or fails to write the tables of a
// received state.
type smallDisk struct {
	vfs.FS
	full, silent *atomic.Bool // silent: it reports free space, but writes fail
	refused      *atomic.Int64
}

func (d smallDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	usage := vfs.DiskUsage{AvailBytes: 50 << 30, TotalBytes: 100 << 30, UsedBytes: 50 << 30}
	if d.full.Load() && !d.silent.Load() {
		usage.AvailBytes = 10 << 20
		d.refused.Add(1)
	}
	return usage, nil
}

func (d smallDisk) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	if d.full.Load() && d.silent.Load() && strings.Contains(name, "000002") && path.Ext(name) == ".sst" {
		d.refused.Add(1)
		return nil, &os.PathError{Op: "open", Path: name, Err: syscall.ENOSPC}
	}
	return d.FS.Create(name, c)
}

// A node without room for a snapshot keeps its own state, and installs the snapshot when there is
// room.
func TestInstall_WaitsForRoom(t *testing.T) {
	for _, silent := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ids := []string{"n1", "n2", "n3"}
			w := newWorld(t, ids...)
			disks := map[string]smallDisk{}
			leader, lagging, job := w.lag(func(c *Config) {
				shortLog(c)
				d := smallDisk{c.FS, new(atomic.Bool), new(atomic.Bool), new(atomic.Int64)}
				d.silent.Store(silent)
				c.FS, disks[c.NodeID] = d, d
			}, ids...)
			disk := disks[lagging]
			disk.full.Store(true)
			w.heal(lagging)
			w.until("the state was sent twice", func() bool { return disk.refused.Load() > 1 })
			if exits := w.exits(lagging); exits != nil || !w.hasJob(lagging, job) {
				t.Errorf("without room the node exits with %v", exits)
			}
			disk.full.Store(false)
			w.caughtUp(leader.Status().AppliedIndex, ids...)
			w.sameHash(w.leader(ids...), ids...)
		})
	}
}

func install(r *replica.Replica, from io.Reader, index, term uint64) error {
	received, err := r.Receive(from, index, term)
	if err != nil {
		return err
	}
	defer received.Discard()
	return received.Activate()
}

// sender returns the snapshot store of a replica whose state takes several writes.
func sender(t *testing.T, disk vfs.FS, down <-chan struct{}) (*replica.Replica, *replica.SnapshotStore) {
	r := openTestReplica(t, disk)
	members := raft.Configuration{Servers: []raft.Server{{ID: "n1", Address: raft.ServerAddress(strings.Repeat("a", 200<<10))}}}
	if err := r.Machine().SetConfiguration(1, 1, raft.EncodeConfiguration(members)); err != nil {
		t.Fatal(err)
	}
	none := func() uint64 { return 0 }
	return r, replica.NewSnapshotStore(r, replica.NewCatchUps(none, none), down)
}

func TestSnapshot_IsStreamedWithoutAFile(t *testing.T) {
	for _, complete := range []bool{true, false} {
		from, to := vfs.NewMem(), vfs.NewMem()
		to.UseWindowsSemantics(true)
		has := func(disk vfs.FS, want ...string) {
			t.Helper()
			names, err := disk.List("state")
			if slices.Sort(names); err != nil || !slices.Equal(names, append(want, "CURRENT")) {
				t.Errorf("the directory has %v (%v), want %v", names, err, want)
			}
		}
		leader, sending := sender(t, from, nil)
		follower := openTestReplica(t, to)
		receiving := replica.NewSnapshotStore(follower, nil, nil)
		meta, source, err := sending.Open("state")
		if err != nil {
			t.Fatal(err)
		}
		size, err := source.(*replica.Outgoing).Start()
		sink, sinkErr := receiving.Create(meta.Version, meta.Index, meta.Term, meta.Configuration, 1, nil)
		_, copyErr := io.CopyN(sink, source, size-1)
		if err := errors.Join(err, sinkErr, copyErr); err != nil {
			t.Fatal(err)
		}
		has(from, "000001")
		has(to, "000001", "000002")
		if complete {
			rest, err := io.Copy(sink, source)
			if err := errors.Join(err, sink.Close()); err != nil || rest != 1 {
				t.Fatalf("%d more bytes: %v", rest, err)
			}
			receiving.TakeReceived().Discard()
		} else if err := sink.Cancel(); err != nil {
			t.Error(err)
		}
		has(to, "000001")
		if err := errors.Join(source.Close(), leader.Close(), follower.Close()); err != nil {
			t.Error(err)
		}
	}
}

func TestSnapshot_TheSenderReleasesItsState(t *testing.T) {
	for _, want := range []string{"this node is stopping", "closed pipe"} {
		synctest.Test(t, func(t *testing.T) {
			down := make(chan struct{})
			leader, sending := sender(t, vfs.NewMem(), down)
			_, source, err := sending.Open("state")
			if err != nil {
				t.Fatal(err)
			}
			defer source.Close()
			if want == "this node is stopping" {
				close(down)
			}
			if _, err = source.(*replica.Outgoing).Start(); err == nil {
				source.Close() // as Raft does when the transport has given up on the receiver
				_, err = io.Copy(io.Discard, source)
			}
			if err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("the transfer ends with %v, want %q", err, want)
			}
			if err := leader.Close(); err != nil { // it waits for every reader
				t.Error(err)
			}
		})
	}
}

// A crash at any point of an installation leaves the old state or the new one.
func TestInstall_CrashLeavesOneWholeState(t *testing.T) {
	source := openMachine(t, vfs.NewMem(), "source", 30)
	snapshot := new(strings.Builder)
	want, err := source.WriteSnapshot(snapshot)
	if err := errors.Join(err, source.Close()); err != nil {
		t.Fatal(err)
	}
	disk := vfs.NewCrashableMem()
	if _, err := datadir.OpenStateDir(disk, "state"); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(openMachine(t, disk, filepath.Join("state", "000001"), 10).Close(), atomicfile.SyncDir(disk, "state")); err != nil {
		t.Fatal(err)
	}
	recording := &crashingFS{FS: disk, disk: disk}
	r := openTestReplica(t, recording)
	if err := install(r, strings.NewReader(snapshot.String()), want.Index, want.Term); err != nil {
		t.Fatal(err)
	}
	recording.snap()
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	seen := map[uint64]int{}
	for i, crashed := range recording.crashes {
		r := openTestReplica(t, crashed)
		index, _ := r.Machine().Applied()
		seen[index]++
		if index != 10 && index != want.Index {
			t.Fatalf("crash %d of %d: the state is at %d, not at 10 or %d", i, len(recording.crashes), index, want.Index)
		}
		if err := r.Close(); err != nil {
			t.Fatal(err)
		}
	}
	if seen[10] < 20 || seen[want.Index] == 0 {
		t.Errorf("states after a crash: %v", seen)
	}
}

// A node that lags again and again has one replaced state open, not all of them.
func TestInstall_KeepsOneReplacedState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := openMachine(t, vfs.NewMem(), "source", 30)
		defer source.Close()
		disk := vfs.NewMem()
		r := openTestReplica(t, disk)
		for range 5 {
			var snapshot bytes.Buffer
			w, err := source.WriteSnapshot(&snapshot)
			if err != nil {
				t.Fatal(err)
			}
			if err := install(r, &snapshot, w.Index, w.Term); err != nil {
				t.Fatal(err)
			}
		}
		for _, step := range []struct {
			wait   time.Duration
			states []string
		}{{0, []string{"000005", "000006"}}, {replica.RetireAfter, []string{"000006"}}} {
			time.Sleep(step.wait)
			synctest.Wait()
			names, err := disk.List("state")
			if err != nil {
				t.Fatal(err)
			}
			names = slices.DeleteFunc(names, func(name string) bool { return !strings.HasPrefix(name, "0") })
			slices.Sort(names)
			if diff := cmp.Diff(step.states, names); diff != "" {
				t.Errorf("%v after the last of five installations: states (-want +got):\n%s", step.wait, diff)
			}
		}
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
}

func openTestReplica(t *testing.T, fs vfs.FS) *replica.Replica {
	t.Helper()
	return openFailingReplica(t, fs, nil)
}

// openFailingReplica opens a replica that reports fatal errors to fail.
func openFailingReplica(t *testing.T, fs vfs.FS, fail func(code int, reason string)) *replica.Replica {
	t.Helper()
	dir, err := datadir.OpenStateDir(fs, "state")
	if err != nil {
		t.Fatal(err)
	}
	r, err := replica.Open(dir, fsm.Options{Logger: testLogger()}, testLogger(), diskwatchdog.NewWatchdog(time.Hour, testLogger(), nil), fail)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// openMachine creates a flushed state with the given number of entries.
func openMachine(t *testing.T, fs vfs.FS, path string, entries uint64) *fsm.Machine {
	t.Helper()
	if err := fs.MkdirAll(path, 0o700); err != nil {
		t.Fatal(err)
	}
	m, err := fsm.Open(fs, path, fsm.Options{Logger: testLogger()})
	if err != nil {
		t.Fatal(err)
	}
	data, err := fsm.EncodeEntry(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if err := m.SetConfiguration(1, 1, []byte("configuration")); err != nil {
		t.Fatal(err)
	}
	for index := uint64(2); index <= entries; index++ {
		if _, err := m.Apply([]fsm.LogEntry{{Index: index, Term: 1, Data: data}}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := m.Flush(); err != nil {
		t.Fatal(err)
	}
	return m
}

// crashingFS keeps, before every operation that changes something, what the disk would hold after a
// power cut at this moment (only what was synced), and after the process was killed (everything).
type crashingFS struct {
	vfs.FS
	disk    *vfs.MemFS
	mu      sync.Mutex
	crashes []vfs.FS
}

func (c *crashingFS) snap() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.crashes = append(c.crashes, c.disk.CrashClone(vfs.CrashCloneCfg{}),
		c.disk.CrashClone(vfs.CrashCloneCfg{UnsyncedDataPercent: 100, RNG: rand.New(rand.NewPCG(1, 2))}))
}

func (c *crashingFS) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	c.snap()
	f, err := c.FS.Create(name, category)
	return &crashingFile{File: f, fs: c}, err
}

func (c *crashingFS) Rename(from, to string) error {
	c.snap()
	return c.FS.Rename(from, to)
}

func (c *crashingFS) OpenDir(name string) (vfs.File, error) {
	f, err := c.FS.OpenDir(name)
	return &crashingFile{File: f, fs: c}, err
}

type crashingFile struct {
	vfs.File
	fs *crashingFS
}

func (f *crashingFile) Write(p []byte) (int, error) {
	f.fs.snap()
	return f.File.Write(p)
}

func (f *crashingFile) Sync() error {
	f.fs.snap()
	return f.File.Sync()
}

// A node must be able to replay many slow entries, and must name an entry that never finishes.
func TestApply_AnEntryIsProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var end atomic.Pointer[ExitError]
		fail := func(code int, reason string) { end.CompareAndSwap(nil, &ExitError{Code: code, Reason: reason}) }
		watch := diskwatchdog.NewWatchdog(10*time.Second, testLogger(), fail)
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
		if e := end.Load(); e == nil || e.Code != ExitInvariant ||
			!slices.Equal(skipCommand.FindStringSubmatch(e.Reason), []string{"fanfold debug skip --data data 64", "data", "64", ""}) {
			t.Errorf("an entry that does not end: %v", e)
		}
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	})
}

// An entry that this version cannot read ends the node; it is never skipped.
func TestReplica_ANewerVersionsEntryEndsTheProcess(t *testing.T) {
	var codes []int
	r := openFailingReplica(t, vfs.NewMem(), func(code int, _ string) { codes = append(codes, code) })
	answer := r.ApplyBatch([]*raft.Log{{Index: 1, Term: 1, Type: raft.LogCommand, Data: []byte{250, 1, 2, 3}}})[0]
	if err, ok := answer.(error); !ok || !errors.Is(err, fsm.ErrFormat) || !slices.Equal(codes, []int{ExitVersion}) {
		t.Errorf("answer %v, exit codes %v", answer, codes)
	}
	data, err := fsm.EncodeEntry(1, nil)
	if err != nil {
		t.Fatal(err)
	}
	if _, ok := r.ApplyBatch([]*raft.Log{{Index: 2, Term: 1, Type: raft.LogCommand, Data: data}})[0].(error); !ok {
		t.Error("the entry after it was applied")
	}
	if index, _ := r.Machine().Applied(); index != 0 {
		t.Errorf("the state is at %d", index)
	}
}

func TestCatchUps(t *testing.T) {
	const a, b = raft.ServerID("a"), raft.ServerID("b")
	logged := uint64(5000)
	c := replica.NewCatchUps(func() uint64 { return logged }, func() uint64 { return 1600 })
	want := func(when string, index uint64) {
		t.Helper()
		if got, ok := c.Lowest(); got != index || ok != (index > 0) {
			t.Errorf("%s: the log is needed from %d on (%v), want %d", when, got, ok, index)
		}
	}
	want("at first", 0)
	c.Reached(a, 7, 9)
	want("a follower that was not sent the state", 0)
	c.Begin(1, 8)
	want("a state is on its way", 8)
	c.Begin(a, 10)
	c.Done(1)
	c.Begin(b, 20)
	want("two have the state", 10)
	c.Reached(a, 30, 50)
	want("one has come further", 20)
	c.Reached(b, 50, 50)
	want("the other one has caught up", 30)
	logged += 1600
	want("as much log as is kept", 30)
	c.Begin(b, 40)
	logged++
	want("more than that: the slow one is given up", 40)
	c.Clear()
	want("another node leads", 0)
	c.Begin(a, 1)
	want("it leads again", 1)
	c.Lost(a)
	want("a follower that was sent the state misses a heartbeat", 1)
	c.Reached(a, 60, 60)
	c.Reached(b, 70, 70)
	want("followers that keep up", 60)
	c.Lost(a)
	want("one of them is down", 70)
	c.KeepOnly([]raft.Server{{ID: a}})
	want("the other was removed", 0)
}
