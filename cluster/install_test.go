package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/cluster/internal/replica"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
)

// writerFunc is called for each write.
type writerFunc func()

func (f writerFunc) Write(p []byte) (int, error) { f(); return len(p), nil }

// TestInstall_EndsReadsOfTheReplacedState: one may take longer than that state is kept, and Pebble ends the process when it is closed under one.
func TestInstall_EndsReadsOfTheReplacedState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		source := openMachine(t, vfs.NewMem(), "source", 30)
		r := openTestReplica(t, vfs.NewMem())
		if err := r.Machine().SetConfiguration(1, 1, make([]byte, 200<<10)); err != nil { // more than is written at once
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
		if err := errors.Join(err, r.Install(&snapshot, w.Index, w.Term)); err != nil {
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

// smallDisk has no room while it is full: it says so, or refuses to write the tables of a received state.
type smallDisk struct {
	vfs.FS
	full, silent *atomic.Bool // silent: it does not say so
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

// A node without room for the leader's state goes on with its own, and gets the state when there is room.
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

// slowSpool writes what is sent to followers as slowly as a state of many GB is written.
type slowSpool struct {
	vfs.FS
	began chan struct{} // a value: a file has just been begun
}

type slowFile struct{ vfs.File }

func (s slowSpool) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	f, err := s.FS.Create(name, c)
	if !strings.Contains(name, "outgoing") {
		return f, err
	}
	select {
	case s.began <- struct{}{}:
	default:
	}
	return slowFile{f}, err
}

func (f slowFile) Write(b []byte) (int, error) {
	time.Sleep(5 * time.Second)
	return f.File.Write(b)
}

// A leader that writes its state for a follower stops at once, and not when the state is written.
func TestSnapshot_ALeaderStopsWhileItWritesTheState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ids := []string{"n1", "n2", "n3"}
		w := newWorld(t, ids...)
		began := make(chan struct{})
		leader, away, _ := w.lag(func(c *Config) { shortLog(c); c.FS = slowSpool{c.FS, began} }, ids...)
		e, _ := leader.Leading()
		for range 200 {
			id := fsm.JobID(ulid.Make())
			input := fmt.Appendf(nil, "%q", strings.Repeat("a", 9000))
			if _, _, err := e.Submit(w.ctx, []*fsmpb.SubmitJob{{Job: id[:], Namespace: "default", Graph: oneStep, Input: &fsmpb.Value{Inline: input}}}); err != nil {
				t.Fatal(err)
			}
		}
		w.heal(away)
		select {
		case <-began:
		case <-time.After(time.Minute):
			t.Fatal("the state is not written for the follower that is back")
		}
		start := time.Now()
		if err := w.stop(leader.id); err != nil {
			t.Errorf("after %v: %v", time.Since(start), err)
		}
	})
}
