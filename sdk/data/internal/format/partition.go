package format

import (
	"fmt"
	"net/url"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"unsafe"
)

// Partition holds the Hive-style directories of a file's path, such as year=2024, outermost first.
type Partition []Directory

// Directory is a column whose value is the same for all records of a file.
type Directory struct {
	Name, Value string
	Null        bool
}

// hiveNull is the value that Hive, Spark and pyarrow write for null.
const hiveNull = "__HIVE_DEFAULT_PARTITION__"

// PartitionOf returns the Hive-style directories of a path. Of two with one name, the inner wins.
func PartitionOf(path string) Partition {
	if !strings.Contains(path, "=") {
		return nil
	}
	var p Partition
	elements := strings.Split(filepath.ToSlash(path), "/")
	for _, element := range elements[:len(elements)-1] {
		name, value, ok := strings.Cut(element, "=")
		if !ok || name == "" {
			continue
		}
		d := Directory{Name: unescape(name), Value: unescape(value)}
		if value == hiveNull {
			d.Value, d.Null = "", true
		}
		p = append(slices.DeleteFunc(p, func(outer Directory) bool { return outer.Name == d.Name }), d)
	}
	return p
}

func unescape(text string) string {
	if plain, err := url.PathUnescape(text); err == nil {
		return plain
	}
	return text // a percent sign that no tool has escaped
}

// Find returns the directory with the given name, ignoring case, or nil.
func (p Partition) Find(name string) *Directory {
	i := slices.IndexFunc(p, func(d Directory) bool { return d.Name == name })
	if i < 0 {
		i = slices.IndexFunc(p, func(d Directory) bool { return strings.EqualFold(d.Name, name) })
	}
	if i < 0 {
		return nil
	}
	return &p[i]
}

// Value returns the value of the directory with the given name, ignoring case, as type t.
func (p Partition) Value(name string, t reflect.Type) (v reflect.Value, found bool, err error) {
	dir := p.Find(name)
	if dir == nil {
		return reflect.Value{}, false, nil
	}
	to := reflect.New(t)
	if err := dir.Store(new(Decoder), CellOf(t), to.UnsafePointer()); err != nil {
		return reflect.Value{}, true, err
	}
	return to.Elem(), true, nil
}

// Store converts the directory's value like a quoted cell.
func (dir *Directory) Store(d *Decoder, cell Cell, to unsafe.Pointer) error {
	if dir.Null {
		return nil
	}
	if err := cell(d, unsafe.Slice(unsafe.StringData(dir.Value), len(dir.Value)), true, to); err != nil {
		return fmt.Errorf("directory of column %s: %w", displayName(dir.Name), err)
	}
	return nil
}
