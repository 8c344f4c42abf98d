package data

import (
	"cmp"
	"context"
	"fmt"
	"reflect"
	"regexp"
	"strings"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/export"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// WriteRows replaces every directory for which the table has a row, so one late row of yesterday
// deletes all of yesterday's other rows, and a directory without new rows keeps its old ones. To
// update a data set, use [Reduction.ReplacedRows].
//
// It is like [Table.Write], but writes plain rows: the values, without their keys. by names columns
// of the value that become Hive-style directories, outermost first, as in
// day=2024-03-01/part-00000.csv. The files then lack those columns. Rows keep their order within a
// directory.
func (t Table[K, V]) WriteRows(ctx context.Context, folder string, layout Layout, by ...string) ([]File, error) {
	o := newOutput[K, V](layout)
	if err := o.dropKeys(by); err != nil {
		return nil, sdk.Permanent(err)
	}
	return o.writeAll(ctx, t.Stored, folder)
}

// WrittenRows replaces every directory for which the job has a row, so one late row of yesterday
// deletes all of yesterday's other rows. With directory columns, prefer [Reduction.ReplacedRows].
//
// It is like [Reduction.Written], but exports like [Table.WriteRows]. The workflow's name
// includes the arguments, as in sales.rows.csv or sales.rows.parquet.by-day.
func (r *Reduction[In, K, V, Out]) WrittenRows(layout Layout, by ...string) *sdk.Workflow[Route[In], []File] {
	o := newOutput[K, Out](layout)
	if err := cmp.Or(export.Layout(layout).Check(), o.dropKeys(by)); err != nil {
		panic("data: " + r.Name() + ": " + err.Error())
	}
	return r.exported(r.Name()+rowsSuffix(layout, by), o)
}

var notInName = regexp.MustCompile(`[^\w]+`)

func rowsSuffix(layout Layout, by []string) string {
	escape := func(s string) string { return fmt.Sprintf("-%x-", s) }
	var suffix strings.Builder
	suffix.WriteString(".rows." + string(layout))
	for _, column := range by {
		suffix.WriteString(".by-" + notInName.ReplaceAllStringFunc(column, escape))
	}
	return suffix.String()
}

// plainRow returns a type like Row[NoKey, V].
func plainRow(value reflect.Type) reflect.Type {
	return reflect.StructOf([]reflect.StructField{
		{Name: "Key", Type: reflect.TypeFor[NoKey]()},
		{Name: "Value", Type: value},
	})
}

// dropKeys makes o write plain rows, into directories by the given columns.
func (o *output) dropKeys(by []string) error {
	o.plain = true
	o.row = plainRow(o.values.Type)
	var columns []format.Field
	for _, c := range export.RowColumns(o.row) {
		// JSON would flatten it, and the other layouts would not.
		if len(by) > 0 && o.row.FieldByIndex(c.Index).Anonymous && c.Type.Kind() == reflect.Pointer {
			return fmt.Errorf("rows in directories cannot embed the pointer %v: give the field a name", c.Type)
		}
		if format.OutputOf(string(o.layout)) != nil { // it may have a tag of its own
			name, _, _ := strings.Cut(c.Tag.Get(string(o.layout)), ",")
			c.Name = cmp.Or(name, c.Name)
		}
		if c.Name != "-" {
			columns = append(columns, c)
		}
	}
	divided, err := export.Divide(columns, by, scalarText)
	if len(by) > 0 {
		o.directories = divided
	}
	return err
}

// scalarText is export.TextOf for strings, numbers, booleans and types with a marshaler. It is nil
// for other types.
func scalarText(t reflect.Type) export.Text {
	if t.Kind() <= reflect.Float64 || t.Kind() == reflect.String || format.HasMarshaler(t) {
		return export.TextOf(t)
	}
	return nil
}
