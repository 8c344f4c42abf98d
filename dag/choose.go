package dag

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// Condition is about a value of the job. It holds if the value is one of Is, or, with Not, none of them.
type Condition struct {
	// Of is what is looked at: a string, a number, true, false or null, as it is written.
	Of  Expr  `json:"of"`
	Is  []Raw `json:"is"`
	Not bool  `json:"not,omitempty"`
}

// String writes the condition for people: it is short, as Expr.String is.
func (c *Condition) String() string {
	var b bytes.Buffer
	for i, is := range c.Is {
		if i > 0 {
			b.WriteString(" or ")
		}
		b.Write(is)
		if b.Len() > maxExprText {
			b.Truncate(maxExprText)
			b.WriteString("...")
			break
		}
	}
	verb := " is "
	if c.Not {
		verb = " is not "
	}
	return c.Of.String() + verb + b.String()
}

// maxDecider bounds the value that a condition looks at, in bytes.
const maxDecider = 64 << 10

// EncodedMark is how a value begins that the SDK's codec has encoded.
const EncodedMark = `{"$encoded":`

var encodedMark = []byte(EncodedMark)

// Holds evaluates the condition. An error says that its value cannot decide.
func (c *Condition) Holds(r Resolver) (bool, error) {
	w := &short{}
	if err := Render(w, &c.Of, r); err != nil {
		return false, fmt.Errorf("the value of %s: %w", &c.Of, err)
	}
	value := bytes.TrimSpace(w.Bytes())
	switch {
	case bytes.HasPrefix(value, encodedMark):
		return false, fmt.Errorf("%s is encoded, so that the cluster cannot decide by it: have a task return what decides, and nothing else", &c.Of)
	case len(value) > 0 && (value[0] == '{' || value[0] == '['):
		return false, fmt.Errorf("%s is an object or a list: decide by a string, a number, true or false", &c.Of)
	}
	return slices.ContainsFunc(c.Is, func(is Raw) bool { return sameScalar(value, is) }) != c.Not, nil
}

// sameScalar compares two scalars. A string is its characters, however they are escaped; a number is as it is written.
func sameScalar(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	var s, t string
	return len(a) > 0 && len(b) > 0 && a[0] == '"' && b[0] == '"' && json.Unmarshal(a, &s) == nil && json.Unmarshal(b, &t) == nil && s == t
}

// short is a buffer for a value that decides.
type short struct{ bytes.Buffer }

var errLong = errors.New("it is too long to decide by: at most 64 KiB")

func (s *short) Write(p []byte) (int, error) {
	if s.Len()+len(p) > maxDecider {
		return 0, errLong
	}
	return s.Buffer.Write(p)
}

// Chooses reports whether steps of the graph may be skipped.
func (g *Graph) Chooses() bool { return g.chooses }

// Undoable reports whether steps of the graph can be undone.
func (g *Graph) Undoable() bool { return g.undoable }

// Parental reports whether steps of the graph are jobs of their own.
func (g *Graph) Parental() bool { return g.parental }

// Listens reports whether steps of the graph wait for signals.
func (g *Graph) Listens() bool { return g.listens }

// Decides reports whether a condition looks at the whole result of a step: then nobody may encode it.
func (g *Graph) Decides(id StepID) bool { return slices.Contains(g.deciders, id) }

// Lacks reports whether an expression needs the result of a step that was skipped. What First makes needs only one of its values.
func (e *Expr) Lacks(skipped func(StepID) bool) bool {
	switch e.Op {
	case OpStep:
		return skipped(e.id)
	case OpFirst:
		return !slices.ContainsFunc(e.Any, func(x Expr) bool { return !x.Lacks(skipped) })
	}
	if e.Of != nil && e.Of.Lacks(skipped) {
		return true
	}
	return slices.ContainsFunc(e.Fields, func(f Field) bool { return f.Of.Lacks(skipped) })
}

// Chooser is a Resolver of a job with steps that may be skipped.
type Chooser interface {
	// Skipped reports whether a step was skipped. All steps that the expression refers to are done.
	Skipped(StepID) bool
}

// settle puts values in the place of what depends on the run: of First the first that is there, of Pick the part, and null for the result
// of a step that was skipped. All else reads expressions that are settled.
func settle(e *Expr, r Resolver) (*Expr, error) {
	skipped := func(StepID) bool { return false }
	if c, ok := r.(Chooser); ok {
		skipped = c.Skipped
	}
	needed := false
	e.walk(func(x *Expr) {
		needed = needed || x.Op == OpFirst || x.Op == OpPick || x.Op == OpStep && skipped(x.id)
	})
	if !needed {
		return e, nil
	}
	var settled func(e *Expr) (Expr, error)
	settled = func(e *Expr) (out Expr, err error) {
		switch {
		case e.Op == OpStep && skipped(e.id):
			return Const([]byte("null")), nil
		case e.Op == OpFirst:
			for i := range e.Any {
				if !e.Any[i].Lacks(skipped) {
					return settled(&e.Any[i])
				}
			}
			return Const([]byte("null")), nil
		case e.Op == OpPick:
			if part, ok := pickIndexed(e, r, skipped); ok {
				return part, nil
			}
			of, err := settled(e.Of)
			if err != nil {
				return out, err
			}
			var doc bytes.Buffer
			if err := Render(&doc, &of, r); err != nil {
				return out, err
			}
			return Const(bytes.Clone(Part(doc.Bytes(), e.At))), nil // a list must not keep all of doc
		}
		out = *e
		out.Fields = slices.Clone(e.Fields)
		for i := range out.Fields {
			if out.Fields[i].Of, err = settled(&e.Fields[i].Of); err != nil {
				return out, err
			}
		}
		if e.Of != nil {
			of, err := settled(e.Of)
			if err != nil {
				return out, err
			}
			out.Of = &of
		}
		return out, nil
	}
	out, err := settled(e)
	return &out, err
}

// Part is the part of a document to which a JSON pointer leads, null if there is none. Where a part on the way is encoded by the SDK's
// codec, whoever can decode it has to go the rest of the way: it is in the member "$at".
func Part(doc []byte, pointer string) []byte {
	tokens := pointerTokens(pointer)
	if bytes.Contains(doc, encodedMark) {
		for n := range tokens {
			if value := pickPart(doc, tokens[:n]); bytes.HasPrefix(value, encodedMark) {
				return withRest(value, tokens[n:])
			}
		}
	}
	return pickPart(doc, tokens)
}

func pickPart(doc []byte, tokens []string) []byte {
	w := newWindow(Bytes(doc))
	from, to, err := w.pick(tokens, 0)
	if err != nil || from == to {
		return []byte("null")
	}
	return bytes.TrimSpace(doc[from:to])
}

// withRest notes in an encoded value where a pointer leads in what it stands for.
func withRest(value []byte, tokens []string) []byte {
	members := make(map[string]json.RawMessage)
	if json.Unmarshal(value, &members) != nil {
		return []byte("null")
	}
	var at string // of a part that was picked before
	if json.Unmarshal(members["$at"], &at) != nil {
		at = ""
	}
	rest, err := json.Marshal(at + Pointer(tokens...))
	if err != nil {
		panic("dag: a string that is not JSON: " + err.Error()) // json encodes every string
	}
	i := bytes.LastIndex(value, []byte(`,"$at":`))
	if i < 0 {
		i = bytes.LastIndexByte(value, '}')
	}
	return append(append(append(bytes.Clone(value[:i]), `,"$at":`...), rest...), '}')
}
