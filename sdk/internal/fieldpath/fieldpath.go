// Package fieldpath translates Go's view of a value into the cluster's: which JSON member a
// selected struct field is, and how encoding/json decodes it ([dag.As]).
package fieldpath

import (
	"fmt"
	"reflect"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// Func is a func(*T) *F without its types. It returns the address of a field of its argument.
type Func struct {
	Owner reflect.Type // T
	Call  func(owner any) any
}

// Field is the place of a selected field in the JSON of its owner.
type Field struct {
	Names []string
	Path  []dag.Member // one for each name
	// Doubt is set if the owner's JSON methods may keep the field elsewhere.
	Doubt error
	// Respelled means that the JSON holds the field's value, but not in the text that its type
	// writes. Tasks decode it correctly, but the cluster cannot compare it.
	Respelled bool
	// Assigned means that the function was seen to change the field, which no job does.
	Assigned bool
}

// maxPointers is how many pointers a function may follow to its field.
const maxPointers = 4

// Resolve finds the field that f selects. encoded says that the value may have been encoded from
// its Go type; otherwise only its decoding matters.
func (f Func) Resolve(encoded bool) (Field, error) {
	var found Field
	hops, pointers, err := f.locate()
	if err == nil {
		found.Assigned, err = f.findLogic(hops, pointers)
	}
	if err != nil {
		return Field{}, err
	}
	addressable := false // encoding/json calls methods on pointers only then
	for i, h := range hops {
		part := Field{Names: []string{h.field.Name}, Path: []dag.Member{memberOf(h.owner, h.field)}}
		if hasMethods(h.owner) {
			if part, err = (probe{hop: h, addressable: addressable}).place(part, encoded); err != nil {
				return Field{}, err
			}
		}
		if part.Doubt != nil && i > 0 {
			return Field{}, f.notEncoded()
		}
		found.Names, found.Path = append(found.Names, part.Names...), append(found.Path, part.Path...)
		found.Respelled = part.Respelled
		if part.Doubt != nil {
			found.Doubt = part.Doubt
		}
		addressable = addressable || h.field.Type.Kind() == reflect.Pointer
	}
	return found, nil
}

// hop is one step of the way to a nested field.
type hop struct {
	owner reflect.Type
	field jsontype.Field
	deref bool // the way continues at what the field points to
}

// locate calls the function on a zero value, and allocates more of its pointers until that works.
func (f Func) locate() (hops []hop, pointers int, err error) {
	if f.Owner.Kind() != reflect.Struct {
		return nil, 0, fmt.Errorf("%v is not a struct", f.Owner)
	}
	for ; pointers <= maxPointers; pointers++ {
		owner := sample{}.new(f.Owner, pointers)
		selected, panicked := f.call(owner)
		if panicked != nil {
			err = fmt.Errorf("the function panics on a zero %v: %v", f.Owner, panicked)
			continue
		}
		if hops := find(owner.Elem(), selected, 0); hops != nil {
			return hops, pointers, nil
		}
		err = f.notEncoded()
	}
	return nil, 0, err
}

func (f Func) call(owner reflect.Value) (selected reflect.Value, panicked any) {
	defer func() { panicked = recover() }()
	return reflect.ValueOf(f.Call(owner.Interface())), nil
}

func (f Func) notEncoded() error {
	return fmt.Errorf("the function must return the address of a field of %v that is encoded as JSON", f.Owner)
}

// find returns the way from a struct to the field that selected points to, or nil.
func find(owner, selected reflect.Value, depth int) []hop {
	if depth > dag.MaxDepth { // the function may have linked the value into a cycle
		return nil
	}
	for _, field := range jsontype.Members(owner.Type()) {
		h := hop{owner: owner.Type(), field: field}
		v, ok := h.in(owner)
		if ok && !isAt(v, selected) && v.Kind() == reflect.Pointer {
			h.deref = true
			v, ok = h.in(owner)
		}
		if ok && isAt(v, selected) {
			return []hop{h}
		}
		if ok && v.Kind() == reflect.Struct {
			if rest := find(v, selected, depth+1); rest != nil {
				return append([]hop{h}, rest...)
			}
		}
	}
	return nil
}

func isAt(v, pointer reflect.Value) bool {
	return v.Type() == pointer.Type().Elem() && v.Addr().Pointer() == pointer.Pointer()
}

// in returns the hop's field of a struct. ok is false if a pointer on the way is nil.
func (h hop) in(owner reflect.Value) (v reflect.Value, ok bool) {
	v, err := owner.FieldByIndexErr(h.field.Index)
	if err == nil && h.deref {
		v = v.Elem()
	}
	return v, err == nil && v.IsValid()
}

func follow(owner reflect.Value, hops []hop) (v reflect.Value, ok bool) {
	v = owner.Elem()
	for _, h := range hops {
		if v, ok = h.in(v); !ok {
			return v, false
		}
	}
	return v, true
}

// findLogic looks for logic in the function, which no job would ever run, by calling it on several
// values. It reports whether the function changes its field, and rejects it if it selects another.
func (f Func) findLogic(hops []hop, pointers int) (assigned bool, err error) {
	for _, s := range samples {
		owner := s.new(f.Owner, pointers+1)
		selected, panicked := f.call(owner)
		field, ok := follow(owner, hops)
		if panicked != nil || !ok {
			continue
		}
		if !isAt(field, selected) {
			return false, fmt.Errorf("the function selects a field depending on the value: %s", LogicAdvice)
		}
		before, ok := follow(s.new(f.Owner, pointers+1), hops)
		if ok && before.CanInterface() && !reflect.DeepEqual(before.Interface(), field.Interface()) {
			assigned = true
		}
	}
	return assigned, nil
}

// LogicAdvice ends a message about logic in a function.
const LogicAdvice = "it runs only while the workflow is built, so compute the value in a task"

// memberOf describes how encoding/json decodes a field of a struct without JSON methods.
func memberOf(owner reflect.Type, f jsontype.Field) dag.Member {
	m := dag.Member{
		Nullable: slices.Contains([]reflect.Kind{reflect.Pointer, reflect.Map, reflect.Slice, reflect.Interface}, f.Type.Kind()),
		Quoted:   f.Quoted,
		Required: f.Direct && !f.Optional,
	}
	for _, other := range jsontype.Members(owner) {
		if other.Name != f.Name && other.Matches(f.Name) {
			// A name that equals neither exactly goes to one of the two fields.
			m.Exact = m.Exact || other.Precedes(f)
			m.Except = append(m.Except, other.Name)
		}
	}
	if m.Exact {
		m.Except = nil
	}
	return m
}
