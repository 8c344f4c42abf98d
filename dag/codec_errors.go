package dag

import (
	"bytes"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/dag/portable"
)

// A job stores the reason why its plan could not be decoded, so every replica must word that reason
// identically. The wording of encoding/json changes between Go releases. This file therefore finds
// the mistake a second time, and describes it as Go 1.26 did, whose texts are in existing states.

// decodeError is an error of encoding/json with a text of our own.
type decodeError struct {
	text         string
	cause        error
	unknownField string
}

func (e *decodeError) Error() string { return e.text }
func (e *decodeError) Unwrap() error { return e.cause }

// UnknownField returns the name of the field that was rejected as unknown, or "".
func (e *decodeError) UnknownField() string { return e.unknownField }

// explain rewords the error with which encoding/json has refused to decode data into a T. strict
// says that unknown fields were disallowed.
func explain[T any](cause error, data []byte, strict bool) error {
	padded := append(bytes.Clone(data), ' ') // a token that is cut off counts as followed by a space
	if mistake := portable.CheckJSON(padded); mistake != nil {
		mistake.Char = rune(padded[mistake.Offset]) // the stored texts name a byte
		return &decodeError{text: mistake.Error(), cause: cause}
	}
	c := typeChecker{window: newWindow(Bytes(data)), data: data, strict: strict}
	if err := c.check(reflect.TypeFor[T](), "", nil); err != nil {
		explained := &decodeError{text: err.Error(), cause: cause}
		if inner, ok := errors.AsType[*decodeError](err); ok {
			explained.unknownField = inner.unknownField
		}
		return explained
	}
	return &decodeError{text: "json: cannot unmarshal the document", cause: cause}
}

// typeChecker finds the first value of a valid document that does not fit its Go type.
type typeChecker struct {
	*window
	data   []byte
	strict bool
}

// check consumes a value for the type t. path leads to it, and ends in the struct called owner.
func (c typeChecker) check(t reflect.Type, owner string, path []string) error {
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if first, _ := c.token(); first == 'n' || t == reflect.TypeFor[Raw]() {
		return c.value(0)
	}
	start := c.pos
	opened, err := c.scalarOrOpen()
	if err != nil {
		return err
	}
	switch found, fits := classify(string(c.data[start:c.pos]), t); {
	case !fits && owner == "":
		return fmt.Errorf("json: cannot unmarshal %s into Go value of type %s", found, t)
	case !fits:
		return fmt.Errorf("json: cannot unmarshal %s into Go struct field %s.%s of type %s", found, owner, strings.Join(path, "."), t)
	case opened == 0:
		return nil
	}
	empty, err := c.first(opened)
	for more := !empty; more && err == nil; more, err = c.separator(opened) {
		if opened == '{' {
			err = c.checkMember(t, path)
		} else {
			err = c.check(t.Elem(), owner, path)
		}
		if err != nil {
			return err
		}
	}
	return err
}

// checkMember consumes the value of the member whose name was just read, for the struct t.
func (c typeChecker) checkMember(t reflect.Type, path []string) error {
	key, _ := unquote(c.data[c.member[0]-1 : c.member[1]+1])
	if field, path := findField(t, key, path); field != nil {
		return c.check(field, t.Name(), path)
	}
	if c.strict {
		return unknownField(key)
	}
	return c.value(0)
}

func unknownField(name string) error {
	return &decodeError{text: portable.Sprintf("json: unknown field %q", name), unknownField: name}
}

// findField returns the type of the field that receives a member, or nil, and extends path to it.
func findField(t reflect.Type, key string, path []string) (reflect.Type, []string) {
	for f := range t.Fields() {
		if f.Anonymous { // the graph, which is the last field of its envelope
			return findField(f.Type.Elem(), key, append(path, f.Name))
		}
		if name, _, _ := strings.Cut(f.Tag.Get("json"), ","); f.IsExported() && portable.EqualFold(name, key) {
			return f.Type, append(path, name)
		}
	}
	return nil, nil
}

// classify names a scalar other than null, or an opening bracket, and reports whether it fits t.
func classify(token string, t reflect.Type) (found string, fits bool) {
	switch zero := reflect.Zero(t); {
	case token == "{":
		return "object", t.Kind() == reflect.Struct
	case token == "[":
		return "array", t.Kind() == reflect.Slice
	case token[0] == '"':
		return "string", t.Kind() == reflect.String
	case token == "true", token == "false":
		return "bool", t.Kind() == reflect.Bool
	case zero.CanInt():
		_, err := strconv.ParseInt(token, 10, t.Bits())
		return "number " + token, err == nil
	case zero.CanUint():
		_, err := strconv.ParseUint(token, 10, t.Bits())
		return "number " + token, err == nil
	}
	return "number", false
}
