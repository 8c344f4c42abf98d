package data

import (
	"bufio"
	"cmp"
	"encoding"
	"encoding/csv"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// Layout is an output file format. Its value is the file extension.
type Layout string

// Output formats. A row's columns are its key and its value, or the value's fields if it is a
// struct. Strings and bytes are written verbatim, nil as an empty column, and lists and other
// composite values as JSON.
const (
	AsLines Layout = "txt" // tab-separated; a line break in a column is an error
	// AsCSV writes a header in each file: key, then value or the fields' JSON names.
	AsCSV Layout = "csv"
	// AsJSONLines writes {"key":...,"value":...} on each line. Invalid UTF-8 in strings is
	// replaced.
	AsJSONLines Layout = "jsonl"
)

func (l Layout) check() error {
	if l != AsLines && l != AsCSV && l != AsJSONLines {
		return fmt.Errorf("%q is no layout: there are AsLines, AsCSV and AsJSONLines", string(l))
	}
	return nil
}

// rowWriter begins a file. Errors of to are for its Flush to report.
func rowWriter[K cmp.Ordered, V any](to *bufio.Writer, layout Layout) func(*Row[K, V]) error {
	if layout == AsJSONLines {
		documents := json.NewEncoder(to)
		documents.SetEscapeHTML(false)
		return func(row *Row[K, V]) error { return documents.Encode(row) }
	}
	names, columns := columnsOf(reflect.TypeFor[Row[K, V]]())
	write := func(cells []string) error { return writeLine(to, cells) }
	if layout == AsCSV {
		rows := csv.NewWriter(to) // which takes this buffer as its own
		_ = rows.Write(names)
		write = func(cells []string) error {
			if len(cells) == 1 && cells[0] == "" { // readers pass over an empty line
				return writeLine(to, []string{`""`})
			}
			return rows.Write(cells)
		}
	}
	cells := make([]string, len(columns))
	return func(row *Row[K, V]) (err error) {
		for i, c := range columns {
			if cells[i], err = c.text(reflect.ValueOf(row).Elem().FieldByIndex(c.field)); err != nil {
				return fmt.Errorf("column %s: %w", names[i], err)
			}
		}
		return write(cells)
	}
}

func writeLine(to *bufio.Writer, cells []string) error {
	for i, cell := range cells {
		if strings.Contains(cell, "\n") {
			return errors.New("it has a line end, and would be two lines: write it AsCSV or AsJSONLines")
		}
		if i > 0 {
			_ = to.WriteByte('\t')
		}
		_, _ = to.WriteString(cell)
	}
	return to.WriteByte('\n')
}

// column is a part of a Row.
type column struct {
	field []int
	text  func(reflect.Value) (string, error)
}

func columnsOf(row reflect.Type) (names []string, columns []column) {
	var add func(name string, t reflect.Type, at []int, spread bool)
	add = func(name string, t reflect.Type, at []int, spread bool) {
		if !spread || t.Kind() != reflect.Struct || writesItself(t) {
			names, columns = append(names, name), append(columns, column{at, textOf(t)})
			return
		}
		for i := range t.NumField() {
			f := t.Field(i)
			tag, _, _ := strings.Cut(f.Tag.Get("json"), ",")
			embedded := f.Anonymous && tag == "" && f.Type.Kind() == reflect.Struct && !writesItself(f.Type)
			if tag != "-" && (f.IsExported() || embedded) {
				add(cmp.Or(tag, f.Name), f.Type, append(slices.Clip(at), i), embedded)
			}
		}
	}
	add("key", row.Field(0).Type, []int{0}, false)
	add("value", row.Field(1).Type, []int{1}, true)
	for slices.ContainsFunc(names[1:], func(name string) bool { return strings.EqualFold(name, names[0]) }) {
		names[0] = "_" + names[0]
	}
	return names, columns
}

func writesItself(t reflect.Type) bool {
	return speaks(t) || reflect.PointerTo(t).Implements(reflect.TypeFor[encoding.TextMarshaler]())
}

func textOf(t reflect.Type) func(reflect.Value) (string, error) {
	switch kind := t.Kind(); {
	case writesItself(t):
	case kind == reflect.String:
		return func(v reflect.Value) (string, error) { return v.String(), nil }
	case kind == reflect.Slice && t.Elem() == reflect.TypeFor[byte]():
		return func(v reflect.Value) (string, error) { return string(v.Bytes()), nil }
	case kind >= reflect.Int && kind <= reflect.Int64:
		return func(v reflect.Value) (string, error) { return strconv.FormatInt(v.Int(), 10), nil }
	case kind == reflect.Float32, kind == reflect.Float64: // JSON has no infinity
		return func(v reflect.Value) (string, error) { return strconv.FormatFloat(v.Float(), 'f', -1, t.Bits()), nil }
	}
	return func(v reflect.Value) (text string, err error) {
		doc, err := json.Marshal(v.Addr().Interface())
		if err != nil || doc[0] != '"' && doc[0] != 'n' {
			return string(doc), err
		}
		err = json.Unmarshal(doc, &text) // a string without its quotes, and null as nothing
		return text, err
	}
}
