package export

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"path"
	"slices"

	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// Suppose that an export replaces the days for which it has rows, and that today's input has one
// late row for yesterday. That row then replaces all of yesterday's directory. The export cannot
// tell this from an intended rerun of that day, so it warns if a directory has lost most of its
// data.

const (
	// minWatchedBytes leaves out directories of a few rows, which one correction can halve.
	minWatchedBytes = 1024
	// maxWatched limits the directories in Sizes, which travel in a task's input.
	maxWatched = 1000
)

// Sizes are the bytes of the parts in each directory.
type Sizes map[string]int64

// Sizes returns those of the largest directories.
func (c Contents) Sizes() Sizes {
	sizes := Sizes{}
	for name, size := range c.sizes {
		sizes.add(name, size)
	}
	for rank, dir := range sizes.largestFirst() {
		if rank >= maxWatched || sizes[dir] < minWatchedBytes {
			delete(sizes, dir)
		}
	}
	return sizes
}

func (s Sizes) add(file string, size int64) {
	dir, _ := path.Split(file)
	s[dir] += size
}

func (s Sizes) largestFirst() []string {
	return slices.SortedFunc(maps.Keys(s), func(a, b string) int {
		return cmp.Or(cmp.Compare(s[b], s[a]), cmp.Compare(a, b))
	})
}

// NoticeShrunk reports the directories that the files cut to less than half of their earlier size.
func (d Destination) NoticeShrunk(ctx context.Context, before Sizes, files []WrittenFile) {
	after := Sizes{}
	for _, f := range files {
		after.add(f.Name, f.Size)
	}
	shrunk := slices.DeleteFunc(before.largestFirst(), func(dir string) bool {
		size, replaced := after[dir]
		return !replaced || 2*size >= before[dir]
	})
	if len(shrunk) > 0 {
		const text = "directories have lost over half of their data, such as %s: " +
			"if late rows have replaced them, export them again with ReplacedRows"
		fieldloss.In(ctx).At("output").Add(fmt.Sprintf(text, store.PathIn(d.Folder, shrunk[0])), 0)
	}
}
