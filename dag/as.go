package dag

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"

	"github.com/fanfold/fanfold/dag/portable"
)

// As describes the Go type that a value has in the application, so that the cluster reads the value
// as encoding/json would decode it for a task. Without it, names and values are compared exactly,
// and what is missing is null. It requires cluster version 6; see WithoutTypes.
//
// An OpPick uses Path, Options.PartitionAs uses Path and Zero, and an OpAs uses all but Path.
type As struct {
	// Path has one element for each name in the JSON pointer.
	Path []Member `json:"path,omitempty"`
	// Kind is KindQuoted, KindPresent, or what a condition requires of the value: "bool", "string",
	// "int8" to "int64", "uint8" to "uint64", or KindScalar. "" requires nothing.
	Kind string `json:"kind,omitempty"`
	// Zero is the type's zero value, a scalar. It replaces a value that is missing or null.
	Zero Raw `json:"zero,omitempty"`
	// Written says that a task has encoded the value from that type. If a Required member is missing
	// nevertheless, Condition.Evaluate reports it or, if Strict is set, fails. From cluster version 12,
	// that is an error either way; see Graph.LackedField.
	Written bool `json:"written,omitempty"`
	Strict  bool `json:"strict,omitempty"`
}

// Values of As.Kind that are not Go's names.
const (
	KindScalar  = "scalar"  // a type that decodes itself, from any scalar
	KindQuoted  = "quoted"  // converts a scalar to a string that holds its JSON, for the tag option string
	KindPresent = "present" // converts a value to true, and null to false
)

var integerBits = map[string]int{"int8": 8, "int16": 16, "int32": 32, "int64": 64, "uint8": 8, "uint16": 16, "uint32": 32, "uint64": 64}

// Member describes a field of a struct. As in encoding/json, its name matches in any case, null
// leaves it unchanged, and a repeated member overwrites a scalar and adds to an object.
type Member struct {
	// Exact matches only the name itself. Such a member may also be an index into a list.
	Exact bool `json:"exact,omitempty"`
	// Except lists the names of other fields that differ from this one only in case.
	Except []string `json:"except,omitempty"`
	// Nullable says that null resets the field, as it does a pointer.
	Nullable bool `json:"nullable,omitempty"`
	// Quoted says that the value is in a string, because of the tag option string.
	Quoted bool `json:"quoted,omitempty"`
	// Required says that encoding the struct always writes the field.
	Required bool `json:"required,omitempty"`
	// Default is the scalar that the struct's own decoder assumes if the member is missing.
	Default Raw `json:"default,omitempty"`
}

// matches reports whether the member called key belongs to the field called name.
func (m *Member) matches(name, key string) bool {
	return key == name || (!m.Exact && portable.EqualFold(key, name) && !slices.Contains(m.Except, key))
}

const null = "null"

func isNull(value []byte) bool { return len(value) == 0 || value[0] == 'n' }

// gap explains why a pick has found no value.
type gap struct {
	missing  string // the name of a Required member that is absent
	mismatch error  // a value on the way is no object
}

// part is Part for a value with a Go type. It records in why what it did not find.
func (a *As) part(doc []byte, pointer string, why *gap) []byte {
	value, tokens := bytes.TrimSpace(doc), pointerTokens(pointer)
	for i, name := range tokens {
		switch m := &a.Path[i]; {
		case isNull(value):
			return []byte(null)
		case bytes.HasPrefix(value, encodedMark):
			if value = withRest(value, tokens[i:]); a.Path[len(tokens)-1].Quoted {
				return unquoted(value)
			}
			return value
		case value[0] == '{':
			value = m.read(value, name, why)
		case value[0] == '[' && m.Exact:
			value = pickPart(value, tokens[i:i+1])
		default:
			why.mismatch = portable.Errorf("must be an object with the field %.80q, but is %s", name, describeValue(value))
			return []byte(null)
		}
	}
	return value
}

// read returns the value that decoding an object leaves in the field, or null.
func (m *Member) read(object []byte, name string, why *gap) []byte {
	value, present := []byte(m.Default), false
	w := newWindow(Bytes(object))
	w.pos++
	empty, err := w.first('{')
	for more := !empty; more && err == nil; more, err = w.separator('{') {
		mine := w.named(name)
		if !mine && !m.Exact {
			key, _ := unquote(object[w.member[0]-1 : w.member[1]+1])
			mine = m.matches(name, key)
		}
		from := w.pos
		if w.value(1) != nil {
			return []byte(null)
		}
		if mine {
			value, present = m.assign(value, bytes.TrimSpace(object[from:w.pos:w.pos])), true
		}
	}
	if !present && m.Required {
		why.missing = name
	}
	if len(value) == 0 {
		return []byte(null)
	}
	return value
}

// assign returns the value of a field that holds old, after decoding a member with the value next.
func (m *Member) assign(old, next []byte) []byte {
	if m.Quoted {
		next = unquoted(next)
	}
	switch {
	case isNull(next) && !m.Nullable:
		return old
	case len(old) == 0 || old[0] != '{' || next[0] != '{' || isEmptyObject(old):
		return slices.Clip(next) // so that the append below copies it, and leaves the document alone
	case isEmptyObject(next):
		return old
	}
	merged := append(old, next[1:]...)
	merged[len(old)-1] = ','
	return merged
}

func isEmptyObject(object []byte) bool { return bytes.TrimSpace(object[1:])[0] == '}' }

// The cluster cannot quote or unquote an encoded value, so it marks the value for its decoder.
const (
	markQuote   = `,"$quotes":1}`
	markUnquote = `,"$quotes":-1}`
)

func marked(value []byte, mark, inverse string) []byte {
	if rest, ok := bytes.CutSuffix(value, []byte(inverse)); ok {
		return append(slices.Clip(rest), '}')
	}
	return append(slices.Clip(value[:len(value)-1]), mark...)
}

// unquoted returns the scalar inside a string. It returns any other value unchanged.
func unquoted(value []byte) []byte {
	if bytes.HasPrefix(value, encodedMark) {
		return marked(value, markUnquote, markQuote)
	}
	if value[0] != '"' {
		return value
	}
	text, _ := unquote(value)
	if inner := bytes.TrimSpace([]byte(text)); isScalar(inner) {
		return inner
	}
	if n, err := strconv.ParseInt(text, 10, 64); err == nil { // encoding/json accepts leading zeros here
		return strconv.AppendInt(nil, n, 10)
	}
	return value
}

func isScalar(value []byte) bool { return json.Valid(value) && value[0] != '{' && value[0] != '[' }

// tests reports whether the value is for a condition.
func (a *As) tests() bool { return a.Kind != "" && a.Kind != KindQuoted && a.Kind != KindPresent }

// convert evaluates an OpAs, given the value of its operand.
func (a *As) convert(value []byte) ([]byte, error) {
	encoded := bytes.HasPrefix(value, encodedMark)
	switch {
	case a.Kind == KindPresent && encoded && bytes.Contains(value, []byte(`,"$at":`)):
		return nil, errors.New("is part of an encoded value, which the cluster cannot read")
	case a.Kind == KindPresent:
		return strconv.AppendBool(nil, !isNull(value)), nil
	case isNull(value) && a.Zero != nil:
		return a.Zero, nil
	case isNull(value):
		return []byte(null), nil
	case a.Kind == KindQuoted && encoded:
		return marked(value, markQuote, markUnquote), nil
	case a.Kind == KindQuoted:
		return portable.Marshal(string(value))
	case encoded || !a.tests():
		return value, nil
	}
	return a.checkKind(value)
}

// checkKind returns the canonical form of a value, or an error if encoding/json would reject it.
func (a *As) checkKind(value []byte) ([]byte, error) {
	want, ok := "a string, a number, true or false", value[0] != '{' && value[0] != '['
	switch bits := integerBits[a.Kind]; {
	case a.Kind == "bool":
		want, ok = "true or false", value[0] == 't' || value[0] == 'f'
	case a.Kind == "string":
		want, ok = "a string", value[0] == '"'
	case bits > 0 && a.Kind[0] == 'u':
		_, err := strconv.ParseUint(string(value), 10, bits)
		want, ok = "an integer ("+a.Kind+")", err == nil
	case bits > 0:
		n, err := strconv.ParseInt(string(value), 10, bits)
		if err == nil {
			return strconv.AppendInt(nil, n, 10), nil // -0 is 0
		}
		want, ok = "an integer ("+a.Kind+")", false
	}
	if !ok {
		return nil, fmt.Errorf("must be %s, but is %s", want, describeValue(value))
	}
	return value, nil
}

// describeValue quotes a short scalar for a message, and names the type of anything else.
func describeValue(value []byte) string {
	const maxQuoted = 40
	switch kind := kindOf(value); {
	case kind == "a string":
		text, _ := unquote(value)
		if utf8.RuneCountInString(text) > maxQuoted {
			return fmt.Sprintf("the string %.*q...", maxQuoted, text)
		}
		return portable.Sprintf("the string %q", text)
	case len(value) <= maxQuoted && isScalar(value):
		return string(value)
	default:
		return kind
	}
}

// PartitionOf returns the partition (fairness key) of a task with these options and the given
// input. See the function PartitionOf.
func (o *Options) PartitionOf(input []byte) string {
	if o.PartitionAs == nil {
		return PartitionOf(input, o.PartitionBy)
	}
	value := o.PartitionAs.part(input, o.PartitionBy, new(gap))
	if isNull(value) {
		value = o.PartitionAs.Zero
	}
	return PartitionOf(value, "")
}

// Sources calls visit for each value that the expression may be a part of, with the names that lead
// to that part. It looks through picks, choices, and objects whose members are picked.
func (e *Expr) Sources(path []string, visit func(source *Expr, path []string)) {
	switch {
	case e.Op == OpAs:
		e.Of.Sources(path, visit)
	case e.Op == OpPick:
		e.Of.Sources(append(pointerTokens(e.At), path...), visit)
	case e.Op == OpFirst:
		for i := range e.Any {
			e.Any[i].Sources(path, visit)
		}
	case e.Op == OpObject && len(path) > 0:
		if i := slices.IndexFunc(e.Fields, func(f Field) bool { return f.Name == path[0] }); i >= 0 {
			e.Fields[i].Of.Sources(path[1:], visit)
			return
		}
		fallthrough
	default:
		visit(e, path)
	}
}

// untyped returns the operand of an OpAs, and any other expression itself.
func (e *Expr) untyped() *Expr {
	for e.Op == OpAs {
		e = e.Of
	}
	return e
}

// clone returns a deep copy with compacted documents. It accepts nil.
func (a *As) clone() *As {
	if a == nil {
		return nil
	}
	c := *a
	c.Zero, c.Path = compacted(a.Zero), slices.Clone(a.Path)
	for i := range c.Path {
		m := &c.Path[i]
		m.Except, m.Default = slices.Clone(m.Except), compacted(m.Default)
	}
	return &c
}

// as checks the type of a value. pointer is that of a pick or a partition, and "" for an OpAs.
func (c *checker) as(a *As, pointer string) {
	if !ValidPointer(pointer) {
		return // it was reported
	}
	if names := len(pointerTokens(pointer)); len(a.Path) != names {
		c.addf("the path of a type has %d members for %d names: give it one for each name in the pointer", len(a.Path), names)
	}
	known := slices.Contains([]string{"", "bool", "string", KindScalar, KindQuoted, KindPresent}, a.Kind) || integerBits[a.Kind] > 0
	if !known {
		c.addf("the kind of a type is %.80q, which this program does not know: use a newer release, or correct it", a.Kind)
	}
	invalid := func(doc Raw) bool { return doc != nil && !isScalar(doc) }
	if invalid(a.Zero) || slices.ContainsFunc(a.Path, func(m Member) bool { return invalid(m.Default) }) {
		c.addf("the zero value and the defaults of a type must be strings, numbers, true, false or null")
	}
}
