package versioncheck

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// Use is a place in a message at which a field of a [Row] can occur.
type Use struct {
	*Row
	Name  string                         // one of Row.Fields
	Path  []protoreflect.FieldDescriptor // from the message down to the field
	Value string                         // if set, only this value is new
}

// Table finds the fields of its rows in messages. It is safe for concurrent use.
type Table struct {
	rows   []Row
	newest uint32
	uses   sync.Map // protoreflect.MessageDescriptor to []Use
}

// NewTable returns the table with the given rows.
func NewTable(rows ...Row) *Table {
	t := &Table{rows: rows}
	for _, row := range rows {
		t.newest = max(t.newest, row.Since)
	}
	return t
}

// Newest returns the cluster version from which no row applies.
func (t *Table) Newest() uint32 { return t.newest }

// Uses returns the places of all rows in a type of message, newest first. The result is shared, and
// must not be modified.
func (t *Table) Uses(message protoreflect.MessageDescriptor) []Use {
	if cached, ok := t.uses.Load(message); ok {
		return cached.([]Use)
	}
	uses := t.findUses(message, nil)
	slices.SortStableFunc(uses, func(a, b Use) int { return cmp.Compare(b.Since, a.Since) })
	t.uses.Store(message, uses)
	return uses
}

func (t *Table) findUses(message protoreflect.MessageDescriptor, above []protoreflect.FieldDescriptor) (uses []Use) {
	for i := range message.Fields().Len() {
		field := message.Fields().Get(i)
		if slices.Contains(above, field) { // a recursive message
			continue
		}
		path := append(slices.Clone(above), field)
		wanted := nameOf(field)
		for r := range t.rows {
			for _, name := range t.rows[r].Fields {
				if named, value, _ := strings.Cut(name, "="); named == wanted {
					uses = append(uses, Use{Row: &t.rows[r], Name: name, Path: path, Value: value})
				}
			}
		}
		if inner := elementOf(field).Message(); inner != nil {
			uses = append(uses, t.findUses(inner, path)...)
		}
	}
	return uses
}

func nameOf(field protoreflect.FieldDescriptor) string {
	return string(field.Parent().Name()) + "." + string(field.Name())
}

// elementOf returns the descriptor that has the type of a field's values.
func elementOf(field protoreflect.FieldDescriptor) protoreflect.FieldDescriptor {
	if field.IsMap() {
		return field.MapValue()
	}
	return field
}

// In reports whether a message sets the field. It must be of the type that was passed to
// [Table.Uses].
func (u Use) In(m protoreflect.Message) bool {
	field := u.Path[0]
	switch {
	case !m.Has(field):
		return false
	case len(u.Path) == 1 && u.Value == "":
		return true
	}
	return slices.ContainsFunc(valuesOf(m, field), u.inValue)
}

// inValue is In for one value of the path's first field.
func (u Use) inValue(v protoreflect.Value) bool {
	if len(u.Path) > 1 {
		u.Path = u.Path[1:]
		return u.In(v.Message())
	}
	if enum := elementOf(u.Path[0]).Enum(); enum != nil {
		value := enum.Values().ByNumber(v.Enum())
		return value != nil && string(value.Name()) == u.Value
	}
	return v.String() == u.Value
}

func valuesOf(m protoreflect.Message, field protoreflect.FieldDescriptor) (values []protoreflect.Value) {
	switch v := m.Get(field); {
	case field.IsList():
		for i := range v.List().Len() {
			values = append(values, v.List().Get(i))
		}
	case field.IsMap():
		for _, value := range v.Map().Range {
			values = append(values, value)
		}
	default:
		values = append(values, v)
	}
	return values
}
