package format

import (
	"fmt"
	"net/url"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"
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

// maxNameBytes is the longest name that common file systems allow.
const maxNameBytes = 255

// AppendName appends the directory's name, which PartitionOf reads back.
func (dir *Directory) AppendName(to []byte) ([]byte, error) {
	start := len(to)
	to = append(appendEscaped(to, dir.Name), '=')
	if dir.Null {
		to = append(to, hiveNull...)
	} else {
		to = appendEscaped(to, dir.Value)
	}
	if name := to[start:]; len(name) > maxNameBytes || !utf8.Valid(name) {
		return to, fmt.Errorf("the directory name %.100q must be UTF-8 of at most %d bytes", name, maxNameBytes)
	}
	return to, nil
}

// appendEscaped percent-encodes all ASCII that could mean something in a path, a pattern or a URL.
// Other characters stay, because Spark would decode their bytes one by one.
func appendEscaped(to []byte, text string) []byte {
	const hex = "0123456789ABCDEF"
	for i := range len(text) {
		c := text[i]
		keep := c >= utf8.RuneSelf || c == '-' || ('0' <= c && c <= '9') || ('a' <= c && c <= 'z') || ('A' <= c && c <= 'Z')
		switch {
		case c == '.', c == '_': // at either end they can hide a name, or spell hiveNull
			keep = i > 0 && i < len(text)-1
		case i == 0 && strings.EqualFold(text, "null"): // DuckDB's null
			keep = false
		}
		if keep {
			to = append(to, c)
		} else {
			to = append(to, '%', hex[c>>4], hex[c&15])
		}
	}
	return to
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

// Value returns the value of the directory with the given name, ignoring case, for a field.
func (p Partition) Value(name string, f Field) (v reflect.Value, found bool, err error) {
	dir := p.Find(name)
	if dir == nil {
		return reflect.Value{}, false, nil
	}
	to := reflect.New(f.Type)
	if err := dir.Store(new(Decoder), FieldCell(f), to.UnsafePointer()); err != nil {
		return reflect.Value{}, true, err
	}
	return to.Elem(), true, nil
}

// Store converts the directory's value like a quoted cell, and null like an empty one.
func (dir *Directory) Store(d *Decoder, cell Cell, to unsafe.Pointer) error {
	text := unsafe.Slice(unsafe.StringData(dir.Value), len(dir.Value))
	if err := cell(d, text, !dir.Null, to); err != nil {
		return fmt.Errorf("directory of column %s: %w", displayName(dir.Name), err)
	}
	return nil
}
