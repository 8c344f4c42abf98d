package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"regexp"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// ForeignError reports somebody else's file under a name that a node needs.
type ForeignError struct{ Path string }

func (e *ForeignError) Error() string {
	return fmt.Sprintf("cluster: %s is not known to be this node's file, and the node needs that name: "+
		"give the node its own data directory, or move the file away if no other node or program uses it", e.Path)
}

// headBytes is how much of a file CheckFile reads. It covers a whole CURRENT.
const headBytes = 64

// CheckFile returns a *ForeignError unless path is missing, or is a regular file whose first bytes
// own accepts.
func CheckFile(fs vfs.FS, path string, own func(head []byte) bool) error {
	info, err := atomicfile.Lstat(fs, path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	if !info.Mode().IsRegular() {
		return &ForeignError{Path: path}
	}
	f, err := fs.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	head, err := io.ReadAll(io.LimitReader(f, headBytes))
	if err == nil && !own(head) {
		return &ForeignError{Path: path}
	}
	return err
}

// CheckDir returns a *ForeignError unless path is missing or leads to a directory.
func CheckDir(fs vfs.FS, path string) error {
	info, err := fs.Stat(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err == nil && !info.IsDir() {
		return &ForeignError{Path: path}
	}
	return err
}

// written returns what reached the disk of a file that was not synced: a power failure can leave
// zeros in place of the rest.
func written(head []byte) []byte { return bytes.TrimRight(head, "\x00") }

// IsPartOfIdentity reports whether head can be the start of a node.json, which may be incomplete.
func IsPartOfIdentity(head []byte) bool {
	start := fmt.Appendf(nil, `{"format":%d,"node":"`, IdentityFormat)
	return bytes.HasPrefix(head, start) || bytes.HasPrefix(start, written(head))
}

// partOfCurrent matches every prefix of the content of an early CURRENT.
var partOfCurrent = regexp.MustCompile(`^(0\d{0,5}|0\d{5} \d*|0\d{5} \d+ [0-9a-f]{0,8}\n?)?$`)

// CheckUnclaimed examines the state directory of a data directory that has no node.json. It returns
// a *ForeignError for anything that the node would later overwrite or take for its own leftover.
// used reports that a node has written CURRENT.
func (d *StateDir) CheckUnclaimed() (used bool, err error) {
	if err := CheckDir(d.FS, d.Path); err != nil {
		return false, err
	}
	err = CheckFile(d.FS, d.Join(CurrentFile), func(head []byte) bool {
		var c Current
		_, err := fmt.Sscanf(string(head), "%d %d", &c.Number, &c.Installed)
		used = err == nil && bytes.Equal(head, c.line())
		return used
	})
	if used || err != nil {
		return used, err
	}
	err = CheckFile(d.FS, d.Join(CurrentFile+atomicfile.TemporarySuffix), func(head []byte) bool {
		return partOfCurrent.Match(written(head))
	})
	if err != nil {
		return false, err
	}
	// CURRENT is written before the first state, so a store without it is somebody else's.
	states, err := d.States()
	if len(states) > 0 {
		return false, &ForeignError{Path: d.Join(stateName(states[0]))}
	}
	return false, err
}
