package export

import (
	"errors"
	"fmt"
	"path"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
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

// formatOf returns the format of a layout or extension. Readers take the parts of one format for one
// data set, however they are compressed or escaped.
func formatOf(extension string) string {
	name := strings.TrimPrefix(extension, ".")
	name = strings.TrimSuffix(strings.TrimSuffix(name, ".gz"), ".zst")
	if Layout(name) == AsSpreadsheetCSV {
		return string(AsCSV)
	}
	return name
}

// Replaces reports whether an export in this layout replaces the parts with an extension.
func (l Layout) Replaces(extension string) bool { return formatOf(extension) == formatOf(string(l)) }

// Beside returns the scope of the parts in the directories of the named files.
func (l Layout) Beside(names ...string) claim.Scope {
	if Compressors[l] != nil {
		l = AsLines
	}
	var dirs []string
	for _, name := range names {
		dir, _ := path.Split(name)
		dirs = append(dirs, dir)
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
