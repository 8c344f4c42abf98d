package dag

import (
	"bytes"
	"io"
	"slices"

	"github.com/fanfold/fanfold/dag/portable"
)

// simplify returns the expression with its run-dependent parts replaced: OpFirst by its first
// available value, OpPick and OpAs by constants, and the result of a skipped step by null. The code
// that renders values and reads lists accepts only simplified expressions.
func simplify(e *Expr, r Resolver) (*Expr, error) {
	skipped := skippedIn(r)
	needed := false
	e.walk(func(x *Expr) {
		needed = needed || x.Op == OpFirst || x.Op == OpPick || x.Op == OpAs || (x.Op == OpStep && skipped(x.id))
	})
	if !needed {
		return e, nil
	}
	s := simplifier{r: r, skipped: skipped}
	out, err := s.rewrite(e)
	return &out, err
}

func skippedIn(r Resolver) func(StepID) bool {
	if c, ok := r.(Chooser); ok {
		return c.Skipped
	}
	return func(StepID) bool { return false }
}

type simplifier struct {
	r       Resolver
	skipped func(StepID) bool
	gap     gap // of the picks inside the current OpAs
	// missing is a Required member that a Written value lacks.
	missing string
}

func (s *simplifier) rewrite(e *Expr) (out Expr, err error) {
	switch {
	case e.Op == OpStep && s.skipped(e.id):
		return Const([]byte(null)), nil
	case e.Op == OpFirst:
		for i := range e.Any {
			if !e.Any[i].Lacks(s.skipped) {
				return s.rewrite(&e.Any[i])
			}
		}
		return Const([]byte(null)), nil
	case e.Op == OpPick:
		return s.pick(e)
	case e.Op == OpAs:
		return s.as(e)
	}
	out = *e
	out.Fields = slices.Clone(e.Fields)
	for i := range out.Fields {
		if out.Fields[i].Of, err = s.rewrite(&e.Fields[i].Of); err != nil {
			return out, err
		}
	}
	if e.Of != nil {
		of, err := s.rewrite(e.Of)
		if err != nil {
			return out, err
		}
		out.Of = &of
	}
	return out, nil
}

// render writes the value of an operand.
func (s *simplifier) render(w io.Writer, e *Expr) error {
	of, err := s.rewrite(e)
	if err != nil {
		return err
	}
	return Render(w, &of, s.r)
}

func (s *simplifier) pick(e *Expr) (Expr, error) {
	if part, ok := s.pickIndexed(e); ok {
		return part, nil
	}
	of := *e.Of
	if e.As != nil && of.Op == OpObject { // what the other members lack does not concern this pick
		name, m := pointerTokens(e.At)[0], &e.As.Path[0]
		of.Fields = slices.DeleteFunc(slices.Clone(of.Fields), func(f Field) bool { return !m.matches(name, f.Name) })
	}
	var doc bytes.Buffer
	if err := s.render(&doc, &of); err != nil {
		return Expr{}, err
	}
	return s.part(doc.Bytes(), e), nil
}

// part returns what a pick selects from the value of its operand. It copies the part, so that a
// List does not keep all of doc alive.
func (s *simplifier) part(doc []byte, pick *Expr) Expr {
	if pick.As == nil {
		return Const(bytes.Clone(Part(doc, pick.At)))
	}
	return Const(bytes.Clone(pick.As.part(doc, pick.At, &s.gap)))
}

// typeError reports a value that does not fit its As.
type typeError struct {
	why    error // continues a sentence about the value
	onPath bool  // it concerns a value that a pick passes through
}

func (e *typeError) Error() string {
	if e.onPath {
		return "the value that contains it " + e.why.Error()
	}
	return "it " + e.why.Error()
}

func (s *simplifier) as(e *Expr) (Expr, error) {
	a := e.As
	var doc limitedBuffer
	w := io.Writer(&doc.Buffer)
	if a.tests() {
		w, s.gap = &doc, gap{}
	}
	if err := s.render(w, e.Of); err != nil {
		return Expr{}, err
	}
	value := bytes.TrimSpace(doc.Bytes())
	if a.tests() && isNull(value) {
		switch {
		case s.gap.mismatch != nil:
			return Expr{}, &typeError{why: s.gap.mismatch, onPath: true}
		case s.gap.missing != "" && a.Written && a.Strict:
			return Expr{}, portable.Errorf("the result lacks the field %.80q, which its Go type always writes", s.gap.missing)
		case a.Written:
			s.missing = s.gap.missing
		}
	}
	value, err := a.convert(value)
	if err != nil {
		return Expr{}, &typeError{why: err}
	}
	return Const(value), nil
}
