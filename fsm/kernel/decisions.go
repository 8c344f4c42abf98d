package kernel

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

// keyFrozen holds a frozen value. No step has the number that it starts with.
func keyFrozen(id record.JobID, decision record.KeyHash) []byte {
	return append(keyOther(id, uint32(dag.NoStep)), decision[:]...)
}

// Decisions returns the decisions of a job whose graph is g, in the order of their first steps.
func (j *Job) Decisions(r reader, g *dag.Graph, history []dag.StepHistory) (all []*Decision) {
	src := source{carried: j.carried, r: r, id: j.ID, graph: g}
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
				d = &Decision{Of: &c.Of, Value: j.frozen(r, key)}
				byKey[key], all = d, append(all, d)
			}
			d.Steps = append(d.Steps, dag.StepID(i))
			if evaluated = evaluated && !c.Of.Lacks(lacks); evaluated && d.Value == nil {
				d.Value = decidingValue(c, src)
			}
			if evaluated && d.Value != nil { // conditions after one that does not hold are not evaluated
				evaluated, _ = withValue(c, d.Value).Holds(src)
			}
		}
	}
	return all
}

// decidingValue renders the value of a condition; nil if it cannot decide.
func decidingValue(c *dag.Condition, src source) []byte {
	var value bytes.Buffer
	if _, err := c.Holds(src); err != nil || dag.Render(&value, &c.Of, src) != nil {
		return nil
	}
	return bytes.TrimSpace(value.Bytes())
}

func withValue(c *dag.Condition, value []byte) *dag.Condition {
	return &dag.Condition{Of: dag.Const(value), Is: c.Is, Not: c.Not}
}

func (j *Job) frozen(r reader, decision record.KeyHash) []byte {
	if !j.alters {
		return nil
	}
	return bytes.Clone(r.Get(keyFrozen(j.ID, decision)))
}

// holds evaluates a condition, by its frozen value if there is one.
func (t *Tx) holds(j *Job, c *dag.Condition) (bool, error) {
	t.flushGroups(j)
	t.Spend(KeyCost)
	if j.alters {
		if value := j.frozen(t, DecisionKey(c)); value != nil {
			c = withValue(c, value)
		}
	}
	return c.Holds(j.source(t.M, t))
}

// freezeDecisions stores the values that have decided something, before the input changes.
func (t *Tx) freezeDecisions(j *Job) {
	if !j.Plan.Graph.Chooses() {
		return
	}
	for _, d := range j.Decisions(t, j.Plan.Graph, t.history(j)) {
		if d.Value != nil {
			t.Spend(KeyCost)
			t.Set(keyFrozen(j.ID, DecisionKey(&dag.Condition{Of: *d.Of})), d.Value)
		}
	}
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

// thawDecisions removes the frozen values of the decisions that a retry makes again.
func (t *Tx) thawDecisions(j *Job, history []dag.StepHistory, actions []dag.RerunAction) {
	if !j.alters {
		return
	}
	for _, d := range j.Decisions(t, j.Plan.Graph, history) {
		if d.Value != nil && d.Reopened(actions) {
			t.Del(keyFrozen(j.ID, DecisionKey(&dag.Condition{Of: *d.Of})))
		}
	}
}
