// Package diskpressure keeps a cluster working when its disks fill up. A node's Monitor rejects new
// work in stages (intake.go), pauses dispatch (pause.go), returns the space of deleted jobs
// (reclaim.go), and keeps a file to delete in an emergency (ballast.go).
package diskpressure

import (
	"context"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
)

// Host is what a Monitor needs from its node. Until the node has opened its state, the Monitor
// calls only Written.
type Host interface {
	Machine() *fsm.Machine
	Leading() (*engine.Engine, bool)
	// Written counts the bytes that the node has added to its log and to its state.
	Written() uint64
	// Stalled reports whether the node's disk hangs.
	Stalled() bool
	// Servers returns the members of the cluster, and whether Raft is running.
	Servers() (servers []raft.Server, running bool)
	// PeerDisk returns what another member has reported, and whether that is recent.
	PeerDisk(id string) (report Report, fresh bool)
	// Informed reports whether a node that has led for this long has heard from every member that
	// responds.
	Informed(led time.Duration) bool
}

// Report is what another member says about its disk.
type Report struct {
	Low    bool    // it has no room for new jobs
	Sample *Sample // nil if unknown; Written is this node's own count at the time of the request
}

// Config describes a Monitor.
type Config struct {
	NodeID  string
	FS      vfs.FS
	DataDir string
	Logger  *slog.Logger
	Ballast bool // keep a ballast file
	Reclaim bool // compact the state to return the space of deleted jobs
}

// Monitor follows the free space of a node and its peers. It is safe for concurrent use.
type Monitor struct {
	cfg  Config
	host Host

	disk         atomic.Pointer[Sample]       // nil if the disk's size is unknown
	intake       atomic.Pointer[fsm.Refusal]  // why new jobs are rejected; nil if they are accepted
	intakeLimits atomic.Pointer[intakeLimits] // when the disks reach each level
	rejected     atomic.Uint64                // requests rejected for lack of disk space
	diskChanged  chan struct{}                // capacity 1: the disk pause may have to start or end
}

// Open measures the disk, and deletes the ballast if the disk is full. Call it after locking the
// data directory and before writing to it.
func Open(cfg Config, host Host) *Monitor {
	m := &Monitor{cfg: cfg, host: host, diskChanged: make(chan struct{}, 1)}
	m.measureDisk()
	m.releaseBallast()
	return m
}

// Run reclaims space and keeps the ballast until ctx is done. The two run concurrently, because a
// long compaction must not delay the release of the ballast.
func (m *Monitor) Run(ctx context.Context) error {
	var duties sync.WaitGroup
	if m.cfg.Reclaim {
		duties.Go(func() { m.reclaimSpace(ctx) })
	}
	if m.cfg.Ballast {
		duties.Go(func() { m.keepBallast(ctx) })
	}
	duties.Wait()
	return nil
}

// Sample is one measurement of a node's disk.
type Sample struct {
	Free, Reserve uint64
	Written       uint64 // Host.Written at that time
}

func (m *Monitor) measureDisk() {
	var sample *Sample
	written := m.host.Written()
	if disk, err := m.cfg.FS.GetDiskUsage(m.cfg.DataDir); err == nil {
		sample = &Sample{Free: disk.AvailBytes, Reserve: reserveOf(disk), Written: written}
	}
	m.disk.Store(sample)
}

// reserveOf is the free space below which a node has no room for new jobs. It is for the log, the
// memtables, compactions and the results of running jobs, so a small disk needs a larger share.
func reserveOf(disk vfs.DiskUsage) uint64 {
	return max(min(1<<30, disk.TotalBytes/10), min(512<<20, disk.TotalBytes/4))
}

// Low reports whether this node's disk has no room for new jobs.
func (m *Monitor) Low() bool {
	d := m.disk.Load()
	return d != nil && d.Free < d.Reserve
}

// Critical reports whether this node has used more than half of its reserve.
func (m *Monitor) Critical() bool {
	d := m.disk.Load()
	return d != nil && d.Free < d.Reserve/2
}

// Status is a Monitor's part of the node's status.
type Status struct {
	Free, Reserve uint64 // bytes; 0 if unknown
	Rejected      uint64 // requests rejected for lack of disk space
	Rejecting     string // why new jobs are rejected; "" if they are accepted
}

// Status reports the last measurement, less what may have been written since.
func (m *Monitor) Status() Status {
	s := Status{Rejected: m.rejected.Load()}
	if r := m.intake.Load(); r != nil {
		s.Rejecting = r.Message
	}
	if d := m.disk.Load(); d != nil {
		since := max(m.host.Written(), d.Written) - d.Written
		s.Free = d.Free - min(since, d.Free)
		s.Reserve = d.Reserve
	}
	return s
}
