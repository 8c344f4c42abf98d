package parquet

import (
	"fmt"
	"reflect"
	"strings"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/format"
)

// Each file of a job has its own schema. Most differences do not matter, such as int32 and int64.
// The reader reports the types on which a value depends, and the job compares them.

// filling says from what the columns of a group fill a struct or a map.
type filling struct {
	record string
	forms  map[string]mapreduce.Form
	others mapreduce.Form
}

// newFilling returns the forms of a group, for the caller to fill.
func (r *reader) newFilling(group *node, t reflect.Type) map[string]mapreduce.Form {
	f := filling{record: "row", forms: map[string]mapreduce.Form{}}
	if group != r.root {
		f.record = "column " + strings.ToLower(group.path)
	}
	if t.Kind() == reflect.Map { // it shows by itself which columns a file lacks
		f.others = mapreduce.Unknown
	}
	r.fillings = append(r.fillings, f)
	return f.forms
}

// Report implements fieldloss.Reporting.
func (r *reader) Report(to fieldloss.Boundary, path string) {
	for _, f := range r.fillings {
		to.Filled(path, f.record, f.forms, f.others)
	}
}

// fieldForm returns the form of a field that has been compiled.
func (r *reader) fieldForm(group *node, t reflect.Type, tag tag) mapreduce.Form {
	column, _ := group.child(tag.name)
	if column == nil {
		return mapreduce.Unknown
	}
	return r.form(column, t, tag)
}

// onlyNulls reports whether the footer shows that a leaf has no value.
func (r *reader) onlyNulls(n *node) bool {
	if n.nested() || n.kind == kindNull {
		return n.kind == kindNull
	}
	for _, group := range r.file.Metadata().RowGroups {
		if group.NumRows == 0 {
			continue
		}
		if chunk := &group.Columns[n.column].MetaData; chunk.Statistics.NullCount != chunk.NumValues {
			return false
		}
	}
	return true
}

func (r *reader) form(n *node, t reflect.Type, tag tag) mapreduce.Form {
	switch k := t.Kind(); {
	case r.onlyNulls(n):
		return mapreduce.Unknown
	case k == reflect.Pointer:
		return r.form(n, t.Elem(), tag)
	case k == reflect.Interface:
		return mapreduce.Form(n.kind)
	case n.kind == kindList:
		return r.form(n.children[0], t.Elem(), tag)
	case n.kind == kindMap && k == reflect.Map:
		return r.form(n.children[0].children[1], t.Elem(), noTag)
	case n.nested():
	case format.IsSQLNull(t):
		return r.form(n, t.Field(0).Type, noTag)
	case k == reflect.String:
		return textForm(n)
	case t == durationType:
		if n.kind == kindInt && tag.Unit == 0 {
			return "integer without a unit"
		}
	case isInteger(t):
		return integerForm(n, tag)
	}
	return mapreduce.Plain
}

// noTag is for values to which the tag of their field does not apply.
var noTag tag

func isInteger(t reflect.Type) bool { return reflect.Int <= t.Kind() && t.Kind() <= reflect.Uintptr }

func textForm(n *node) mapreduce.Form {
	switch n.kind {
	case kindFloat, kindBool, kindDate, kindTimestamp, kindTime, kindDuration, kindInterval:
		return mapreduce.Form(n.kind)
	case kindDecimal:
		if n.scale > 0 {
			return mapreduce.Form(fmt.Sprint("decimal with scale ", n.scale))
		}
	}
	return mapreduce.Plain
}

func integerForm(n *node, tag tag) mapreduce.Form {
	switch {
	case tag.Scaled() && n.kind == kindDecimal, n.kind == kindDate: // integers may well be cents already
		return mapreduce.Form(n.kind)
	case n.unit != 0 && tag.Unit == 0:
		return mapreduce.Form(fmt.Sprintf("%s in units of %v", n.kind, n.unit))
	}
	return mapreduce.Plain
}
