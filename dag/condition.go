package dag

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
)

// Condition tests a value of the job. It holds if the value equals one of Is or, if Not is set,
// none of them.
type Condition struct {
	// Of is the value to test. It must be a string, a number, true, false or null. Numbers are
	// compared as text. An OpAs reads the value as a Go type.
	Of  Expr  `json:"of"`
	Is  []Raw `json:"is"`
	Not bool  `json:"not,omitempty"`
}

// String formats the condition for messages. Like Expr.String, it truncates long values.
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

// maxConditionValue limits the size in bytes of a value that a condition or Until reads.
const maxConditionValue = 64 << 10

// EncodedMark is the prefix of a value that the SDK's codec has encoded.
const EncodedMark = `{"$encoded":`

var encodedMark = []byte(EncodedMark)

// Holds evaluates the condition. It returns an error if the value cannot be read, is too long, is
// encoded, is not a scalar, or does not fit its As.
func (c *Condition) Holds(r Resolver) (bool, error) {
	holds, _, err := c.Evaluate(r)
	return holds, err
}

// Evaluate is like Holds. It also returns the name of a member that a task's result lacks although
// its type always writes it, or ""; see As.Written.
func (c *Condition) Evaluate(r Resolver) (holds bool, missing string, err error) {
	s, w := simplifier{r: r, skipped: skippedIn(r)}, &limitedBuffer{}
	if err := s.render(w, &c.Of); err != nil {
		return false, "", fmt.Errorf("the value of %s: %w", &c.Of, err)
	}
	value := bytes.TrimSpace(w.Bytes())
	switch {
	case bytes.HasPrefix(value, encodedMark):
		return false, "", fmt.Errorf("%s is encoded, so that the cluster cannot decide by it: have a task return what decides, and nothing else", &c.Of)
	case len(value) > 0 && (value[0] == '{' || value[0] == '['):
		return false, "", fmt.Errorf("%s is an object or a list: decide by a string, a number, true or false", &c.Of)
	}
	return slices.ContainsFunc(c.Is, func(is Raw) bool { return sameScalar(value, is) }) != c.Not, s.missing, nil
}

// sameScalar reports whether two JSON scalars are equal. Strings are compared after unescaping, and
// numbers as text.
func sameScalar(a, b []byte) bool {
	if bytes.Equal(a, b) {
		return true
	}
	var s, t string
	return len(a) > 0 && len(b) > 0 && a[0] == '"' && b[0] == '"' && json.Unmarshal(a, &s) == nil && json.Unmarshal(b, &t) == nil && s == t
}

// limitedBuffer is a buffer whose Write fails beyond maxConditionValue bytes.
type limitedBuffer struct{ bytes.Buffer }

var errValueTooLong = errors.New("it is too long to decide by: at most 64 KiB")

func (s *limitedBuffer) Write(p []byte) (int, error) {
	if s.Len()+len(p) > maxConditionValue {
		return 0, errValueTooLong
	}
	return s.Buffer.Write(p)
}

// Chooses reports whether any step may be skipped, because the graph has a condition or a race.
func (g *Graph) Chooses() bool { return g.chooses }

// Undoable reports whether any step has a compensation task.
func (g *Graph) Undoable() bool { return g.undoable }

// Parental reports whether any step runs child jobs.
func (g *Graph) Parental() bool { return g.parental }

// Listens reports whether any step waits for a signal.
func (g *Graph) Listens() bool { return g.listens }

// Decides reports whether the cluster itself reads a step's whole result, as a condition, a date or
// a plan. The SDK must not encode such a result.
func (g *Graph) Decides(id StepID) bool { return slices.Contains(g.deciders, id) }

// Lacks reports whether the expression needs the result of a skipped step. An OpFirst expression
// needs only one of its values.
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

// Chooser is implemented by the Resolver of a job whose steps may be skipped.
type Chooser interface {
	// Skipped reports whether a step was skipped. All steps that the expression refers to are done.
	Skipped(StepID) bool
}
