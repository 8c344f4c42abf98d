package export

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// Destination is the directory or bucket of an export. Its subdirectories are named with a final
// slash, and the destination itself as "".
type Destination struct {
	Store  store.Store
	Folder string
	Layout Layout
	// Columns name the directories, outermost first.
	Columns []string
	Claim   claim.Claim
	// Tables is the address of the data store that has the history.
	Tables string
}

// isLocal reports whether files can be renamed. That needs a path, which a URL does not give even if
// its store is a directory.
func (d Destination) isLocal() bool { return !strings.Contains(d.Folder, "://") }

// hasColumns reports whether the export's parts can be in a directory.
func (d Destination) hasColumns(dir string) bool {
	columns, isHive := ColumnsOf(dir)
	return isHive && slices.Equal(columns, d.Columns)
}

// topPrefixes select our files, Spark's and DuckDB's in the destination itself. That may be the top
// of a large bucket, or have the job's inputs.
var topPrefixes = []string{"part-", "data_0.", mapreduce.TempPrefix}

// maxNeighbors is how many other files an export without directories examines.
const maxNeighbors = 1000

// prefixes returns those of the parts in the destination, and of all its Hive-style directories.
func (d Destination) prefixes() ([]string, error) {
	if !d.isLocal() && len(d.Columns) > 0 {
		return []string{""}, nil
	}
	prefixes := slices.Clone(topPrefixes)
	if !d.isLocal() {
		return append(prefixes, ""), nil
	}
	entries, err := os.ReadDir(d.Folder)
	if errors.Is(err, fs.ErrNotExist) {
		return prefixes, nil
	}
	for _, e := range entries { // others, such as lost+found, may not be readable
		if e.IsDir() && strings.Contains(e.Name(), "=") {
			prefixes = append(prefixes, e.Name()+"/")
		}
	}
	return prefixes, err
}

// dataSet yields the files that readers of the destination may take together, some of them twice.
func (d Destination) dataSet(ctx context.Context) iter.Seq2[store.Entry, error] {
	return func(yield func(store.Entry, error) bool) {
		prefixes, err := d.prefixes()
		if err != nil {
			yield(store.Entry{}, err)
			return
		}
		neighbors := 0
		for _, prefix := range prefixes {
			for e, err := range d.Store.List(ctx, prefix) {
				if len(d.Columns) == 0 && !slices.Contains(topPrefixes, prefix) {
					neighbors++
				}
				if neighbors > maxNeighbors || !yield(e, err) {
					return
				}
			}
		}
	}
}

var (
	// anyPart matches the parts of Fanfold, Spark, Hadoop and DuckDB.
	anyPart  = regexp.MustCompile(`^(part-([mr]-)?\d{5}|data_\d+\.)`)
	dataName = regexp.MustCompile(`(?i)^[^._].*\.(csv|tsv|txt|json|jsonl|ndjson|parquet|orc|avro)(\.\w+)?$`)
)

// checkDataSet fails if readers would get other rows together with those that replace a scope.
func (d Destination) checkDataSet(ctx context.Context, scope claim.Scope) error {
	for e, err := range d.dataSet(ctx) {
		if err != nil {
			return err
		}
		if conflict := d.conflictWith(e.Name, scope); conflict != "" {
			return sdk.Permanent(fmt.Errorf("%q %s, and a destination holds one data set: write to another directory",
				store.PathIn(d.Folder, e.Name), conflict))
		}
	}
	return nil
}

// conflictWith says why a file cannot stay beside the export, or returns "". Another program's parts
// may stay in the directories that the export does not replace, such as those of earlier days.
func (d Destination) conflictWith(name string, scope claim.Scope) string {
	dir, extension := SplitPart(name)
	base := path.Base(name)
	_, isHive := ColumnsOf(dir)
	isPart := anyPart.MatchString(base)
	isReplacedSubdirectory := dir != "" && len(d.Columns) > 0 && scope.Contains(dir)
	switch {
	case !isHive:
	case isPart && !d.hasColumns(dir):
		return "is of an export with other directory columns"
	case extension != "" && !d.Layout.Replaces(extension):
		return "is of an export in another format"
	case extension != "":
	case isPart && scope.Contains(dir), isReplacedSubdirectory && dataName.MatchString(base):
		return "is of another program"
	case isReplacedSubdirectory && (base == SuccessMarker || claim.IsFile(base)):
		return "is of an export whose destination is inside this one"
	}
	return ""
}

// contents are the files in a scope.
type contents struct {
	parts   []store.Entry
	lists   []store.Entry
	markers []string
	hidden  []string // staged and temporary files
}

// contents lists a scope.
func (d Destination) contents(ctx context.Context, scope claim.Scope) (c contents, err error) {
	prefixes := append([]string{mapreduce.TempPrefix + SkippedName}, scope.Dirs...)
	if len(d.Columns) == 0 {
		prefixes = []string{"part-", mapreduce.TempPrefix}
	} else if scope.Contains("") {
		if prefixes, err = d.prefixes(); err != nil {
			return c, err
		}
	}
	listed := make([][]store.Entry, len(prefixes))
	err = store.Concurrently(len(prefixes), func(i int) error {
		for e, err := range d.Store.List(ctx, prefixes[i]) {
			if err != nil {
				return err
			}
			listed[i] = append(listed[i], e)
		}
		return nil
	})
	for _, e := range slices.Concat(listed...) {
		dir, extension := SplitPart(e.Name)
		inScope := d.hasColumns(dir) && scope.Contains(dir)
		switch {
		case inScope && d.Layout.Replaces(extension):
			c.parts = append(c.parts, e)
		case inScope && isMarker(e.Name):
			c.markers = append(c.markers, e.Name)
		case inScope && IsList(e.Name):
			c.lists = append(c.lists, e)
		case HiddenExtension(e.Name) != "" && (inScope || (dir == "" && ownerOf(e.Name) != "")):
			c.hidden = append(c.hidden, e.Name)
		}
	}
	return c, err
}

func (c contents) partNames() []string {
	names := make([]string, len(c.parts))
	for i, part := range c.parts {
		names[i] = part.Name
	}
	return names
}

// newestPart returns when the newest part was written.
func (c contents) newestPart() (newest time.Time) {
	for _, part := range c.parts {
		if part.Changed.After(newest) {
			newest = part.Changed
		}
	}
	return newest
}

// Parts returns the names of the parts in a scope.
func (d Destination) Parts(ctx context.Context, scope claim.Scope) ([]string, error) {
	found, err := d.contents(ctx, scope)
	return found.partNames(), err
}

// PartWithRows returns a part in the scope that has rows, or "". empty is the content of a part
// without any, such as a header.
func (d Destination) PartWithRows(ctx context.Context, scope claim.Scope, empty []byte) (string, error) {
	found, err := d.contents(ctx, scope)
	if err != nil {
		return "", err
	}
	for _, part := range found.parts {
		if isEmpty, err := d.isEmpty(ctx, part, empty); !isEmpty {
			return store.PathIn(d.Folder, part.Name), err
		}
	}
	return "", nil
}

func (d Destination) isEmpty(ctx context.Context, part store.Entry, empty []byte) (bool, error) {
	_, extension := SplitPart(part.Name)
	if compress := Compressors[Layout(strings.TrimPrefix(extension, "."))]; compress != nil {
		var stream bytes.Buffer // the part need not be compressed as this export's are
		w, err := compress(&stream)
		if err == nil {
			err = w.Close()
		}
		if err != nil {
			return false, err
		}
		empty = stream.Bytes()
	}
	if part.Size == 0 || part.Size != int64(len(empty)) {
		return part.Size == 0, nil
	}
	file, err := d.Store.Read(ctx, part.Name, 0, part.Size)
	if err != nil {
		return false, err
	}
	defer file.Close()
	content, err := io.ReadAll(file)
	return err == nil && bytes.Equal(content, empty), err
}
