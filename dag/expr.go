package dag

import (
	"bytes"
	"encoding/json"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/dag/portable"
)

// Input returns the expression for the job's input.
func Input() Expr { return Expr{Op: OpInput} }

// Result returns the expression for the result of the named step. For a map step, that is the list
// of its results in item order.
func Result(step string) Expr { return Expr{Op: OpStep, Step: step} }

// Const returns a constant JSON document, which is stored in the graph.
func Const(doc []byte) Expr { return Expr{Op: OpConst, Value: doc} }

// Object returns a JSON object with the fields in the given order.
func Object(fields ...Field) Expr { return Expr{Op: OpObject, Fields: fields} }

// Chunk divides a list into lists of n items. The last one may be shorter.
func Chunk(list Expr, n uint32) Expr { return Expr{Op: OpChunk, Of: &list, N: n} }

// Flatten concatenates a list of lists into one list.
func Flatten(lists Expr) Expr { return Expr{Op: OpFlatten, Of: &lists} }

// Pick returns the part of a value that a JSON pointer such as /customer/id refers to.
func Pick(of Expr, pointer string) Expr { return Expr{Op: OpPick, Of: &of, At: pointer} }

// First returns the first of the values that does not depend on a skipped step.
func First(values ...Expr) Expr { return Expr{Op: OpFirst, Any: values} }

// StepID returns the step that an OpStep expression of a built graph refers to.
func (e Expr) StepID() StepID { return e.id }

// maxExprText limits the length of Expr.String, which is used in error messages.
const maxExprText = 200

// String formats the expression for messages: input, count, chunk(plan, 3), flatten(plan), {a: x,
// b: y}, const 7. The text is truncated at 200 bytes.
func (e Expr) String() string {
	var b strings.Builder
	e.write(&b)
	if b.Len() > maxExprText {
		return b.String()[:maxExprText] + "..."
	}
	return b.String()
}

func (e Expr) write(b *strings.Builder) {
	// String truncates the text anyway. Stopping here also ends the recursion on a cyclic
	// expression.
	if b.Len() > maxExprText {
		return
	}
	if e.Op == OpAs && e.As != nil && e.Of != nil {
		if e.As.Kind == KindPresent {
			b.WriteString("the presence of ")
		} else if e.Of.Op == OpAs { // write something, or a cycle would not end
			b.WriteString("as ")
		}
		e.Of.write(b)
		return
	}
	switch e.Op {
	case OpStep:
		b.WriteString(e.Step)
	case OpConst:
		b.WriteString("const ")
		b.Write(e.Value[:min(len(e.Value), maxExprText)])
	case OpObject:
		b.WriteByte('{')
		for i, f := range e.Fields {
			if i > 0 {
				b.WriteString(", ")
			}
			b.WriteString(f.Name + ": ")
			f.Of.write(b)
		}
		b.WriteByte('}')
	case OpChunk, OpFlatten, OpFirst:
		b.WriteString(string(e.Op) + "(")
		if e.Of != nil {
			e.Of.write(b)
		}
		if e.Op == OpChunk {
			b.WriteString(", " + strconv.FormatUint(uint64(e.N), 10))
		}
		for i := range e.Any {
			if i > 0 {
				b.WriteString(", ")
			}
			e.Any[i].write(b)
		}
		b.WriteByte(')')
	case OpPick:
		if e.Of != nil {
			e.Of.write(b)
		}
		b.WriteString(e.At)
	default:
		b.WriteString(string(e.Op))
	}
}

// walk visits the expression and its operands in preorder.
func (e *Expr) walk(visit func(*Expr)) {
	visit(e)
	for i := range e.Fields {
		e.Fields[i].Of.walk(visit)
	}
	if e.Of != nil {
		e.Of.walk(visit)
	}
	for i := range e.Any {
		e.Any[i].walk(visit)
	}
}

// copyExpr returns a deep copy of root. It is the only function that accepts an expression that is
// too deep, too large or cyclic: it reports the problem and returns a truncated copy.
func copyExpr(root Expr, p *problems, place *Step) Expr {
	nodes, reported := 0, false
	var dup func(e Expr, depth int) Expr
	dup = func(e Expr, depth int) Expr {
		nodes++
		if !reported && (depth > MaxDepth || nodes > maxExprNodes) {
			reported = true
			p.addf(place, "the expression %s is nested deeper than %d or has more than %d parts: compute a part of it in a task", root, MaxDepth, maxExprNodes)
		}
		if reported {
			return Expr{Op: e.Op}
		}
		e.Value, e.As = compacted(e.Value), e.As.clone()
		fields := e.Fields
		e.Fields = nil
		for _, f := range fields {
			e.Fields = append(e.Fields, Field{Name: f.Name, Of: dup(f.Of, depth+1)})
		}
		if e.Of != nil {
			of := dup(*e.Of, depth+1)
			e.Of = &of
		}
		of := e.Any
		e.Any = nil
		for _, x := range of {
			e.Any = append(e.Any, dup(x, depth+1))
		}
		return e
	}
	return dup(root, 1)
}

func copyConditions(all []Condition, p *problems, place *Step) (copied []Condition) {
	for _, c := range all {
		c.Of = copyExpr(c.Of, p, place)
		is := c.Is
		c.Is = nil
		for _, doc := range is {
			c.Is = append(c.Is, compacted(doc))
		}
		copied = append(copied, c)
	}
	return copied
}

// compacted removes insignificant white space from a document. Invalid JSON is returned unchanged,
// for validate to report.
func compacted(doc Raw) Raw {
	var b bytes.Buffer
	if json.Compact(&b, doc) != nil {
		return doc
	}
	return b.Bytes()
}

// MarshalJSON returns the document unchanged, or an error if it is not valid JSON.
func (r Raw) MarshalJSON() ([]byte, error) {
	if !json.Valid(r) {
		return nil, portable.Errorf("dag: a constant is not JSON: %.40q", []byte(r))
	}
	return r, nil
}

// UnmarshalJSON stores a copy of the document without insignificant white space.
func (r *Raw) UnmarshalJSON(doc []byte) error {
	*r = compacted(append([]byte(nil), doc...))
	return nil
}
