package parquet

import (
	"encoding/json"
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
func (r *reader) Report(to fieldloss.File) {
	to.Unread(r.unread)
	for _, g := range r.gaps {
		to.Gaps(g.field)
	}
	if r.documents != nil {
		for _, use := range r.documents.FieldUse() {
			to.Gaps(use.Gaps...)
		}
	}
	for _, f := range r.fillings {
		to.Filled(f.record, f.forms, f.others)
	}
	for _, name := range r.unscaled {
		const text = " is not scaled by its decimal tag, because its column is not a decimal: read it as a string"
		to.About(mapreduce.Changed, name, name+text, 0)
	}
}

// fieldForm returns the form of a field that has been compiled.
func (r *reader) fieldForm(group *node, t reflect.Type, tag tag) mapreduce.Form {
	column, _ := group.child(tag.name)
	if column == nil {
		return mapreduce.Unknown
	}
	// Further down, the nulls may be those of the enclosing group.
	needsValue := group == r.root && !tag.optional && !format.HoldsNull(t)
	if needsValue && r.onlyNulls(column) {
		return mapreduce.Missing
	}
	return r.form(column, t, tag)
}

// gap is a field in which a null passes for a value, such as 0. Nulls are noted as they are read:
// a footer need not count them, and cannot tell them from those of an enclosing group.
type gap struct {
	field string
	found bool
}

// onNull returns the function to call for each null that is read into a type, or nil.
func (r *reader) onNull(t reflect.Type, tag tag) func() {
	if tag.optional || !format.NeedsValue(t) {
		return nil
	}
	return r.newGap(tag.name)
}

// newGap returns a function that notes a gap in a field.
func (r *reader) newGap(field string) func() {
	g := &gap{field: field}
	return func() {
		if !g.found {
			g.found = true
			r.gaps = append(r.gaps, g)
		}
	}
}

// jsonUnmarshaler returns json.Unmarshal for a column of JSON text, with a search for gaps.
func (r *reader) jsonUnmarshaler(t reflect.Type, tag tag) func([]byte, any) error {
	isCustom := t != timeType && implements[json.Unmarshaler](t)
	if t.Kind() == reflect.Interface || isCustom { // they see what is missing
		return json.Unmarshal
	}
	if r.documents == nil {
		r.documents = new(format.Decoder)
	}
	onNull := r.newGap(tag.name)
	return func(document []byte, to any) error {
		if hasNull := r.documents.FindGaps(document, t); hasNull && !tag.optional {
			onNull()
		}
		return json.Unmarshal(document, to)
	}
}

// Retract implements format.Retractable. Only the gaps of r.documents are reported.
func (r *reader) Retract() {
	if r.documents != nil {
		r.documents.RejectRecord()
	}
	for _, g := range r.gaps[r.oldGaps:] {
		g.found = false
	}
	r.gaps = r.gaps[:r.oldGaps]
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
		return r.integerForm(n, tag)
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

func (r *reader) integerForm(n *node, tag tag) mapreduce.Form {
	switch {
	case tag.Scaled():
		// A daily job may see only one file. Integers may well be cents already.
		if n.kind == kindFloat || n.kind == kindString {
			r.unscaled = append(r.unscaled, tag.name)
		}
		return mapreduce.Form(n.kind)
	case n.kind == kindDate:
		return mapreduce.Form(n.kind)
	case n.unit != 0 && tag.Unit == 0:
		return mapreduce.Form(fmt.Sprintf("%s in units of %v", n.kind, n.unit))
	}
	return mapreduce.Plain
}
