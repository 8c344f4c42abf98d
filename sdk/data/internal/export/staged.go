package export

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"os"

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
	Staged  string `json:"staged,omitempty"`
	Changed int64  `json:"changed,omitempty"`
	// Noticed is set for the first file, and has the notices of all.
	Noticed map[string]int64 `json:"noticed,omitempty"`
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

// PublishAll publishes the files that an earlier attempt has not, or none if one of them is lost.
func (d Destination) PublishAll(ctx context.Context, files []WrittenFile) error {
	var pending []WrittenFile
	spelling := Spelling{}
	for _, f := range files {
		if f.Staged == "" {
			continue
		}
		_, err := os.Stat(store.PathIn(d.Folder, f.Staged))
		if errors.Is(err, fs.ErrNotExist) {
			info, err := os.Stat(store.PathIn(d.Folder, f.Name))
			if err != nil || info.Size() != f.Size || info.ModTime().UnixNano() != f.Changed {
				return d.missing(f.Name)
			}
			continue
		}
		if err := cmp.Or(err, spelling.Check(os.DirFS(d.Folder), f.Name)); err != nil {
			return err
		}
		pending = append(pending, f)
	}
	return store.Concurrently(len(pending), func(i int) error {
		return d.Publish(ctx, pending[i].Staged, pending[i].Name)
	})
}
