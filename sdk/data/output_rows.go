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

// WriteRows is like [Table.Write], but writes plain rows: the values, without their keys.
func (t Table[K, V]) WriteRows(ctx context.Context, folder string, layout Layout, opts ...WriteOption) ([]File, error) {
	o := newOutput[K, V](layout)
	if err := o.dropKeys(nil); err != nil {
		return nil, sdk.Permanent(err)
	}
	return o.writeAll(ctx, t.Stored, folder, opts)
}

// WrittenRows is like [Reduction.Written], but exports like [Table.WriteRows]. The workflow's name
// includes the layout, as in sales.rows.csv. For directories by columns, see [Reduction.ReplacedRows].
func (r *Reduction[In, K, V, Out]) WrittenRows(layout Layout) *sdk.Workflow[Route[In], []File] {
	return routedRows[In](r.steps(), newOutput[K, Out](layout))
}

func routedRows[In any](job jobSteps, o *output) *sdk.Workflow[Route[In], []File] {
	job.must(o.dropKeys(nil))
	return routed[In](job, rowsSuffix(o.layout, nil), o)
}

var notInName = regexp.MustCompile(`[^\w]+`)

func rowsSuffix(layout export.Layout, by []string) string {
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
