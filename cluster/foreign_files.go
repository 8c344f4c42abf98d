package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/fanfold/fanfold/cluster/atomicfile"
	"github.com/fanfold/fanfold/cluster/internal/datadir"
	"github.com/fanfold/fanfold/cluster/internal/diskwatchdog"
	"github.com/fanfold/fanfold/cluster/internal/exit"
	"github.com/fanfold/fanfold/cluster/internal/logstore"
	"github.com/fanfold/fanfold/cluster/internal/metrichistory"
)

// A data directory may be shared with the user's files, as in `--data .`. Once it has a node.json,
// the names that a node writes are the node's. Before that, a file with such a name is the user's,
// unless its content shows that a node wrote it: a first start can crash before it gets to
// node.json.

// lockDataDir locks the data directory. If the node would overwrite somebody else's file, or start
// from an unfinished or misplaced restore, it returns ErrMisfit and creates nothing.
func (c *Config) lockDataDir() (lock io.Closer, err error) {
	if err = c.checkForeignFiles(); err == nil {
		lock, err = datadir.Lock(c.FS, c.DataDir)
	}
	if _, foreign := errors.AsType[*datadir.ForeignError](err); foreign || errors.Is(err, datadir.ErrUnfinished) {
		return nil, exit.Mark(err, ErrMisfit)
	}
	return lock, err
}

func (c *Config) checkForeignFiles() error {
	if info, err := c.FS.Stat(c.DataDir); err != nil || !info.IsDir() {
		return nil // it is new, or datadir.Lock reports the problem
	}
	if err := datadir.CheckFinished(c.FS, c.DataDir); err != nil {
		return err
	}
	id, _, err := datadir.ReadIdentity(c.FS, c.DataDir)
	if (id.Format > 0 && id.Node != "") || (err != nil && !errors.Is(err, atomicfile.ErrCorrupt)) {
		return nil // it is a node's, or openIdentity reports the problem
	}
	state := datadir.StateDir{FS: c.FS, Path: c.stateDir()}
	used, stateErr := state.CheckUnclaimed()
	if _, err := atomicfile.Lstat(c.FS, c.inDataDir(datadir.IdentityFile)); !errors.Is(err, os.ErrNotExist) {
		if used {
			return nil // openIdentity reports the damage
		}
		return &datadir.ForeignError{Path: c.inDataDir(datadir.IdentityFile)}
	}
	if stateErr != nil {
		return stateErr
	}
	if err := c.checkNestedData(); err != nil {
		return err
	}
	if !used { // a node opens its log before its state
		if err := c.checkForeignLog(); err != nil {
			return err
		}
	}
	return c.checkForeignSmallFiles(used)
}

// checkNestedData rejects a new directory that has this node's data one level down. That is where
// `restore --peers` puts it, and `cp -r` if its target exists. The node would start an empty cluster
// without tokens beside it.
func (c *Config) checkNestedData() error {
	nested := c.inDataDir(c.NodeID)
	id, found, _ := datadir.ReadIdentity(c.FS, nested) // anything else with that name is the user's
	if !found || id.Node != c.NodeID {
		return nil
	}
	return exit.Mark(fmt.Errorf("the data of node %s is in %s, but its data directory is %s: move those files up "+
		"into it, or elsewhere to start without them; if `fanfold restore` ran on each machine, give all nodes "+
		"their directories from one run", c.NodeID, nested, c.DataDir), ErrMisfit)
}

func (c *Config) checkForeignLog() error {
	if _, err := c.FS.Stat(c.raftDir()); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err := datadir.CheckDir(c.FS, c.raftDir()); err != nil {
		return err
	}
	path, err := logstore.FindForeign(c.raftDir())
	if err == nil && path != "" {
		return &datadir.ForeignError{Path: path}
	}
	return err
}

// checkForeignSmallFiles checks the files beside node.json. used tells that a node has used the
// directory before.
func (c *Config) checkForeignSmallFiles(used bool) error {
	check := func(name string, own func(head []byte) bool) error {
		return datadir.CheckFile(c.FS, c.inDataDir(name), own)
	}
	// A node runs without its history and its ballast if a directory has their name.
	checkOptional := func(name string, own func(head []byte) bool) error {
		if info, err := atomicfile.Lstat(c.FS, c.inDataDir(name)); err == nil && info.IsDir() {
			return nil
		}
		return check(name, own)
	}
	err := checkOptional(historyFile, func([]byte) bool {
		used = c.hasHistory() // an operator who empties a directory by hand may leave it
		return used
	})
	ifUsed := func([]byte) bool { return used } // these have no content to recognize
	return cmp.Or(
		err,
		check(historyFile+atomicfile.TemporarySuffix, ifUsed),
		checkOptional(diskwatchdog.BallastFile, ifUsed),
		check(datadir.IdentityFile+atomicfile.TemporarySuffix, datadir.IsPartOfIdentity),
		check(datadir.OverridesFile+atomicfile.TemporarySuffix, ifUsed),
		check(datadir.OverridesFile, func([]byte) bool {
			_, err := datadir.ReadOverrides(c.FS, c.DataDir)
			return err == nil
		}),
	)
}

// hasHistory reports whether the history file is one that a node wrote.
func (c *Config) hasHistory() bool {
	f, err := c.FS.Open(c.inDataDir(historyFile))
	if err != nil {
		return false
	}
	defer f.Close()
	_, err = metrichistory.Decode(f, "")
	return err == nil
}

func (c *Config) inDataDir(name string) string { return c.FS.PathJoin(c.DataDir, name) }
