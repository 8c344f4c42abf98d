package cluster

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/raft"

	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/fsm"
)

const (
	// compareTries and comparePause limit the wait for followers that are about to catch up.
	compareTries, comparePause = 20, 50 * time.Millisecond
	maxShownKeys               = 10
)

// CompareStates is for the end of a test. It compares the states of running nodes that have applied
// the same log index. Its error has the first keys that differ, and a directory with the nodes' logs
// for `fanfold debug replay`, because such a difference may never recur.
func CompareStates(nodes []*Node) error {
	for try := 1; len(nodes) > 1; try++ {
		allCompared, err := compareViews(nodes)
		if err != nil {
			dir, failed := saveLogs(nodes)
			return errors.Join(fmt.Errorf("%w\nthe nodes' logs are in %s", err, dir), failed)
		}
		if allCompared || try == compareTries {
			return nil
		}
		time.Sleep(comparePause)
	}
	return nil
}

func compareViews(nodes []*Node) (allCompared bool, err error) {
	var views []*fsm.View
	allCompared = true
	for i, n := range nodes {
		v := n.Machine().View()
		defer v.Close()
		peer := slices.IndexFunc(views, func(other *fsm.View) bool { return other.Index() == v.Index() })
		views = append(views, v)
		if peer < 0 {
			allCompared = allCompared && i == 0
			continue
		}
		keys, err := views[peer].Disk.Store.Differences(v.Disk.Store, maxShownKeys)
		if err == nil && len(keys) > 0 {
			err = fmt.Errorf("at log index %d, the states of %s and %s differ:\n%s",
				v.Index(), nodes[peer].cfg.NodeID, n.cfg.NodeID, strings.Join(keys, "\n"))
		}
		if err != nil {
			return false, err
		}
	}
	return allCompared, nil
}

// saveLogs copies each node's log into a data directory of its own.
func saveLogs(nodes []*Node) (dir string, err error) {
	if dir, err = os.MkdirTemp("", "fanfold-mismatch"); err != nil {
		return "", err
	}
	for _, n := range nodes {
		err = errors.Join(err, saveLog(n.logs, filepath.Join(dir, n.cfg.NodeID, datadir.RaftSubdir)))
	}
	return dir, err
}

func saveLog(from raft.LogStore, dir string) (err error) {
	first, noFirst := from.FirstIndex()
	last, noLast := from.LastIndex()
	if err := errors.Join(noFirst, noLast, os.MkdirAll(dir, 0o700)); err != nil {
		return err
	}
	var entries []*raft.Log
	for index := max(first, 1); index <= last; index++ {
		entry := new(raft.Log)
		if err := from.GetLog(index, entry); err != nil {
			return err
		}
		entries = append(entries, entry)
	}
	stores, err := WALLogs(dir)
	if err != nil {
		return err
	}
	log := &logstore.ChecksumLog{LogStore: stores.Log}
	return errors.Join(log.StoreLogs(entries), stores.Close())
}
