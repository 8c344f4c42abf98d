package datadir

import (
	"errors"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/fanfold/fanfold/cluster/atomicfile"
)

// The StateDir may be the user's own directory named "state", or a link to a disk with other
// files. So a name such as 000002 does not make a directory the node's: its content must be a
// state too, and even then only the files with Pebble's names are deleted.

// storeFile matches the names of the files that Pebble writes.
var storeFile = regexp.MustCompile(`^(LOCK|(MANIFEST|OPTIONS)-\d{6,}|\d{6,}\.(sst|blob|log)|temporary\.\d{6,}\.dbtmp|` +
	`marker\.format-version\.\d{6,}\.\d+|marker\.manifest\.\d{6,}\.MANIFEST-\d{6,})$`)

// receivedDir is where fsm.Restore writes the tables of a snapshot, inside the new state.
const receivedDir = "received"

// dirKind is what a numbered name in the StateDir stands for.
type dirKind int

const (
	holdsOther   dirKind = iota // also a file, a link, or a directory that the node cannot read
	holdsNothing                // missing or empty
	holdsState                  // a whole state or a part of one, perhaps beside other files
)

func (d *StateDir) kindOf(number uint64) (dirKind, error) {
	path := d.Join(stateName(number))
	info, err := atomicfile.Lstat(d.FS, path)
	if errors.Is(err, os.ErrNotExist) {
		return holdsNothing, nil
	}
	if err != nil || !info.IsDir() {
		return holdsOther, err
	}
	own, others, err := d.listStore(path)
	isMarker := func(path string) bool { return strings.HasPrefix(d.FS.PathBase(path), "marker.") }
	switch {
	case errors.Is(err, os.ErrPermission):
		return holdsOther, nil
	case err != nil:
		return holdsOther, err
	case len(own) == 0 && !others:
		return holdsNothing, nil
	case !others || slices.ContainsFunc(own, isMarker):
		return holdsState, nil
	}
	return holdsOther, nil
}

// listStore returns the paths that a state consists of, each directory after its content, and
// whether dir contains anything else.
func (d *StateDir) listStore(dir string) (own []string, others bool, err error) {
	names, err := d.FS.List(dir)
	if err != nil {
		return nil, false, err
	}
	slices.Sort(names) // the markers come late, so a state that is half deleted is still recognized
	for _, name := range names {
		path := d.FS.PathJoin(dir, name)
		info, err := atomicfile.Lstat(d.FS, path)
		switch {
		case errors.Is(err, os.ErrNotExist):
		case err != nil:
			return nil, false, err
		case info.Mode().IsRegular() && storeFile.MatchString(name):
			own = append(own, path)
		case info.IsDir() && name == receivedDir && d.FS.PathBase(dir) != receivedDir:
			tables, foreign, err := d.listStore(path)
			if err != nil {
				return nil, false, err
			}
			if !foreign {
				tables = append(tables, path)
			}
			own = append(tables, own...)
			others = others || foreign
		default:
			others = true
		}
	}
	return own, others, nil
}

// numbers returns, in ascending order, the numbers of the names that a state can have.
func (d *StateDir) numbers() ([]uint64, error) {
	names, err := d.FS.List(d.Path)
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}
	var numbers []uint64
	for _, name := range names {
		if number, err := strconv.ParseUint(name, 10, 64); err == nil && number > 0 && name == stateName(number) {
			numbers = append(numbers, number)
		}
	}
	slices.Sort(numbers)
	return numbers, nil
}

// States returns, in ascending order, the numbers of the whole or partial states that a node may
// have written. A node counts from 1, and does not get as far as a name such as 202401.
func (d *StateDir) States() (states []uint64, err error) {
	numbers, err := d.numbers()
	if err != nil {
		return nil, err
	}
	for _, number := range numbers {
		if !strings.HasPrefix(stateName(number), "0") {
			break
		}
		kind, err := d.kindOf(number)
		if err != nil {
			return nil, err
		}
		if kind == holdsState {
			states = append(states, number)
		}
	}
	return states, nil
}

// HasTables reports whether a state has any data on disk.
func (d *StateDir) HasTables(state Current) (bool, error) {
	names, err := d.FS.List(d.Join(state.Name()))
	if errors.Is(err, os.ErrNotExist) {
		return false, nil
	}
	isTable := func(name string) bool { return strings.HasSuffix(name, ".sst") && storeFile.MatchString(name) }
	return slices.ContainsFunc(names, isTable), err
}

// firstNumber returns the number of the first state, which skips the user's directories.
func (d *StateDir) firstNumber() (uint64, error) {
	for number := uint64(1); ; number++ {
		if kind, err := d.kindOf(number); err != nil || kind != holdsOther {
			return number, err
		}
	}
}

// Remove deletes the closed state with the given number, and logs that. Other files stay, and so
// does a directory that has any.
func (d *StateDir) Remove(number uint64, logger *slog.Logger) error {
	if kind, err := d.kindOf(number); err != nil || kind != holdsState {
		return err
	}
	dir := d.Join(stateName(number))
	own, others, err := d.listStore(dir)
	if err != nil {
		return err
	}
	if !others {
		own = append(own, dir)
	}
	for _, path := range own {
		if err := d.FS.Remove(path); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}
	logger.Info("deleted a state that is not in use", "path", dir, "other_files_kept", others)
	return nil
}

// Next returns the number under which the successor of a state can be built. It deletes what an
// earlier attempt left there, and skips directories with other files.
func (d *StateDir) Next(after uint64, logger *slog.Logger) (uint64, error) {
	for number := after + 1; ; number++ {
		if err := d.Remove(number, logger); err != nil {
			return 0, err
		}
		if kind, err := d.kindOf(number); err != nil || kind == holdsNothing {
			return number, err
		}
	}
}

// RemoveLeftovers deletes what a crash can leave behind: replaced states, an unfinished next one,
// and an unfinished CURRENT. A state with a higher number is somebody's copy, and stays.
func (d *StateDir) RemoveLeftovers(logger *slog.Logger) error {
	current, err := d.Current()
	if err != nil {
		return err
	}
	numbers, err := d.numbers()
	if err != nil {
		return err
	}
	for _, number := range numbers {
		if number >= current.Number {
			break
		}
		if err := d.Remove(number, logger); err != nil {
			return err
		}
	}
	if _, err := d.Next(current.Number, logger); err != nil {
		return err
	}
	unfinished := d.Join(CurrentFile + atomicfile.TemporarySuffix)
	if info, err := atomicfile.Lstat(d.FS, unfinished); err != nil || !info.Mode().IsRegular() {
		return nil // if this matters, the next PrepareCurrent reports it
	}
	if err := d.FS.Remove(unfinished); err != nil {
		return err
	}
	logger.Info("deleted an unfinished file", "path", unfinished)
	return nil
}

// StoreFS returns the file system on which to open a state. It hides files such as 1.log, which
// Pebble never writes, but would read and then delete as its own.
func (d *StateDir) StoreFS() vfs.FS { return storeFS{d.FS} }

type storeFS struct{ vfs.FS }

// shortNumber matches Pebble's names with fewer digits than it writes.
var shortNumber = regexp.MustCompile(`^((MANIFEST|OPTIONS)-\d{1,5}|\d{1,5}(-\d+)?\.(sst|blob|log))$`)

func (fs storeFS) Unwrap() vfs.FS { return fs.FS }

func (fs storeFS) List(dir string) ([]string, error) {
	names, err := fs.FS.List(dir)
	return slices.DeleteFunc(names, shortNumber.MatchString), err
}
