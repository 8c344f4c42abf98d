package rowcodec

import (
	"cmp"
	"errors"
	"net/url"
	"reflect"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/sdk/data/internal/format"
	"github.com/fanfold/fanfold/sdk/internal/lossy"
)

// Changes describes what the conversion of a stored type to a Go type does not keep. A stored field
// that the Go type lacks is not among it: like an unread column, it was not asked for. The
// decoder itself rejects a null, a rounded number and a short list.
type Changes struct {
	Always    []error
	IfRetyped []error // apply to values for which Convert reports that

	seen map[conversion]bool
}

func (c *Changes) add(field, text string) { c.Always = append(c.Always, errors.New(field+" "+text)) }

type conversion struct {
	from *Type
	to   reflect.Type
}

// ChangesTo compares a parsed schema with the type that its values are converted to. name stands for
// a whole value.
func (n *Type) ChangesTo(t reflect.Type, name string) Changes {
	c := Changes{seen: map[conversion]bool{}}
	c.compare(n, t, name)
	return c
}

func (c *Changes) compare(from *Type, to reflect.Type, name string) {
	if c.seen[conversion{from, to}] {
		return
	}
	c.seen[conversion{from, to}] = true
	isBytes := to.Kind() == reflect.Slice && to.Elem().Kind() == reflect.Uint8
	switch k := to.Kind(); {
	case from.kind == kindPointer:
		c.compare(from.elem, to, name)
	case k == reflect.Pointer:
		c.compare(from, to.Elem(), name)
	case marshals(to):
	case from.kind == kindAny && (k == reflect.Interface || k == reflect.Map || k == reflect.Slice):
		c.IfRetyped = append(c.IfRetyped, errors.New(name+" would become decoded JSON, as an int a float64"+keepType))
	case from.kind == kindString && isBytes, (from.kind == kindBytes || from.kind == kindBinary) && !isBytes:
		text := "would be converted from " + from.String() + " to " + to.String() + " as base64" + keepType
		c.add(name, text)
	case from.kind == kindStruct && k == reflect.Struct:
		c.compareStructs(from, to)
	case from.kind == kindStruct && k == reflect.Map:
		c.compareEntries(from, to.Elem())
	case from.kind == kindStruct && k == reflect.Interface:
		c.compareEntries(from, to)
	case from.elem != nil && k == reflect.Interface:
		c.compare(from.elem, to, name)
	case from.elem != nil && (k == reflect.Slice || k == reflect.Array || k == reflect.Map):
		c.compare(from.elem, to.Elem(), name)
	}
}

const (
	keepType  = ": read it with the stored type"
	ambiguous = "would get only one of several stored fields with its name" + keepType
)

func (c *Changes) compareStructs(from *Type, to reflect.Type) {
	stored := from.members(nil)
	fields := format.Fields(to)
	for _, f := range fields {
		name := format.PathOf(to, f.Index)
		found := stored.find(f.Name)
		switch {
		case len(found) == 1:
			c.compare(found[0].Type, f.Type, name)
		case len(found) > 1:
			c.add(name, ambiguous)
		case !f.Optional && !format.HoldsNull(f.Type) && lossy.HoldsData(to, to.FieldByIndex(f.Index)):
			c.add(name, "is not among the stored fields: correct the name with a json tag, or use a pointer")
		}
	}
	for _, f := range format.OmittedFrom(to, fields) {
		if len(stored.find(f.Name))+len(stored.find("!"+f.Name)) > 0 {
			text := "would be lost in the conversion from another type, because " + f.Reason
			c.add(f.Path, text)
		}
	}
}

// compareEntries compares the fields of a struct with the entries of the map that it becomes.
func (c *Changes) compareEntries(from *Type, entry reflect.Type) {
	stored := from.members(nil)
	for _, f := range stored {
		name := "the entry " + strings.TrimPrefix(f.name, "!")
		switch {
		case strings.HasPrefix(f.name, "!"):
			c.add(name, "would be missing, because its field is unexported"+keepType)
		case len(stored.find(f.name)) > 1:
			c.add(name, ambiguous)
		default:
			c.compare(f.Type, entry, name)
		}
	}
}

// members are the fields of a struct and its embedded structs, with unescaped names.
type members []field

func (n *Type) members(outer []*Type) (all members) {
	if slices.Contains(outer, n) {
		return nil
	}
	for _, f := range n.fields {
		if f.name[0] == '@' {
			all = append(all, cmp.Or(f.elem, f.Type).members(append(outer, n))...)
			continue
		}
		f.name, _ = url.QueryUnescape(f.name)
		all = append(all, f)
	}
	return all
}

// find returns the members with exactly the given name, or else those that differ in case.
func (m members) find(name string) members {
	if exact := slices.DeleteFunc(slices.Clone(m), func(f field) bool { return f.name != name }); len(exact) > 0 {
		return exact
	}
	return slices.DeleteFunc(slices.Clone(m), func(f field) bool { return !strings.EqualFold(f.name, name) })
}
