package cluster

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/diskguard"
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
func (n *Node) releaseBallast() {
	d := n.disk.Load()
	if d == nil || d.free >= d.reserve/8 {
		return
	}
	released, err := diskguard.RemoveBallast(n.cfg.FS, n.cfg.DataDir)
	if err != nil {
		n.logger.Warn("the disk is full, and the ballast file cannot be deleted", "error", err)
	} else if released > 0 {
		n.logger.Warn("the disk is full; deleted the ballast file to make room for deleting jobs", "mib", released>>20)
		n.measureDisk()
	}
}

// keepBallast grows the ballast with the node's data, and releases it, until ctx is done.
func (n *Node) keepBallast(ctx context.Context) error {
	if !n.cfg.Ballast {
		return nil
	}
	inMemory := diskguard.InMemory(n.cfg.DataDir)
	for warned := false; sleep(ctx.Done(), ballastInterval); {
		n.releaseBallast()
		d := n.disk.Load()
		if d == nil {
			continue
		}
		size := ballastSize(d, n.replica.Machine().DiskBytes()+n.written(), inMemory)
		// The ballast must never be the reason why jobs are rejected.
		err := diskguard.GrowBallast(n.cfg.DataDir, size, d.free-min(d.free, d.reserve+d.reserve/8))
		if err != nil && !warned {
			n.logger.Warn("cannot write the ballast file; the node may be unable to start on a full disk", "error", err)
		}
		warned = err != nil
	}
	return nil
}

// ballastSize returns the size of the ballast for a node with the given amount of data. A start
// writes again what the state had not flushed, which is no more than that. A file system in memory
// gets the minimum until it runs low.
func ballastSize(d *diskSample, data uint64, inMemory bool) uint64 {
	if inMemory && d.free >= 2*d.reserve {
		data = 0
	}
	return min(minBallast*(1+data/minBallast), d.reserve/4)
}
