package datadir

import (
	"errors"
	"fmt"
	"hash/crc32"
	"os"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// StateDir is the directory of the state machine's data:
//
//	CURRENT     one line: the directory in use, the index at which it was installed (0 = never), a checksum
//	000001/     Pebble's files
//
// A snapshot from the leader is built in the next free directory (000002), and becomes the state
// by an atomic rename over CURRENT. A crash therefore leaves either the complete old state or the
// complete new one.
type StateDir struct {
	FS   vfs.FS
	Path string
}

// CurrentFile is the name of the file that points to the state in use.
const CurrentFile = "CURRENT"

// Current is the content of CURRENT. Installed is the index of the snapshot from which the
// directory was built. It changes atomically with the state, so it always tells whether a log that
// lacks the state's last entry can be trusted.
type Current struct {
	Number    uint64
	Installed uint64
}

func (c Current) sum() uint32 {
	return crc32.Checksum(fmt.Appendf(nil, "%d %d", c.Number, c.Installed), castagnoli)
}

// line returns the content of CURRENT.
func (c Current) line() []byte {
	return fmt.Appendf(nil, "%s %d %08x\n", c.Name(), c.Installed, c.sum())
}

// Name returns the name of the directory in use.
func (c Current) Name() string { return stateName(c.Number) }

func stateName(number uint64) string { return fmt.Sprintf("%06d", number) }

// OpenStateDir creates the directory and CURRENT if they are missing. It deletes nothing.
func OpenStateDir(fs vfs.FS, path string) (*StateDir, error) {
	d := &StateDir{FS: fs, Path: path}
	if err := atomicfile.MakeDir(fs, path); err != nil {
		return nil, err
	}
	current, err := d.Current()
	if err != nil {
		return nil, err
	}
	if current.Number != 0 {
		return d, nil
	}
	if current, err = d.Locate(); err != nil {
		return nil, err
	}
	return d, d.SetCurrent(current)
}

// Locate returns the state that OpenStateDir selects, and changes nothing. If CURRENT was lost,
// that is the only existing state. With several, it returns atomicfile.ErrCorrupt, because those that
// are not selected would be deleted as leftovers.
func (d *StateDir) Locate() (Current, error) {
	current, err := d.Current()
	if err != nil || current.Number != 0 {
		return current, err
	}
	states, err := d.States()
	switch {
	case err != nil:
		return Current{}, err
	case len(states) > 1:
		return Current{}, fmt.Errorf("cluster: %s: %w", d.Path,
			atomicfile.Corruptf("it has %d states, but %s is missing", len(states), CurrentFile))
	case len(states) == 1:
		return Current{Number: states[0]}, nil
	}
	current.Number, err = d.firstNumber()
	return current, err
}

// Join returns the path of a file in the directory.
func (d *StateDir) Join(name string) string { return d.FS.PathJoin(d.Path, name) }

// Current reads CURRENT. Number is 0 if the file does not exist yet.
func (d *StateDir) Current() (c Current, err error) {
	content, err := atomicfile.ReadFile(d.FS, d.Join(CurrentFile))
	if errors.Is(err, os.ErrNotExist) {
		return Current{}, nil
	}
	if err != nil {
		return Current{}, err
	}
	var sum uint32
	_, err = fmt.Sscanf(string(content), "%d %d %08x\n", &c.Number, &c.Installed, &sum)
	if err != nil { // older versions wrote no checksum
		_, err = fmt.Sscanf(string(content), "%d %d\n", &c.Number, &c.Installed)
		sum = c.sum()
	}
	if err != nil || c.Number == 0 || sum != c.sum() || strings.IndexByte(string(content), '\n') != len(content)-1 {
		return Current{}, fmt.Errorf("cluster: %s: %w",
			d.Join(CurrentFile), atomicfile.Corruptf("unexpected content %q", content))
	}
	return c, nil
}

// SetCurrent durably switches to another directory.
func (d *StateDir) SetCurrent(to Current) error {
	if err := d.PrepareCurrent(to); err != nil {
		return err
	}
	return d.CommitCurrent()
}

// PrepareCurrent is the first half of SetCurrent. If it fails, nothing has changed.
func (d *StateDir) PrepareCurrent(to Current) error {
	return atomicfile.WriteTemporary(d.FS, d.Path, CurrentFile, to.line())
}

// CommitCurrent is the second half of SetCurrent.
func (d *StateDir) CommitCurrent() error {
	return atomicfile.CommitTemporary(d.FS, d.Path, CurrentFile)
}

// Subdirectories of a data directory.
const (
	RaftSubdir  = "raft"  // the log and the votes
	StateSubdir = "state" // see StateDir
)

// HistoryFile holds the metrics history of a node that has run.
const HistoryFile = "history"
