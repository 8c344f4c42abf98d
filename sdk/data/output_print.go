package data

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"unicode/utf8"

	"github.com/fanfold/fanfold/sdk/data/internal/codec"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/data/internal/rowcodec"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// Print writes the table's first limit rows, or all if limit is negative, in the order of
// [Table.All]. It does not need the table's Go types. The layout is one of this package's,
// with the columns of [Table.Write]. The lines of a [Streaming] job are written as they are, or
// else divided into key and value at their first tab.
func (t Stored) Print(ctx context.Context, w io.Writer, layout Layout, limit int64) error {
	to := bufio.NewWriterSize(w, 256<<10)
	row, schemas, err := t.printer(to, layout)
	if err != nil {
		return err
	}
	sameTypes := func(c *spill.Cursor) {
		if [2]string{c.Part.Keys, c.Part.Values} != schemas {
			c.Invalid = fmt.Errorf("%s has rows of other types than its table", c.Part.Name)
		}
	}
	n := int64(0)
	for c, err := range t.records(ctx, sameTypes) {
		if n == limit {
			break
		}
		n++
		if err == nil && n%checkInterval == 0 {
			err = context.Cause(ctx)
		}
		if err != nil {
			return t.unreadable(err)
		}
		if err := row(c.Key, c.Value); err != nil {
			return fmt.Errorf("row %d: %w", n, err)
		}
	}
	return to.Flush()
}

// printer returns a function that writes a row, and the schemas that the table's files must have.
func (t *Stored) printer(to *bufio.Writer, layout Layout) (row func(key, value []byte) error, schemas [2]string, err error) {
	if !export.Layout(layout).HasCells() && layout != AsJSONLines {
		return nil, schemas, fmt.Errorf("cannot print the layout %q: use AsLines, AsCSV or AsJSONLines", string(layout))
	}
	if t.ValueType != codec.LineType {
		keys, keyErr := printerFor(t.KeyType, "key")
		values, valueErr := printerFor(t.ValueType, "value")
		if err := cmp.Or(keyErr, valueErr); err != nil {
			return nil, schemas, err
		}
		return rowPrinter(to, layout, keys, values), [2]string{keys.schema, values.schema}, nil
	}
	schemas[0] = strings.TrimPrefix(t.KeyType, codec.SchemaType)
	if layout == AsLines {
		return func(_, line []byte) error {
			_, _ = to.Write(line)
			return to.WriteByte('\n')
		}, schemas, nil
	}
	halves := rowPrinter(to, layout, shortForm[string]("key"), shortForm[string]("value"))
	return func(_, line []byte) error {
		key, value, _ := bytes.Cut(line, []byte{'\t'})
		return halves(key, value)
	}, schemas, nil
}

func rowPrinter(to *bufio.Writer, layout Layout, keys, values columnPrinter) func(key, value []byte) error {
	if layout == AsJSONLines {
		var doc []byte
		return func(key, value []byte) (err error) {
			if keys.json == nil {
				doc, err = values.json(doc[:0], value)
			} else if doc, err = keys.json(append(doc[:0], `{"key":`...), key); err == nil {
				doc, err = values.json(append(doc, `,"value":`...), value)
				doc = append(doc, '}')
			}
			if err == nil && !utf8.Valid(doc) {
				err = errors.New("it has bytes that are not UTF-8, which JSON cannot hold: print lines or CSV")
			}
			if err == nil {
				_, err = to.Write(append(doc, '\n'))
			}
			return err
		}
	}
	names := append(keys.columns, values.columns...)
	export.RenameKeys(names, len(keys.columns))
	cells, write := export.CellWriter(to, export.Layout(layout), names)
	return func(key, value []byte) error {
		if err := cmp.Or(keys.cells(cells, key), values.cells(cells, value)); err != nil {
			return err
		}
		return write()
	}
}

// columnPrinter renders either the keys or the values of a table.
type columnPrinter struct {
	schema  string
	columns []string
	cells   func(to *format.Cells, stored []byte) error
	json    func(to, stored []byte) ([]byte, error) // nil for NoKey
}

var shortForms = map[string]func(column string) columnPrinter{
	"string": shortForm[string], "int": shortForm[int64], "uint": shortForm[uint64], "float32": shortForm[float32], "float64": shortForm[float64],
	"bytes": shortForm[[]byte], "[]string": shortForm[[]string], "[]int": shortForm[[]int],
}

// printerFor returns the printer for a Stored.KeyType or ValueType. column is "key" or "value".
func printerFor(name, column string) (columnPrinter, error) {
	if schema, ok := strings.CutPrefix(name, codec.SchemaType); ok {
		t, err := rowcodec.Parse(schema)
		if err != nil {
			return columnPrinter{}, err
		}
		p := rowcodec.Printer{Type: t, Key: column == "key"}
		return columnPrinter{schema, p.Columns(column), p.AddCells, p.AppendJSON}, nil
	}
	switch {
	case shortForms[name] != nil && (column == "value" || (name != "bytes" && name[0] != '[')):
		return shortForms[name](column), nil
	case name == "none" && column == "key":
		return columnPrinter{schema: codec.ForKey[NoKey]().Untyped.Schema,
			cells: func(_ *format.Cells, stored []byte) error { return checkEmpty(stored) }}, nil
	case name == "none":
		return columnPrinter{
			cells: func(_ *format.Cells, stored []byte) error { return checkEmpty(stored) },
			json:  func(to, stored []byte) ([]byte, error) { return append(to, "{}"...), checkEmpty(stored) },
		}, nil
	case name == codec.JSONType && column == "value":
		return columnPrinter{
			columns: []string{column},
			cells: func(to *format.Cells, doc []byte) error {
				text, err := rowcodec.Cell(doc)
				to.Add(text, false)
				return cmp.Or(checkJSON(doc), err)
			},
			json: func(to, doc []byte) ([]byte, error) { return append(to, doc...), checkJSON(doc) },
		}, nil
	}
	return columnPrinter{}, fmt.Errorf("unknown %s type %.40q", column, name)
}

func checkEmpty(stored []byte) error {
	if len(stored) > 0 {
		return fmt.Errorf("expected no value, found %d bytes", len(stored))
	}
	return nil
}

func checkJSON(doc []byte) error {
	if !json.Valid(doc) {
		return fmt.Errorf("the value %.40q is not JSON", doc)
	}
	return nil
}

func shortForm[T any](column string) columnPrinter {
	c, v := codec.ForValue[T](), new(T)
	if column == "key" {
		c = codec.ForKey[T]()
	}
	current := reflect.ValueOf(v).Elem()
	add := export.CellAdder(format.Field{Type: current.Type()})
	return columnPrinter{
		columns: []string{column},
		cells: func(to *format.Cells, stored []byte) error {
			if err := c.Read(stored, v); err != nil {
				return err
			}
			return add(to, current)
		},
		json: func(to, stored []byte) ([]byte, error) {
			if current.Kind() == reflect.String {
				return format.AppendJSONString(to, stored), nil
			}
			if err := c.Read(stored, v); err != nil {
				return to, err
			}
			if current.CanFloat() {
				return rowcodec.AppendNumber(to, current.Float(), current.Type().Bits()), nil
			}
			doc, err := json.Marshal(v)
			return append(to, doc...), err
		},
	}
}
