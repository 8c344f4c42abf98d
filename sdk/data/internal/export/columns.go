package export

import (
	"errors"
	"fmt"
	"go/token"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

// Text formats a value as a cell.
type Text = func(reflect.Value) (string, error)

// Columns divides the columns of a row between the names of Hive-style directories and the files in
// them. It is safe for concurrent use.
type Columns struct {
	// Rest is a struct of the columns that stay in the files. Spark rejects or misreads a column
	// that is both in a directory name and in the files.
	Rest reflect.Type
	// Names are those of the directory columns, outermost first.
	Names []string

	rest        []format.Field
	directories []directoryColumn

	// omitted checks the fields of a row that are no column, and so never reach a RowWriter.
	omitted     fieldloss.Check
	omittedOnce sync.Once
}

type directoryColumn struct {
	format.Field
	text Text
}

// Divide chooses the columns named in by for directories. textOf returns the formatter of a type, or
// nil if its values cannot name a directory.
func Divide(all []format.Field, by []string, textOf func(reflect.Type) Text) (*Columns, error) {
	var names []string
	for _, f := range all {
		if slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, f.Name) }) {
			return nil, fmt.Errorf("two columns are named %s: rename one with a json tag", f.Name)
		}
		names = append(names, f.Name)
	}
	c := &Columns{Names: slices.Clone(by), rest: slices.Clone(all)}
	for _, name := range by {
		i := slices.IndexFunc(c.rest, func(f format.Field) bool { return strings.EqualFold(name, f.Name) })
		if i < 0 {
			return nil, fmt.Errorf("the directory column %q is repeated, or is not one of %q", name, names)
		}
		column := directoryColumn{Field: c.rest[i], text: timeText}
		column.Name = name // "day" gives day=..., also for a field Day
		t := column.Type
		if t.Kind() == reflect.Pointer {
			t = t.Elem()
		}
		if t != reflect.TypeFor[time.Time]() {
			column.text = textOf(t)
		}
		if scale := column.Scale(); scale > 0 {
			column.text = decimalText(scale)
		}
		if column.text == nil {
			return nil, fmt.Errorf("column %s has the type %v, which cannot name a directory", name, column.Type)
		}
		c.directories = append(c.directories, column)
		c.rest = slices.Delete(c.rest, i, i+1)
	}
	if len(c.rest) == 0 {
		return nil, errors.New("no column is left for the files, which have neither the key nor directory columns")
	}
	c.Rest = structOf(c.rest)
	return c, nil
}

// structOf returns a struct whose fields have the names, types and options of the columns.
func structOf(columns []format.Field) reflect.Type {
	fields := make([]reflect.StructField, len(columns))
	for i, c := range columns {
		options := structfield.ParseTag(c.Tag).Options
		// Of two tags with one key, the first counts.
		tag := fmt.Sprintf("json:%q %s", strings.TrimSuffix(c.Name+","+options, ","), c.Tag)
		name := strings.ToUpper(c.Name[:1]) + c.Name[1:] // errors show it
		if !token.IsIdentifier(name) || !token.IsExported(name) || strings.HasPrefix(name, "Column") {
			name = fmt.Sprint("Column", i)
		}
		fields[i] = reflect.StructField{Name: name, Type: c.Type, Tag: reflect.StructTag(tag)}
	}
	return reflect.StructOf(fields)
}

// timeText formats a date. With times of day in some of the names, DuckDB would compare all as text.
func timeText(v reflect.Value) (string, error) {
	t := v.Interface().(time.Time)
	if !t.Truncate(24 * time.Hour).Equal(t) {
		return "", fmt.Errorf("%v is not midnight in UTC: format the day or hour as a string", t)
	}
	return t.UTC().Format(time.DateOnly), nil
}

// ColumnsOf returns the columns in a relative path that is empty or ends with a slash. It reports
// whether all its directories are Hive-style.
func ColumnsOf(dir string) (names []string, ok bool) {
	for _, d := range format.PartitionOf(dir) {
		names = append(names, d.Name)
	}
	return names, len(names) == strings.Count(dir, "/")
}

// CopyRest sets a value of the type Rest from a row.
func (c *Columns) CopyRest(to, row reflect.Value) {
	for i := range c.rest {
		to.Field(i).Set(row.FieldByIndex(c.rest[i].Index))
	}
}

// AppendPath appends the directories of a row, each with a final slash.
func (c *Columns) AppendPath(to []byte, row reflect.Value) (_ []byte, err error) {
	c.omittedOnce.Do(func() { c.omitted = fieldloss.Omitted(row.Type(), RowColumns(row.Type())) })
	if c.omitted != nil {
		if err := c.omitted(row); err != nil {
			return to, err
		}
	}
	for i := range c.directories {
		column := &c.directories[i]
		if to, err = column.appendName(to, row.FieldByIndex(column.Index)); err != nil {
			return to, fmt.Errorf("column %s: %w", column.Name, err)
		}
		to = append(to, '/')
	}
	return to, nil
}

func (c *directoryColumn) appendName(to []byte, v reflect.Value) (_ []byte, err error) {
	dir := format.Directory{Name: c.Name}
	if present := reflect.Indirect(v); present.IsValid() {
		if dir.Value, err = c.text(present); err != nil {
			return to, err
		}
		if dir.Value == "" && v.Kind() == reflect.Pointer {
			return to, errors.New("a directory cannot tell an empty text from nil: emit nil or another text")
		}
	}
	// Spark cannot read a directory without a value. Null is read back as the zero value.
	dir.Null = dir.Value == ""
	return dir.AppendName(to)
}
