package parquet

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unsafe"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/internal/structfield"
)

// tag says which column a field has, and what its values mean.
type tag struct {
	name     string
	optional bool
	source   reflect.StructTag
	format.ParquetTag
}

func tagOf(f format.Field) tag {
	name, options := format.ParseParquetTag(f.Tag)
	return tag{name: cmp.Or(name, f.Name), optional: f.Optional, source: f.Tag, ParquetTag: options}
}

// fieldsOf returns a struct's fields by the rules of encoding/json, except that a parquet tag
// overrides the JSON tag.
func fieldsOf(t reflect.Type) []format.Field {
	fields := format.Fields(t)
	for f := range t.Fields() {
		if f.IsExported() && structfield.IsSkipped(f) && f.Tag.Get("parquet") != "" {
			fields = append(fields, format.Field{Name: f.Name, Index: f.Index, Type: f.Type, Tag: f.Tag})
		}
	}
	return slices.DeleteFunc(fields, isSkipped)
}

func isSkipped(f format.Field) bool { return f.Tag.Get("parquet") == "-" }

// chooseFields returns the fields that a group fills. An export writes an embedded pointer of its
// rows as a column, and flattens those further down.
func (r *reader) chooseFields(n *node, t reflect.Type) ([]format.Field, error) {
	if n != r.root {
		return fieldsOf(t), nil
	}
	header := format.Header{
		Fills: func(f format.Field) bool {
			column, err := n.child(tagOf(f).name)
			return column != nil || err != nil || r.partition.Find(tagOf(f).name) != nil
		},
		HasWhole: func(f format.Field) bool {
			tag := tagOf(f)
			mayBeLeaf := tag.JSON || !format.IsEmbedded(t, f)
			return slices.ContainsFunc(n.children, func(c *node) bool {
				return c.name == tag.name && (mayBeLeaf || c.kind == kindStruct)
			})
		},
	}
	fields, unused := header.Choose(t, fieldsOf(t))
	if len(unused) > 0 {
		return nil, format.UnusedColumn(t, unused[0])
	}
	return slices.DeleteFunc(fields, isSkipped), nil
}

func (r *reader) compileRecord(t reflect.Type) (decoder, error) {
	inner := t
	for inner.Kind() == reflect.Pointer {
		inner = inner.Elem()
	}
	if inner.Kind() != reflect.Struct && inner != anyType && (inner.Kind() != reflect.Map || inner.Key().Kind() != reflect.String) {
		return nil, fmt.Errorf("a Parquet row goes into a struct or a map with string keys, not into %v", t)
	}
	return r.compilePresent(r.root, t, noTag)
}

// child returns the column with a name, or nil. An exact match beats one that ignores case.
func (n *node) child(name string) (found *node, err error) {
	for _, equal := range []func(a, b string) bool{func(a, b string) bool { return a == b }, strings.EqualFold} {
		for _, c := range n.children {
			if !equal(c.name, name) {
				continue
			}
			if found != nil {
				return nil, fmt.Errorf("both column %s and column %s match the field %s", found.path, c.path, name)
			}
			found = c
		}
		if found != nil {
			break
		}
	}
	return found, nil
}

func (r *reader) compileStruct(n *node, t reflect.Type) (decoder, error) {
	if format.Opaque(t) {
		return nil, fmt.Errorf("%s cannot be read into %v, which has no exported fields", cmp.Or(n.path, "a row"), t)
	}
	fields, err := r.chooseFields(n, t)
	if err != nil {
		return nil, err
	}
	for _, f := range format.Unreadable(t) {
		column, err := n.child(f.Name)
		if inFile := column != nil || err != nil; inFile && !format.Covers(fields, f.Index) {
			return nil, f.NotRead()
		}
	}
	type step struct {
		decode decoder
		offset uintptr
	}
	var steps []step
	var missing []string
	first := len(r.cursors)
	forms := r.newFilling(n, t)
	for _, f := range fields {
		tag := tagOf(f)
		decode, err := r.compileField(n, f.Type, tag)
		offset, direct := offsetIn(t, f.Index)
		switch {
		case err != nil:
			return nil, err
		case decode == nil && !tag.optional:
			missing = append(missing, "there is no column "+strings.TrimPrefix(n.path+"."+tag.name, "."))
		case decode == nil:
		case direct:
			steps = append(steps, step{decode, offset})
		default:
			steps = append(steps, step{decode: func(to unsafe.Pointer) {
				decode(format.FieldAt(reflect.NewAt(t, to).Elem(), f.Index).Addr().UnsafePointer())
			}})
		}
		forms[tag.name] = r.fieldForm(n, f.Type, tag)
	}
	if len(missing) > 0 {
		var names []string
		for _, c := range n.children {
			names = append(names, c.path)
		}
		return nil, fmt.Errorf("%s; the file has %s", strings.Join(missing, ", "), strings.Join(names, ", "))
	}
	// No column was selected, but one must be read to track nulls and list lengths.
	if n != r.root && len(r.cursors) == first {
		return r.skipper(n), nil
	}
	return func(to unsafe.Pointer) {
		for _, s := range steps {
			s.decode(unsafe.Add(to, s.offset))
		}
	}, nil
}

// compileField returns the decoder for a field, or nil if neither a column nor a Hive-style
// directory has its name.
func (r *reader) compileField(group *node, t reflect.Type, tag tag) (decoder, error) {
	column, err := group.child(tag.name)
	switch {
	case column != nil:
		return r.compile(column, t, tag)
	case err != nil || group != r.root:
		return nil, err
	}
	field := format.Field{Type: t, Tag: tag.source, Optional: tag.optional}
	v, found, err := r.partition.Value(tag.name, field)
	if err != nil || !found {
		return nil, err
	}
	return func(to unsafe.Pointer) {
		if t.Kind() == reflect.Pointer || t.Kind() == reflect.Slice { // records must not share it
			v, _, _ = r.partition.Value(tag.name, field)
		}
		reflect.NewAt(t, to).Elem().Set(v)
	}, nil
}

// offsetIn returns the offset of a field, unless it is behind an embedded pointer.
func offsetIn(t reflect.Type, index []int) (offset uintptr, direct bool) {
	for _, i := range index {
		if t.Kind() != reflect.Struct {
			return 0, false
		}
		offset, t = offset+t.Field(i).Offset, t.Field(i).Type
	}
	return offset, true
}

// compileColumns returns a decoder that reads all columns of a group into a map.
func (r *reader) compileColumns(n *node, t reflect.Type) (decoder, error) {
	var names []string
	for _, c := range n.children {
		names = append(names, c.name)
	}
	if n == r.root {
		for _, d := range r.partition {
			if column, err := n.child(d.Name); column == nil && err == nil {
				names = append(names, d.Name)
			}
		}
	}
	keys, decoders := make([]reflect.Value, len(names)), make([]decoder, len(names))
	forms := r.newFilling(n, t)
	for i, name := range names {
		var err error
		if decoders[i], err = r.compileField(n, t.Elem(), tag{name: name}); err != nil {
			return nil, err
		}
		forms[name] = r.fieldForm(n, t.Elem(), tag{name: name})
		keys[i] = reflect.ValueOf(name).Convert(t.Key())
	}
	value := reflect.New(t.Elem())
	return func(to unsafe.Pointer) {
		m := reflect.MakeMapWithSize(t, len(keys))
		for i, decode := range decoders {
			value.Elem().SetZero()
			decode(value.UnsafePointer())
			m.SetMapIndex(keys[i], value.Elem())
		}
		reflect.NewAt(t, to).Elem().Set(m)
	}, nil
}
