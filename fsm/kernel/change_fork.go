package kernel

import (
	"encoding/json"
	"fmt"
	"strconv"

	"github.com/fanfold/fanfold/dag"
)

// forkInput returns the new input of a forked job, whose stored input also holds the results that
// it has taken over (dag.Graph.Fork). Only the member with the original input is replaced.
func (t *Tx) forkInput(j *Job, input Value) (Value, *Refusal) {
	src := j.source(t.M, t)
	stored, err := readAll(src.value(j.InputOf(t, j.ID)))
	if err != nil {
		return Value{}, Refuse(CodeInvalid, "the input of job %s cannot be read: %v", j.ID, err)
	}
	var old struct{ Steps json.RawMessage }
	if json.Unmarshal(stored, &old) != nil || old.Steps == nil {
		return Value{}, Refuse(CodeConflict, "job %s has lost the results that it took over: fork the original job again", j.ID)
	}
	if size := input.Size() + uint64(len(old.Steps)); size > ForkMax {
		return Value{}, Refuse(CodeTooLarge, "the input and the results that job %s took over would have %d bytes; the limit is %d MiB", j.ID, size, ForkMax>>20)
	}
	given, err := readAll(src.value(input))
	if err != nil {
		return Value{}, Refuse(CodeInvalid, "the new input cannot be read: %v", err)
	}
	doc := fmt.Appendf(nil, `{%q:%s,%q:%s}`, dag.ForkInput, given, dag.ForkSteps, old.Steps)
	t.Spend(len(doc) / WritePerCost)
	if len(doc) <= InlineMax {
		return Value{Inline: doc}, nil
	}
	blob, r := t.upload(DerivedID(t.Wall, "fork input", string(j.ID[:]), strconv.FormatUint(t.NextSeq(), 10)), doc)
	if r != nil {
		return Value{}, r
	}
	return t.CheckValue(blob, j.ID)
}

// ForkMax is the maximum size in bytes of the input and results that a fork takes over. Each of
// its steps reads them.
const ForkMax = 4 << 20
