package filemap

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"hash"
	"io"
	"os"
	"path/filepath"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exectask"
	"github.com/fanfold/fanfold/sdk/data"
)

// memory has what commands have made of each input, so that what has not changed does not run again. nil has nothing.
type memory struct {
	store   data.Store
	shelf   *data.Shelf
	command template
	in      *inputs
}

// made is the note of a result.
type made struct {
	File string `json:"file"`
	Sum  string `json:"sum"`
}

func remember(ctx context.Context, reuse data.Reuse, command template, in *inputs) (*memory, error) {
	address, err := data.Address()
	if err != nil {
		return nil, err
	}
	m := &memory{command: command, in: in}
	if m.store, err = data.Open(address); err != nil {
		return nil, err
	}
	reuse.Version = command.version()
	m.shelf, err = data.OpenShelf(ctx, m.store, "map", reuse)
	return m, err
}

// version is a hash of the programs and files that are named in a command: a script that was changed does something else.
func (t template) version() string {
	sum := sha256.New()
	for _, path := range exectask.NamedFiles(t.args...) {
		if hashFile(sum, path) == nil { // otherwise we may not read it
			fmt.Fprintf(sum, "%q", path)
		}
	}
	return hex.EncodeToString(sum.Sum(nil))
}

func hashFile(sum hash.Hash, path string) error {
	file, err := os.Open(path)
	if err != nil {
		return err
	}
	_, err = io.Copy(sum, file)
	return errors.Join(err, file.Close())
}

// key identifies a result by the whole command and the content of its input files. It is "" for
// a directory, whose content it does not cover.
func (m *memory) key(in *input) (string, error) {
	if m == nil {
		return "", nil
	}
	sum := sha256.New()
	// An input that does not fit the command fails, so nothing is cached under its key.
	args, _ := m.command.fill(binding{values: in.values, out: "{out}" + filepath.Ext(in.target), number: in.number})
	fmt.Fprintf(sum, "%q %t ", args, in.target != "")
	if m.in.bucket {
		fmt.Fprint(sum, in.listed)
	}
	for _, path := range in.values {
		if info, err := os.Stat(path); err == nil && info.IsDir() {
			return "", nil
		} else if err == nil && info.Mode().IsRegular() {
			fmt.Fprintf(sum, "%d ", info.Size())
			if err := hashFile(sum, path); err != nil {
				return "", err
			}
		}
	}
	return hex.EncodeToString(sum.Sum(nil)), nil
}

// takeCached completes an input with a cached result, if there is one.
func (r *runner) takeCached(ctx context.Context, in *input) (bool, error) {
	result := &record{Stamps: r.in.stamps(in)}
	key, err := r.memory.key(in)
	if key == "" || err != nil {
		return false, err
	}
	var note made
	if found, err := r.memory.shelf.Get(ctx, key, &note); !found || err != nil {
		return false, err
	}
	stdout, whole, err := r.fetchOutput(ctx, in, result, func(to io.Writer) (int64, bool, error) { return r.memory.copy(ctx, note, to) })
	if !whole || err != nil {
		return false, err
	}
	return true, r.succeed(in, result, stdout)
}

// copy reports whether what is kept is still what was put there.
func (m *memory) copy(ctx context.Context, note made, to io.Writer) (size int64, whole bool, err error) {
	from, err := m.store.Read(ctx, note.File, 0, -1)
	if err != nil {
		return 0, false, nil // it is made again
	}
	size, sum, err := copySum(to, from)
	return size, sum == note.Sum, errors.Join(err, from.Close())
}

// keep caches the output in a file. before is the input's key from before the command ran.
func (m *memory) keep(ctx context.Context, in *input, before, file string) error {
	if m == nil || before == "" {
		return nil
	}
	if after, err := m.key(in); err != nil || after != before {
		return nil // the command has changed its input, or somebody else has
	}
	if info, err := os.Stat(file); !inBucket(file) && (err != nil || !info.Mode().IsRegular()) {
		return nil // a missing file is reported elsewhere, and directories are not cached
	}
	from, err := openFile(ctx, file)
	if err != nil {
		return err
	}
	defer from.Close()
	note := made{File: m.shelf.File(before)}
	to, err := m.store.Create(ctx, note.File)
	if err != nil {
		return err
	}
	defer to.Abort()
	if _, note.Sum, err = copySum(to, from); err != nil {
		return err
	}
	if err := to.Commit(false); err != nil {
		return err
	}
	return m.shelf.Put(ctx, before, note)
}
