package diskpressure

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/diskwatchdog"
)

// A node must write in order to start and to delete jobs, so on a disk that something else has
// filled, it could not free the space of its own jobs. It therefore keeps a ballast file, and
// deletes it when the disk is full.

const (
	ballastInterval = time.Second
	// minBallast suffices to open an almost empty state.
	minBallast = 4 << 20
)

// releaseBallast deletes the ballast if the last measurement found the disk full.
func (m *Monitor) releaseBallast() {
	d := m.disk.Load()
	if d == nil || d.Free >= d.Reserve/8 {
		return
	}
	released, err := diskwatchdog.RemoveBallast(m.cfg.FS, m.cfg.DataDir)
	if err != nil {
		m.cfg.Logger.Warn("the disk is full, and the ballast file cannot be deleted", "error", err)
	} else if released > 0 {
		m.cfg.Logger.Warn("the disk is full; deleted the ballast file to make room for deleting jobs",
			"mib", released>>20)
		m.measureDisk()
	}
}

// keepBallast grows the ballast with the node's data, and releases it, until ctx is done.
func (m *Monitor) keepBallast(ctx context.Context) {
	inMemory := diskwatchdog.InMemory(m.cfg.DataDir)
	warned := false
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(ballastInterval):
		}
		m.releaseBallast()
		d := m.disk.Load()
		if d == nil {
			continue
		}
		size := ballastSize(d, m.host.Machine().DiskBytes()+m.host.Written(), inMemory)
		// The ballast must never be the reason why jobs are rejected.
		err := diskwatchdog.GrowBallast(m.cfg.DataDir, size, d.Free-min(d.Free, d.Reserve+d.Reserve/8))
		if err != nil && !warned {
			m.cfg.Logger.Warn("cannot write the ballast file; the node may be unable to start on a full disk",
				"error", err)
		}
		warned = err != nil
	}
}

// ballastSize returns the size of the ballast for a node with the given amount of data. A start
// writes again what the state had not flushed, which is no more than that. A file system in memory
// gets the minimum until it runs low.
func ballastSize(d *Sample, data uint64, inMemory bool) uint64 {
	if inMemory && d.Free >= 2*d.Reserve {
		data = 0
	}
	return min(minBallast*(1+data/minBallast), d.Reserve/4)
}
