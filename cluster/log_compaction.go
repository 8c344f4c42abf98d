package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// unlimitedTrailingLogs is the value of TrailingLogs at or above which the log is never compacted.
const unlimitedTrailingLogs = 1 << 30

const compactionRetry = 250 * time.Millisecond

// compactAtStart counts the existing log, and compacts it if that is due. Raft counts entries only
// from the last flush, so a node that restarts often would never reach a limit. This runs before
// Raft starts, so that even a process that lives for a moment does it.
func (i *instance) compactAtStart() error {
	n := i.node
	first, err := n.logs.FirstIndex()
	if err != nil {
		return err
	}
	last, err := n.logs.LastIndex()
	if err != nil {
		return err
	}
	trailing := min(n.cfg.TrailingLogs, last-first+1)
	tooMany := last-first+1-trailing >= n.cfg.SnapshotThreshold
	counted := first
	if tooMany {
		counted = last + 1 - trailing
	}
	if n.logs.Size.CountExisting(n.timedLog.LogStore, counted, last) {
		trailing = min(trailing, n.logs.Size.Trailing())
	} else if !tooMany {
		return nil
	}
	if last-trailing > n.replica.Machine().Flushed().Index { // the log keeps what is not flushed
		i.overdue = last - trailing
	}
	return n.logs.DeleteRange(first, last-trailing)
}

// compactLog flushes the state and compacts the log whenever the log has grown by its size limit,
// until ctx is done.
func (i *instance) compactLog(ctx context.Context) {
	bytes := i.node.logs.Size
	// Entries that a follower held back must go when it has them, even if the log has stopped
	// growing, since their space may be the reason for that.
	var retry <-chan time.Time
	wanted := i.overdue // the first index that the last compaction meant to keep
	if wanted > 0 {
		retry = time.After(compactionRetry)
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-retry:
			applied, _ := i.node.replica.Machine().Applied()
			if needed, ok := i.neededByFollowers(); (ok && needed < wanted) || applied < wanted {
				retry = time.After(compactionRetry)
				continue
			}
		case <-bytes.Full():
		}
		trailing, last := min(i.conf.TrailingLogs, bytes.Trailing()), i.raft.LastIndex()
		retry, wanted = nil, last-min(last, trailing)
		if needed, ok := i.neededByFollowers(); ok && needed < wanted {
			retry = time.After(compactionRetry)
		}
		i.reloadConfig(func(c *raft.ReloadableConfig) { c.TrailingLogs = trailing })
		err := i.log.wait(ctx, func() raft.Future { return i.raft.Snapshot() })
		if errors.Is(err, raft.ErrNothingNewToSnapshot) { // nothing was applied since the start
			retry = time.After(compactionRetry)
		} else if err != nil {
			i.node.logger.Warn("cannot compact the log by size; will retry when it has grown further", "error", err)
		}
		i.reloadConfig(func(c *raft.ReloadableConfig) { c.TrailingLogs = i.conf.TrailingLogs })
	}
}

// catchUpLogLimit is how many bytes of log are retained for a follower that is catching up, so that
// a stalled one cannot fill the disk. It is the size of the state, beyond which a new snapshot is
// cheaper, but at least catchUpLogFactor times the usual limit.
func (n *Node) catchUpLogLimit() uint64 {
	if n.disk.Critical() { // the leader needs the remaining space
		return n.cfg.LogBytes
	}
	return max(catchUpLogFactor*n.cfg.LogBytes, n.replica.Machine().DiskBytes())
}

const catchUpLogFactor = 16

// logFloor returns the first log index that must be kept.
func (i *instance) logFloor() uint64 {
	floor := i.node.replica.Machine().Flushed().Index
	if needed, ok := i.neededByFollowers(); ok {
		floor = min(floor, needed)
	}
	return floor
}

// neededByFollowers returns the lowest index after which a follower of this node needs the log.
func (i *instance) neededByFollowers() (index uint64, ok bool) {
	if !i.leads() {
		i.catchUps.Clear()
		return 0, false
	}
	i.catchUps.KeepOnly(i.raft.GetConfiguration().Configuration().Servers)
	return i.catchUps.Lowest()
}
