package export

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"slices"

	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// WrittenFile is a result of a task that writes into directories. Its names are relative to the
// destination.
type WrittenFile struct {
	Name    string `json:"name"`
	Size    int64  `json:"size"`
	Skipped int64  `json:"skipped,omitempty"`
	// Staged is the file's name until it is published. Changed, its modification time in Unix
	// nanoseconds, then tells it from the file that it replaces.
	Staged  string  `json:"staged,omitempty"`
	Changed int64   `json:"changed,omitempty"`
	Receipt Receipt `json:"receipt,omitzero" fanfold:"shapeless"`
	// Noticed is set for the first file, and has the notices of all.
	Noticed map[string]int64 `json:"noticed,omitempty"`
	// Checked is set for the first file of a survey that has encoded the rows of all.
	Checked bool `json:"checked,omitempty" fanfold:"shapeless"`
}

// DiscardStaged deletes files that will never be published. If that fails, the next export to their
// directories deletes them.
func DiscardStaged(folder string, files []WrittenFile) {
	for _, f := range files {
		if f.Staged != "" {
			_ = os.Remove(store.PathIn(folder, f.Staged))
		}
	}
}

// Names returns the names under which files are published.
func Names(files []WrittenFile) []string {
	names := make([]string, len(files))
	for i, f := range files {
		names[i] = f.Name
	}
	return names
}

// Publish gives a staged file its final name, which must be marked.
func (d Destination) Publish(ctx context.Context, staged, name string) error {
	return d.Change(ctx, name, func() error {
		return os.Rename(store.PathIn(d.Folder, staged), store.PathIn(d.Folder, name))
	})
}

func (d Destination) isStaged(f WrittenFile) bool {
	_, err := os.Stat(store.PathIn(d.Folder, f.Staged))
	return f.Staged != "" && !errors.Is(err, fs.ErrNotExist)
}

// IsLost reports whether a staged file is gone without having been published.
func (d Destination) IsLost(f WrittenFile) bool {
	if f.Staged == "" || d.isStaged(f) {
		return false
	}
	info, err := os.Stat(store.PathIn(d.Folder, f.Name))
	return err != nil || info.Size() != f.Size || info.ModTime().UnixNano() != f.Changed
}

// PublishAll publishes the files that an earlier attempt has not, or none if one of them is lost.
func (d Destination) PublishAll(ctx context.Context, old Contents, files []WrittenFile) error {
	var pending []WrittenFile
	for _, f := range files {
		if d.isStaged(f) {
			pending = append(pending, f)
		} else if d.IsLost(f) {
			return d.missing(f.Name)
		}
	}
	changing := slices.Concat(old.Parts, Names(pending))
	spelling := Spelling{}
	for _, name := range changing {
		if err := spelling.Check(os.DirFS(d.Folder), name); err != nil {
			return err
		}
	}
	if err := d.Mark(ctx, changing...); err != nil {
		return err
	}
	return store.Concurrently(len(pending), func(i int) error {
		return d.Publish(ctx, pending[i].Staged, pending[i].Name)
	})
}
