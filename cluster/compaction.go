package cluster

import (
	"context"

	"github.com/hashicorp/raft"
)

// keepAll is the TrailingLogs from which the log is never compacted.
const keepAll = 1 << 30

// cutLog flushes the state and cuts the log whenever it has grown by its limit, until ctx is done.
func (i *instance) cutLog(ctx context.Context) {
	bytes := i.node.logs.Size
	for {
		select {
		case <-ctx.Done():
			return
		case <-bytes.Full():
		}
		i.tune(func(c *raft.ReloadableConfig) { c.TrailingLogs = min(c.TrailingLogs, bytes.Trailing()) })
		if err := i.log.wait(ctx, func() raft.Future { return i.raft.Snapshot() }); err != nil {
			i.node.logger.Warn("cannot compact the log by size; will retry when it has grown further", "error", err)
		}
		i.tune(func(c *raft.ReloadableConfig) { c.TrailingLogs = i.conf.TrailingLogs })
	}
}
