package export

import (
	"context"
	"errors"
	"fmt"
	"path"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// StatedDirectory returns the directory for values of the leading columns.
func (c *Columns) StatedDirectory(values []string) (_ string, err error) {
	if len(values) == 0 || len(values) > len(c.Names) {
		return "", fmt.Errorf("%d values were given for the directory columns %q", len(values), c.Names)
	}
	var dir []byte
	for i, value := range values {
		if value == "" {
			return "", errors.New("the value for the column " + c.Names[i] + " is empty")
		}
		if dir, err = c.directories[i].appendStated(dir, value); err != nil {
			return "", err
		}
		dir = append(dir, '/')
	}
	return string(dir), nil
}

// appendStated appends the name that rows with a value get, so that "03" means month=3.
func (c *directoryColumn) appendStated(to []byte, value string) ([]byte, error) {
	dir := format.Directory{Name: c.Name, Value: value}
	t := c.Type
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	hasOwnText := format.HasMarshaler(t) && t != reflect.TypeFor[time.Time]() // it may have no parser
	if hasOwnText || t.Kind() == reflect.String {
		return dir.AppendName(to)
	}
	// As a pointer, a text such as n/a is nil, and not the directory of the zero value.
	parsed, _, err := format.Partition{dir}.Value(c.Name, format.Field{Type: reflect.PointerTo(t)})
	if err != nil || parsed.IsNil() {
		return nil, fmt.Errorf("%.100q is no value of the column %s, whose type is %v", value, c.Name, t)
	}
	return c.appendName(to, parsed)
}

// Beside returns the scope of the parts in the directories of the named files.
func (l Layout) Beside(names ...string) claim.Scope {
	if Compressors[l] != nil {
		l = AsLines
	}
	var dirs []string
	for _, name := range names {
		if dir, _ := path.Split(name); name != SkippedName {
			dirs = append(dirs, dir)
		}
	}
	slices.Sort(dirs)
	return claim.Scope{Format: string(l), Dirs: slices.Compact(dirs)}
}

// Below returns the scope of all parts below a directory.
func (l Layout) Below(dir string) claim.Scope {
	scope := l.Beside(dir)
	scope.Recursive = true
	return scope
}

// Contents are the files in a scope.
type Contents struct {
	sizes   map[string]int64     // of the parts
	etags   map[string]string    // of the parts
	changed map[string]time.Time // of the newest part in each directory
	Parts   []string
	markers []string
	hidden  []string // staged and temporary files
	foreign []string // data files that the export does not replace
	nested  string   // a directory that another export has as its destination
}

// Contents lists a scope.
func (d Destination) Contents(ctx context.Context, scope claim.Scope) (Contents, error) {
	prefixes := scope.Dirs
	if slices.Equal(prefixes, []string{""}) {
		prefixes = topPrefixes
	}
	listed := make([][]store.Entry, len(prefixes))
	err := store.Concurrently(len(prefixes), func(i int) error {
		for e, err := range d.Store.List(ctx, prefixes[i]) {
			if err != nil {
				return err
			}
			listed[i] = append(listed[i], e)
		}
		return nil
	})
	c := Contents{sizes: map[string]int64{}, etags: map[string]string{}, changed: map[string]time.Time{}}
	for _, e := range slices.Concat(listed...) {
		dir, extension := SplitPart(e.Name)
		inScope := isInScope(dir, scope)
		hidden := HiddenExtension(e.Name)
		switch {
		case inScope && d.Layout.Replaces(extension):
			c.Parts = append(c.Parts, e.Name)
			c.sizes[e.Name] = e.Size
			c.etags[e.Name] = e.ETag
			if !e.Changed.Before(c.changed[dir]) {
				c.changed[dir] = e.Changed
			}
		case inScope && d.Layout.Replaces(hidden) && isMarker(e.Name):
			c.markers = append(c.markers, e.Name)
		case inScope && d.Layout.Replaces(hidden):
			c.hidden = append(c.hidden, e.Name)
		case isNestedExport(e.Name):
			c.nested = path.Dir(e.Name)
		case isData(e.Name):
			c.foreign = append(c.foreign, e.Name)
		}
	}
	return c, err
}

// isInScope reports whether a directory is in a scope, which has only Hive-style directories.
func isInScope(dir string, scope claim.Scope) bool {
	_, isHive := ColumnsOf(dir)
	return isHive && scope.Contains(dir)
}

// NewestPart returns when the newest part was written.
func (c Contents) NewestPart() (newest time.Time) {
	for _, t := range c.changed {
		if t.After(newest) {
			newest = t
		}
	}
	return newest
}

// topPrefixes select our files, Spark's and DuckDB's in the destination itself. That may be the top
// of a large bucket, or have the job's inputs.
var topPrefixes = []string{"part-", "data_0.", mapreduce.TempPrefix}

var dataName = regexp.MustCompile(`(?i)(^|/)part-[^/]*$|\.(csv|tsv|txt|json|jsonl|ndjson|parquet|orc|avro)(\.\w+)?$`)

// isData reports whether readers of the destination are likely to take rows from a file.
func isData(name string) bool {
	isHidden := strings.Contains("/"+name, "/.") || strings.Contains("/"+name, "/_")
	return !isHidden && dataName.MatchString(name)
}

// isNestedExport reports whether a file shows a finished or running export to a Hive-style directory
// below the destination.
func isNestedExport(name string) bool {
	dir, base := path.Split(name)
	_, isHive := ColumnsOf(dir)
	return dir != "" && isHive && (base == SuccessMarker || claim.IsFile(base))
}

// NoticeForeign reports the files of others that stay beside the new parts.
func (d Destination) NoticeForeign(ctx context.Context, c Contents) {
	if c.nested != "" {
		const text = "%s is also the destination of another export, which can mix its files with these: " +
			"stop that one, and delete its _SUCCESS"
		fieldloss.In(ctx).At("output").Add(fmt.Sprintf(text, store.PathIn(d.Folder, c.nested)), 0)
	}
	if len(c.foreign) > 0 {
		const text = "other data files stay in a replaced directory, such as %s: delete them if they have the same rows"
		fieldloss.In(ctx).At("output").Add(fmt.Sprintf(text, store.PathIn(d.Folder, c.foreign[0])), 0)
	}
}
