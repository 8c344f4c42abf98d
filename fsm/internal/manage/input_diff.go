package manage

import (
	"bytes"
	"encoding/json"
	"fmt"
	"reflect"
	"slices"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/internal/job"
	"github.com/fanfold/fanfold/fsm/internal/record"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// maxCompared limits the bytes that an inputDiff reads. Beyond it, every part counts as changed,
// which can reject a retry but never lets a step keep its key with another input.
const maxCompared = 16 << 20

// inputDiff finds the expressions whose values differ between a job's input and a new one. It
// evaluates them as a task's input is, so that both agree on what an expression picks.
type inputDiff struct {
	old, new job.Source
	size     int             // of both inputs
	compared int             // bytes that were read so far
	known    map[string]bool // by the JSON of an expression
	unknown  bool            // the new input is not known; the other fields are then zero
}

// checkInput validates an operator's input.
func checkInput(input []byte) *refusal.Refusal {
	if len(input) > job.MaxInline {
		return refusal.New(refusal.CodeTooLarge,
			"the input of a retry is limited to %d bytes: pass a reference to large data", job.MaxInline)
	}
	if !json.Valid(input) {
		return refusal.New(refusal.CodeInvalid, "the input of a retry must be a JSON document")
	}
	return nil
}

// anyInputDiff stands for an input that is not known yet, so that every part counts as changed.
func anyInputDiff() *inputDiff { return &inputDiff{unknown: true} }

func newInputDiff(a Ancestry, j *job.Job, input []byte) *inputDiff {
	d := &inputDiff{known: map[string]bool{}}
	d.old = job.Source{InlineValues: j.InlineValues, R: a, ID: j.ID, Graph: j.Plan.Graph}
	stored := j.InputOf(a, j.ID)
	if j.Opts.ForkTakes {
		doc, _ := job.ReadAll(d.old.Value(stored)) // forkInput reports a document that is not a fork's
		var old struct{ Steps json.RawMessage }
		_ = json.Unmarshal(doc, &old)
		input = fmt.Appendf(nil, `{"%s":%s,"%s":%s}`, dag.ForkInput, input, dag.ForkSteps, old.Steps)
	}
	d.new = d.old
	d.new.Input = job.EncodeValue(job.Value{Inline: input})
	d.size = int(stored.Size()) + len(input)
	return d
}

// affects reports whether an expression reads a part of the input that differs. d may be nil.
func (d *inputDiff) affects(e *dag.Expr) bool {
	switch {
	case d == nil:
		return false
	case picksInput(e):
		return d.unknown || d.differs(e)
	case e.Of != nil:
		return d.affects(e.Of)
	}
	return slices.ContainsFunc(e.Fields, func(f dag.Field) bool { return d.affects(&f.Of) }) ||
		slices.ContainsFunc(e.Any, func(x dag.Expr) bool { return d.affects(&x) })
}

// picksInput reports whether an expression is the job's input or a part of it.
func picksInput(e *dag.Expr) bool {
	for e.Op == dag.OpPick || e.Op == dag.OpAs {
		e = e.Of
	}
	return e.Op == dag.OpInput
}

// differs compares the two values of an expression. One that cannot be evaluated differs.
func (d *inputDiff) differs(e *dag.Expr) bool {
	key, err := portable.Marshal(e)
	record.Must(err)
	differs, ok := d.known[string(key)]
	if ok {
		return differs
	}
	differs = true
	if d.compared+d.size <= maxCompared {
		d.compared += d.size
		var before, after bytes.Buffer
		rendered := dag.Render(&before, e, d.old) == nil && dag.Render(&after, e, d.new) == nil
		differs = !rendered || !sameJSON(before.Bytes(), after.Bytes())
	}
	d.known[string(key)] = differs
	return differs
}

// sameJSON reports whether two documents differ at most in spacing, escapes and the order of
// members. Numbers are compared as text, because 1 is the correction of 1.0 for a task that takes
// an integer.
func sameJSON(a, b []byte) bool {
	var values [2]any
	for i, doc := range [][]byte{a, b} {
		d := json.NewDecoder(bytes.NewReader(doc))
		d.UseNumber()
		if d.Decode(&values[i]) != nil {
			return false
		}
	}
	return reflect.DeepEqual(values[0], values[1])
}
