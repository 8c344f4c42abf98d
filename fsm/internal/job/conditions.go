package job

import (
	"bytes"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/internal/record"
)

// Every step of a branch carries the branch's condition, and evaluates it when the step becomes
// ready. If the job's input changed between two of those steps, part of each branch would run. A
// change of input therefore first freezes the values that conditions have already used, and later
// steps evaluate their conditions against the frozen values.

// Decision is an expression that conditions test, with the steps that have such a condition.
type Decision struct {
	Of    *dag.Expr
	Steps []dag.StepID
	Value []byte // the value that the job used; nil if no step has evaluated it yet
}

// DecisionKey identifies the decision that a condition belongs to.
func DecisionKey(c *dag.Condition) record.KeyHash {
	text, err := portable.Marshal(&c.Of)
	record.Must(err)
	return record.KeyHashOf(string(text))
}

// KeyFrozen returns the key of a decision's frozen value. It lies among the input overrides, under
// dag.NoStep, which no real step uses.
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
		// Steps that evaluated their conditions before VersionRerun have no mark.
		evaluated = evaluated || history[i].Began || (!j.State.Ended() && s.State != record.TaskBlocked && s.State != record.TaskScheduled)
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
			if evaluated && d.Value != nil { // evaluation stops at the first false condition
				evaluated, _ = WithValue(c, d.Value).Holds(src)
			}
		}
	}
	return all
}

// decidingValue renders the value that a condition tests. It returns nil if the condition cannot be
// evaluated.
func decidingValue(c *dag.Condition, src Source) []byte {
	var value bytes.Buffer
	if _, err := c.Holds(src); err != nil || dag.Render(&value, &c.Of, src) != nil {
		return nil
	}
	return bytes.TrimSpace(value.Bytes())
}

// WithValue returns a copy of a condition that tests a constant instead of its expression.
func WithValue(c *dag.Condition, value []byte) *dag.Condition {
	return &dag.Condition{Of: dag.Const(value), Is: c.Is, Not: c.Not}
}

// FrozenValue returns the frozen value of a decision, or nil if it has none.
func (j *Job) FrozenValue(r Reader, decision record.KeyHash) []byte {
	if !j.InputChanged {
		return nil
	}
	return bytes.Clone(r.Get(KeyFrozen(j.ID, decision)))
}

// Reopened reports whether a retry resets all steps of a decision, so that it is evaluated afresh.
func (d *Decision) Reopened(actions []dag.RerunAction) bool {
	for _, i := range d.Steps {
		if actions[i] != dag.RerunReset {
			return false
		}
	}
	return true
}

// HasConditionOrDate reports whether step i must read values before it starts, for a condition or
// for the date that it waits until. Reading is costly, so such a step may be deferred
// (txn.Tx.DeferToNextEntry).
func (j *Job) HasConditionOrDate(i uint32) bool {
	s := j.Plan.Steps[i].Step
	return len(s.When) > 0 || s.Until != nil
}
