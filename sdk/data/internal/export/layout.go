package export

import (
	"bufio"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"io"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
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

// checkedWriter rejects the rows that its layout cannot hold.
type checkedWriter struct {
	format.Writer
	check fieldloss.Check
}

func (w checkedWriter) Write(row reflect.Value) error {
	if err := w.check(row); err != nil {
		return err
	}
	return w.Writer.Write(row)
}

// RowWriter starts a file of rows of the given type. A row that would not be read back as it is
// causes an error. Errors of the file may appear only when the bufio.Writer is flushed.
func RowWriter(to *bufio.Writer, layout Layout, row reflect.Type) (w format.Writer, err error) {
	if err := layout.Check(); err != nil {
		return nil, err
	}
	var check fieldloss.Check
	switch columns := RowColumns(row); layout {
	case AsJSONLines:
		w, check = documentWriter(to, row), fieldloss.Values(row, fieldloss.JSON)
	case AsLines:
		w, check = columnWriter(to, layout, columns), fieldloss.Columns(row, columns, fieldloss.Lines)
	case AsCSV, AsSpreadsheetCSV:
		w, check = columnWriter(to, layout, columns), fieldloss.Columns(row, columns, fieldloss.CSV)
	default:
		w, err = format.OutputOf(string(layout))(to, columns)
		check = fieldloss.Columns(row, columns, fieldloss.Parquet)
	}
	if err != nil || check == nil {
		return w, err
	}
	return checkedWriter{w, check}, nil
}

func documentWriter(to io.Writer, row reflect.Type) rowFunc {
	documents := json.NewEncoder(to)
	documents.SetEscapeHTML(false)
	if codec.IsNoKey(row.Field(0).Type) {
		return func(row reflect.Value) error { return documents.Encode(row.Field(1).Addr().Interface()) }
	}
	return func(row reflect.Value) error { return documents.Encode(row.Addr().Interface()) }
}

func columnWriter(to *bufio.Writer, layout Layout, columns []format.Field) rowFunc {
	var names []string
	var adders []func(*format.Cells, reflect.Value) error
	for _, c := range columns {
		names = append(names, c.Name)
		adders = append(adders, CellAdder(c))
	}
	cells, write := CellWriter(to, layout, names)
	return func(row reflect.Value) error {
		for i, c := range columns {
			if err := adders[i](cells, row.FieldByIndex(c.Index)); err != nil {
				return fmt.Errorf("column %s: %w", c.Name, err)
			}
			if layout != AsLines && !utf8.ValidString(cells.Texts[i]) {
				return fmt.Errorf("column %s has bytes that are not UTF-8, which readers of CSV refuse: "+
					"set ReadOptions.Encoding for the input, or use []byte", c.Name)
			}
		}
		return write()
	}
}

// CellAdder returns a function that adds a value of a column to a row.
func CellAdder(column format.Field) func(*format.Cells, reflect.Value) error {
	t, inner := column.Type, column.Type
	if inner.Kind() == reflect.Pointer {
		inner = inner.Elem()
	}
	if format.IsSQLNull(inner) {
		inner = inner.Field(0).Type
	}
	isBytes := inner.Kind() == reflect.Slice && format.IsBytes(inner) && !format.HasMarshaler(inner)
	isNullable, isText := t != inner, format.IsText(t)
	text := TextOf(inner)
	if scale := column.Scale(); scale > 0 {
		text = decimalText(scale)
	}
	return func(cells *format.Cells, v reflect.Value) error {
		if isNullable {
			v = format.Present(v)
		}
		switch {
		case !v.IsValid():
			cells.Add("", false)
		case isBytes:
			cells.AddBytes(v.Bytes())
		default:
			cell, err := text(v)
			cells.Add(cell, isNullable && isText)
			return err
		}
		return nil
	}
}

// decimalText formats integers that count units of 10^-scale.
func decimalText(scale int) func(reflect.Value) (string, error) {
	return func(v reflect.Value) (string, error) {
		if v.CanUint() {
			return format.DecimalText(strconv.FormatUint(v.Uint(), 10), scale), nil
		}
		return format.DecimalText(strconv.FormatInt(v.Int(), 10), scale), nil
	}
}

// CellWriter starts a file of lines or CSV. write writes the cells as one row, and resets them.
func CellWriter(to *bufio.Writer, layout Layout, header []string) (cells *format.Cells, write func() error) {
	cells = &format.Cells{Base64: layout != AsLines}
	write = func() error {
		defer cells.Reset()
		if layout == AsLines {
			return writeLine(to, cells.Texts)
		}
		if layout == AsSpreadsheetCSV {
			escapeFormulas(cells.Texts)
		}
		return writeCSV(to, cells)
	}
	if layout != AsLines {
		cells.Texts = slices.Clone(header)
		_ = write() // the bufio.Writer keeps its error
	}
	return cells, write
}

// writeCSV quotes as encoding/csv does, which cannot be told to quote an empty cell. That tells an
// empty string from null, and keeps readers from skipping a row of one cell.
func writeCSV(to *bufio.Writer, cells *format.Cells) error {
	for i, cell := range cells.Texts {
		if i > 0 {
			_ = to.WriteByte(',')
		}
		isEmptyText := cell == "" && (len(cells.Texts) == 1 || slices.Contains(cells.Empty, i))
		if isEmptyText || needsQuotes(cell) {
			cell = `"` + strings.ReplaceAll(cell, `"`, `""`) + `"`
		}
		_, _ = to.WriteString(cell)
	}
	return to.WriteByte('\n')
}

func needsQuotes(cell string) bool {
	for i := range len(cell) {
		if c := cell[i]; c == ',' || c == '"' || c == '\r' || c == '\n' {
			return true
		}
	}
	first, _ := utf8.DecodeRuneInString(cell)
	return unicode.IsSpace(first) || cell == `\.` // the end of data for PostgreSQL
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
	if c.Type.Kind() != reflect.Struct || format.HasMarshaler(c.Type) || format.IsSQLNull(c.Type) {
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
