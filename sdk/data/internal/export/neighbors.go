package export

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"iter"
	"os"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// An export replaces only its own directories, but readers take the whole destination for one data
// set. So it also looks at what other exports have left there.

// maxNeighbors is how many files an export without directories examines. Its destination may be the
// top of a large bucket.
const maxNeighbors = 1000

// dataSet yields at least the parts in the destination, and all files in its Hive-style directories.
func (d Destination) dataSet(ctx context.Context) iter.Seq2[store.Entry, error] {
	if !d.Stages() {
		return d.Store.List(ctx, "")
	}
	return func(yield func(store.Entry, error) bool) {
		entries, err := os.ReadDir(d.Folder)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			yield(store.Entry{}, err)
			return
		}
		prefixes := []string{"part-"}
		for _, e := range entries { // others, such as lost+found, may not be readable
			if e.IsDir() && strings.Contains(e.Name(), "=") {
				prefixes = append(prefixes, e.Name()+"/")
			}
		}
		for _, prefix := range prefixes {
			for e, err := range d.Store.List(ctx, prefix) {
				if !yield(e, err) {
					return
				}
			}
		}
	}
}

// ErrOtherColumns is the error of CheckColumns.
var ErrOtherColumns = errors.New("is of an export with other directory columns, and would be read with the new rows")

// CheckColumns fails if the destination has parts in directories by other columns than these.
func (d Destination) CheckColumns(ctx context.Context, by []string) error {
	seen := 0
	for e, err := range d.dataSet(ctx) {
		if seen++; err != nil || (len(by) == 0 && seen > maxNeighbors) {
			return err
		}
		dir, extension := SplitPart(e.Name)
		if columns, ok := ColumnsOf(dir); ok && d.Layout.Replaces(extension) && !slices.Equal(columns, by) {
			return sdk.Permanent(fmt.Errorf("%q %w: delete that export, or write elsewhere", e.Name, ErrOtherColumns))
		}
	}
	return nil
}
