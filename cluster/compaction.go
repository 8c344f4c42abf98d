package cluster

import (
	"context"

	"github.com/hashicorp/raft"
)

// unlimitedTrailingLogs is the value of TrailingLogs at or above which the log is never compacted.
const unlimitedTrailingLogs = 1 << 30

// compactLog flushes the state and compacts the log whenever the log has grown by its size limit,
// until ctx is done.
func (i *instance) compactLog(ctx context.Context) {
	bytes := i.node.logs.Size
	for {
		select {
		case <-ctx.Done():
			return
		case <-bytes.Full():
		}
		i.reloadConfig(func(c *raft.ReloadableConfig) { c.TrailingLogs = min(c.TrailingLogs, bytes.Trailing()) })
		if err := i.log.wait(ctx, func() raft.Future { return i.raft.Snapshot() }); err != nil {
			i.node.logger.Warn("cannot compact the log by size; will retry when it has grown further", "error", err)
		}
		i.reloadConfig(func(c *raft.ReloadableConfig) { c.TrailingLogs = i.conf.TrailingLogs })
	}
}
