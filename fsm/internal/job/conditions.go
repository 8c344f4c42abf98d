package job

import (
	"bytes"
	"encoding/json"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/record"
)

// Every step of a branch has the branch's condition, and evaluates it when its turn comes. If the
// job's input changed in between, half of each branch would run. So a change of input first freezes
// the values that have decided something, and later steps decide by those.

// Decision is a value that conditions compare, with the steps that have such a condition.
type Decision struct {
	Of    *dag.Expr
	Steps []dag.StepID
	Value []byte // what the job decided by; nil: no step has looked at it yet
}

// DecisionKey identifies the decision that a condition belongs to.
func DecisionKey(c *dag.Condition) record.KeyHash {
	text, err := json.Marshal(&c.Of)
	record.Must(err)
	return record.KeyHashOf(string(text))
}

// KeyFrozen holds a frozen value. No step has the number that it starts with.
func KeyFrozen(id record.JobID, decision record.KeyHash) []byte {
	return append(KeyInputOverride(id, uint32(dag.NoStep)), decision[:]...)
}

// Decisions returns the decisions of a job whose graph is g, in the order of their first steps.
func (j *Job) Decisions(r Reader, g *dag.Graph, history []dag.StepHistory) (all []*Decision) {
	src := Source{InlineValues: j.InlineValues, R: r, ID: j.ID, Graph: g}
	byKey := make(map[record.KeyHash]*Decision)
	lacks := func(d dag.StepID) bool { return !history[d].Succeeded }
	for i := range j.Steps {
		s, when := &j.Steps[i], g.Step(dag.StepID(i)).When
		_, evaluated := s.Decided()
		// Steps that were decided below VersionRerun have no mark.
		evaluated = evaluated || history[i].Began || !j.State.Ended() && s.State != record.TaskBlocked && s.State != record.TaskScheduled
		for n := range when {
			c, key := &when[n], DecisionKey(&when[n])
			d := byKey[key]
			if d == nil {
				d = &Decision{Of: &c.Of, Value: j.FrozenValue(r, key)}
				byKey[key], all = d, append(all, d)
			}
			d.Steps = append(d.Steps, dag.StepID(i))
			evaluated = evaluated && !c.Of.Lacks(lacks)
			if evaluated && d.Value == nil {
				d.Value = decidingValue(c, src)
			}
			if evaluated && d.Value != nil { // conditions after one that does not hold are not evaluated
				evaluated, _ = WithValue(c, d.Value).Holds(src)
			}
		}
	}
	return all
}

// decidingValue renders the value of a condition; nil if it cannot decide.
func decidingValue(c *dag.Condition, src Source) []byte {
	var value bytes.Buffer
	if _, err := c.Holds(src); err != nil || dag.Render(&value, &c.Of, src) != nil {
		return nil
	}
	return bytes.TrimSpace(value.Bytes())
}

func WithValue(c *dag.Condition, value []byte) *dag.Condition {
	return &dag.Condition{Of: dag.Const(value), Is: c.Is, Not: c.Not}
}

func (j *Job) FrozenValue(r Reader, decision record.KeyHash) []byte {
	if !j.InputChanged {
		return nil
	}
	return bytes.Clone(r.Get(KeyFrozen(j.ID, decision)))
}

// Reopened reports whether all steps of a decision start clean, so that it is made again.
func (d *Decision) Reopened(actions []dag.RerunAction) bool {
	for _, i := range d.Steps {
		if actions[i] != dag.RerunReset {
			return false
		}
	}
	return true
}

// HasConditionOrDate reports whether a step has a condition, or a date, to be read. That costs, so it may be left to the next entry (Tx.DeferToNextEntry).
func (j *Job) HasConditionOrDate(i uint32) bool {
	s := j.Plan.Steps[i].Step
	return len(s.When) > 0 || s.Until != nil
}
