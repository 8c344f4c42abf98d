package cluster

import (
	"cmp"
	"context"
	"errors"
	"os"
	"time"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
)

const (
	historyFile = datadir.HistoryFile
	// historyInterval is shorter than the finest step of the history, so every step sees the backlog.
	historyInterval     = 2 * time.Second
	historySaveInterval = time.Minute
)

// openHistory loads the metrics history. It is only statistics, so the node starts without it too.
func (n *Node) openHistory() {
	n.history.Store = metrichistory.New()
	if n.cfg.Reliable != nil { // a test may sleep for years of virtual time
		return
	}
	m := n.replica.Machine()
	f, err := n.cfg.FS.Open(n.cfg.FS.PathJoin(n.cfg.DataDir, historyFile))
	if err == nil {
		defer f.Close()
		var loaded *metrichistory.Store
		if loaded, err = metrichistory.Decode(f, m.ClusterID()); err == nil {
			n.history.Store = loaded
			n.restorable.Add(loaded.Backup(), n.cfg.Now())
		}
	}
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		n.logger.Warn("cannot read the metrics history; starting an empty one", "error", err.Error())
	}
	last, _ := n.logs.LastIndex() // the log may have been replaced by a shorter one
	n.history.Follow(m, min(n.history.Store.Index(), last))
}

// recordHistory adds to the metrics history until ctx is done, and saves it.
func (n *Node) recordHistory(ctx context.Context) error {
	if n.cfg.Reliable != nil {
		return nil
	}
	ticker := time.NewTicker(historyInterval)
	defer ticker.Stop()
	saved, unsaved := time.Now(), false
	for ctx.Err() == nil {
		select {
		case <-ctx.Done():
		case <-ticker.C:
		}
		if n.failed.Load() != nil { // Apply or the disk may hang
			return nil
		}
		s := n.Status()
		unsaved = n.history.Record(metrichistory.Moment{WallMS: cmp.Or(s.WallMS, s.ClockMS), Cluster: s.ClusterID, Leader: s.LeaderID, Term: s.Term}) || unsaved
		n.history.Follow(n.replica.Machine(), 0) // a snapshot replaces the machine
		reported, urgent := n.history.Store.SetBackup(s.Restorable)
		unsaved = unsaved || reported
		due := urgent || ctx.Err() != nil || time.Since(saved) >= historySaveInterval
		if !unsaved || !due {
			continue
		}
		content, err := n.history.Store.Encode()
		if err == nil {
			err = atomicfile.WriteFile(n.cfg.FS, n.cfg.DataDir, historyFile, content)
		}
		saved, unsaved = time.Now(), err != nil
		if unsaved {
			n.logger.Warn("cannot save the metrics history; will retry", "error", err.Error())
		}
	}
	return nil
}
