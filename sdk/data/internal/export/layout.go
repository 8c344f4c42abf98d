package export

import (
	"bufio"
	"compress/gzip"
	"encoding/csv"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// Layout is an output file format. Its value is the file extension.
type Layout string

// The layouts that need no other package. Package data documents them.
const (
	AsLines          Layout = "txt"
	AsCSV            Layout = "csv"
	AsSpreadsheetCSV Layout = "sheet.csv"
	AsJSONLines      Layout = "jsonl"
)

// HasCells reports whether CellWriter writes the layout.
func (l Layout) HasCells() bool { return l == AsLines || l == AsCSV || l == AsSpreadsheetCSV }

// Check returns an error unless this program can write the layout.
func (l Layout) Check() error {
	if !l.HasCells() && l != AsJSONLines && format.OutputOf(string(l)) == nil {
		return fmt.Errorf("there is no layout %q: use AsLines, AsCSV, AsJSONLines "+
			"or the layout of package data/parquet", string(l))
	}
	return nil
}

// Compressors has the compressed layouts of a streaming job's table.
var Compressors = map[Layout]func(io.Writer) (io.WriteCloser, error){
	AsLines + ".gz": func(to io.Writer) (io.WriteCloser, error) { return gzip.NewWriter(to), nil },
	AsLines + ".zst": func(to io.Writer) (io.WriteCloser, error) {
		return zstd.NewWriter(to, zstd.WithEncoderConcurrency(1), zstd.WithZeroFrames(true))
	},
}

// rowFunc is a format.Writer for a format without a footer.
type rowFunc func(row reflect.Value) error

func (f rowFunc) Write(row reflect.Value) error { return f(row) }
func (f rowFunc) Close() error                  { return nil }

// RowWriter starts a file of rows of the given type. Write errors may appear only when the
// bufio.Writer is flushed.
func RowWriter(to *bufio.Writer, layout Layout, row reflect.Type) (format.Writer, error) {
	if layout == AsJSONLines {
		documents := json.NewEncoder(to)
		documents.SetEscapeHTML(false)
		if codec.IsNoKey(row.Field(0).Type) {
			return rowFunc(func(row reflect.Value) error { return documents.Encode(row.Field(1).Addr().Interface()) }), nil
		}
		return rowFunc(func(row reflect.Value) error { return documents.Encode(row.Addr().Interface()) }), nil
	}
	columns := RowColumns(row)
	if !layout.HasCells() {
		if err := layout.Check(); err != nil {
			return nil, err
		}
		return format.OutputOf(string(layout))(to, columns)
	}
	cells, texts := make([]string, len(columns)), make([]func(reflect.Value) (string, error), len(columns))
	for i, c := range columns {
		cells[i], texts[i] = c.Name, TextOf(c.Type)
	}
	write := CellWriter(to, layout, cells)
	return rowFunc(func(row reflect.Value) (err error) {
		for i, c := range columns {
			if cells[i], err = texts[i](row.FieldByIndex(c.Index)); err != nil {
				return fmt.Errorf("column %s: %w", c.Name, err)
			}
		}
		return write(cells)
	}), nil
}

// CellWriter starts a file of lines or CSV, and returns a function that writes one row. That may
// change the cells.
func CellWriter(to *bufio.Writer, layout Layout, header []string) func(cells []string) error {
	if layout == AsLines {
		return func(cells []string) error { return writeLine(to, cells) }
	}
	// csv.NewWriter reuses a *bufio.Writer, so rows needs no Flush of its own.
	rows := csv.NewWriter(to)
	if layout == AsSpreadsheetCSV {
		escapeFormulas(header)
	}
	_ = rows.Write(header)
	return func(cells []string) error {
		if layout == AsSpreadsheetCSV {
			escapeFormulas(cells)
		}
		// Quote a single empty cell, because CSV readers skip empty lines.
		if len(cells) == 1 && cells[0] == "" {
			return writeLine(to, []string{`""`})
		}
		return rows.Write(cells)
	}
}

var signedNumber = regexp.MustCompile(`^[-+](\d+\.?\d*|\.\d+)([eE][-+]?\d+)?$`)

// escapeFormulas marks cells as text if they start like a formula. Spreadsheets may skip leading
// white space, and accept the full-width forms of the signs.
func escapeFormulas(cells []string) {
	for i, cell := range cells {
		first, _ := utf8.DecodeRuneInString(strings.TrimSpace(cell))
		if strings.ContainsRune("=+-@＝＋－＠", first) && !signedNumber.MatchString(cell) {
			cells[i] = "'" + cell
		}
	}
}

// writeLine writes tab-separated cells. A single cell is a plain line, which may contain tabs.
func writeLine(to *bufio.Writer, cells []string) error {
	for i, cell := range cells {
		if strings.Contains(cell, "\n") {
			return fmt.Errorf("it has a line ending, and would become two lines: %w", mapreduce.ErrNeedsQuoting)
		}
		if len(cells) > 1 && strings.Contains(cell, "\t") {
			return fmt.Errorf("column %d has a tab, and would be two columns: %w", i+1, mapreduce.ErrNeedsQuoting)
		}
		if i > 0 {
			_ = to.WriteByte('\t')
		}
		_, _ = to.WriteString(cell)
	}
	return to.WriteByte('\n')
}

// RowColumns lists the columns of a Row type: the key, then the value. A struct has one column per
// field.
func RowColumns(row reflect.Type) []format.Field {
	columns := spread(nil, format.Field{Name: "key", Index: []int{0}, Type: row.Field(0).Type})
	keys := len(columns)
	columns = spread(columns, format.Field{Name: "value", Index: []int{1}, Type: row.Field(1).Type})
	names := make([]string, len(columns))
	for i, c := range columns {
		names[i] = c.Name
	}
	RenameKeys(names, keys)
	for i, name := range names {
		columns[i].Name = name
	}
	return columns
}

// RenameKeys prefixes underscores to the key columns, names[:keys], until they differ from all
// later names, ignoring case.
func RenameKeys(names []string, keys int) {
	for i := range keys {
		for slices.ContainsFunc(names[i+1:], func(name string) bool { return strings.EqualFold(name, names[i]) }) {
			names[i] = "_" + names[i]
		}
	}
}

// spread appends a column, or the columns of its fields if it is a struct.
func spread(columns []format.Field, c format.Field) []format.Field {
	if c.Type.Kind() != reflect.Struct || format.HasMarshaler(c.Type) {
		return append(columns, c)
	}
	for _, f := range format.Written(c.Type) {
		index := slices.Concat(c.Index, f.Index)
		columns = append(columns, format.Field{Name: f.Name, Index: index, Type: f.Type, Tag: f.Tag})
	}
	return columns
}

// TextOf returns a function that formats a value of type t as a cell.
func TextOf(t reflect.Type) func(reflect.Value) (string, error) {
	switch kind := t.Kind(); {
	case format.HasMarshaler(t):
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
		if err != nil || (doc[0] != '"' && doc[0] != 'n') {
			return string(doc), err
		}
		// Unquote a JSON string, and turn null into an empty cell.
		err = json.Unmarshal(doc, &text)
		return text, err
	}
}
