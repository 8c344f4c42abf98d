package workflowmodel_test

import (
	"encoding/json"
	"fmt"
	"strconv"
	"strings"

	"github.com/fanfold/fanfold/dag"
)

// script is a history in a form that can be read, shrunk and run again. After its actions the
// driver lets all jobs finish. As text:
//
//	seed 7
//	workflow {"name":"w0","output":{"op":"step","step":"a"}}
//	step {"name":"a","kind":"task","task":"do","input":{"op":"input"}}
//	submit {"job":"A"}
//	die {"job":"A","step":"a"}
//	+retry {"job":"A"}
//
// The first workflow is submitted. A step with child jobs names a later one as its task. An action
// with a plus shares the log entry of the one before it.
type script struct {
	Seed      uint64 // determines the job IDs and the start time
	Workflows []*dag.Graph
	Actions   []action
}

// action is one line of a script. One that does not apply, such as a report without a lease, is
// left out.
type action struct {
	Verb   string `json:"-"`
	Joined bool   `json:"-"`
	Job    string `json:"job,omitempty"`
	Step   string `json:"step,omitempty"`
	Item   uint64 `json:"item,omitempty"`
	Name   string `json:"name,omitempty"` // of a signal, version, queue, error type or given result
	Key    string `json:"key,omitempty"`  // of a signal
	Flag   bool   `json:"flag,omitempty"` // of the value, for conditions
	N      int64  `json:"n,omitempty"`    // the length of the value's list, a count, or units of time

	// Options of a submission, in units of time.
	Start   int64 `json:"start,omitempty"`
	Within  int64 `json:"within,omitempty"`
	Timeout int64 `json:"timeout,omitempty"`
}

func encode(v any) []byte {
	b, err := json.Marshal(v)
	if err != nil {
		panic(err)
	}
	return b
}

func (a action) String() string {
	line := strings.TrimSuffix(a.Verb+" "+string(encode(a)), " {}")
	if a.Joined {
		return "+" + line
	}
	return line
}

func (s *script) String() string {
	var b strings.Builder
	fmt.Fprintf(&b, "seed %d\n", s.Seed)
	for _, g := range s.Workflows {
		head := dag.Graph{Name: g.Name, Output: g.Output, Again: g.Again}
		fmt.Fprintf(&b, "workflow %s\n", strings.Replace(string(encode(head)), `"steps":null,`, "", 1))
		for _, step := range g.Steps {
			fmt.Fprintf(&b, "step %s\n", encode(step))
		}
	}
	for _, a := range s.Actions {
		fmt.Fprintln(&b, a)
	}
	return b.String()
}

func parseScript(text string) (*script, error) {
	s := &script{}
	for line := range strings.Lines(text) {
		verb, rest, _ := strings.Cut(strings.TrimSpace(line), " ")
		var err error
		switch {
		case verb == "" || verb == "#":
		case verb == "seed":
			s.Seed, err = strconv.ParseUint(rest, 10, 64)
		case verb == "workflow":
			s.Workflows = append(s.Workflows, &dag.Graph{})
			err = json.Unmarshal([]byte(rest), s.Workflows[len(s.Workflows)-1])
		case verb == "step" && s.Workflows != nil:
			g := s.Workflows[len(s.Workflows)-1]
			g.Steps = append(g.Steps, dag.Step{})
			err = json.Unmarshal([]byte(rest), &g.Steps[len(g.Steps)-1])
		default:
			var a action
			a.Verb, a.Joined = strings.CutPrefix(verb, "+")
			if rest != "" {
				err = json.Unmarshal([]byte(rest), &a)
			}
			s.Actions = append(s.Actions, a)
		}
		if err != nil {
			return nil, fmt.Errorf("%q: %w", line, err)
		}
	}
	return s, nil
}

func (s *script) workflow(name string) *dag.Graph {
	for _, g := range s.Workflows {
		if g.Name == name {
			return g
		}
	}
	return nil
}

func hasChildren(s *dag.Step) bool {
	return s.Kind == dag.StepJob || s.Kind == dag.StepJobs || s.Kind == dag.StepExpand
}

// link returns a workflow as it is submitted: with the graphs of its child jobs in it.
func (s *script) link(g *dag.Graph) *dag.Graph {
	linked := &dag.Graph{Name: g.Name, Output: g.Output, Again: g.Again}
	for _, step := range g.Steps {
		if step.Kind == dag.StepExpand {
			plan := dag.Const(dag.Encode(s.link(s.workflow(step.Task))))
			step.Task, step.Input = "", dag.Object(dag.Field{Name: "graph", Of: plan}, dag.Field{Name: "input", Of: step.Input})
		} else if hasChildren(&step) {
			step.Graph = dag.Encode(s.link(s.workflow(step.Task)))
		}
		linked.Steps = append(linked.Steps, step)
	}
	return linked
}
