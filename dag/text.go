package dag

import (
	"fmt"
	"slices"
	"strings"
)

// Parse creates a graph from its text form. It reports the errors of all steps and edges together.
//
// The text form has two lines, and is meant for tests and documentation:
//
//	wordcount: plan:task:wc.plan count:map merge:fold
//	plan < count < merge, plan << merge
//
// The first line has the workflow's name and its steps. A step is name:kind, followed by :task if
// the task's name differs from the step's, and then by :merge for a fold with a merge task. In the
// second line, a < b means that b reads the result of a, and a << b that b only runs after a. a < b
// < c is short for a < b, b < c. The line may be omitted if there are no edges.
//
// A step that reads no result gets the job's input. A step that reads one gets that result, and a
// step that reads several gets an object with one member per step. By the same rule, the job
// returns the results that no step reads. The text form cannot express options or other
// expressions; String shows only which steps they refer to.
func Parse(text string) (*Graph, error) {
	first, second, _ := strings.Cut(strings.TrimSpace(text), "\n")
	name, list, ok := strings.Cut(first, ":")
	var p problems
	if !ok {
		p.addf(nil, "the first line has no colon: write \"name: step:kind step:kind\"")
		return nil, p.join()
	}
	var steps []Step
	for word := range strings.FieldsSeq(list) {
		part := strings.Split(word, ":")
		if len(part) < 2 || len(part) > 4 {
			p.addf(nil, "%.80q is not a step: write name:kind, name:kind:task or name:fold:task:merge", word)
			continue
		}
		s := Step{Name: part[0], Kind: StepKind(part[1]), Task: part[0]}
		if len(part) > 2 {
			s.Task = part[2]
		}
		if len(part) > 3 {
			s.Merge = part[3]
		}
		steps = append(steps, s)
	}
	takes, taken := parseEdges(second, steps, &p)
	if err := p.join(); err != nil {
		return nil, err
	}
	b := NewBuilder(strings.TrimSpace(name))
	var last []string
	for _, s := range steps {
		s.Input = resultsOf(takes[s.Name])
		b.steps = append(b.steps, s)
		if !taken[s.Name] {
			last = append(last, s.Name)
		}
	}
	b.Output(resultsOf(last))
	return b.Build()
}

// parseEdges adds the edges a << b to the steps, and returns the edges a < b.
func parseEdges(line string, steps []Step, p *problems) (takes map[string][]string, taken map[string]bool) {
	takes, taken = map[string][]string{}, map[string]bool{}
	if strings.TrimSpace(line) == "" {
		return takes, taken
	}
	for chain := range strings.SplitSeq(line, ",") {
		words := strings.Fields(chain)
		if len(words) < 3 || len(words)%2 == 0 {
			p.addf(nil, "%.80q is not a chain of edges: write a < b, with space around the sign", strings.TrimSpace(chain))
			continue
		}
		for i := 0; i+2 < len(words); i += 2 {
			from, sign, to := words[i], words[i+1], words[i+2]
			at := slices.IndexFunc(steps, func(s Step) bool { return s.Name == to })
			switch {
			case at < 0:
				p.addf(nil, "the edge %s %s %s leads to no step: add %s to the first line", from, sign, to, to)
			case sign == "<":
				takes[to] = append(takes[to], from)
				taken[from] = true
			case sign == "<<":
				steps[at].After = append(steps[at].After, from)
			default:
				p.addf(nil, "%.80q is not an edge: write < for a value, << for order only", sign)
			}
		}
	}
	return takes, taken
}

func resultsOf(steps []string) Expr {
	switch len(steps) {
	case 0:
		return Input()
	case 1:
		return Result(steps[0])
	}
	all := Expr{Op: OpObject}
	for _, s := range steps {
		all.Fields = append(all.Fields, Field{Name: s, Of: Result(s)})
	}
	return all
}

// String returns the text form of the graph's structure. Parse turns it into a graph with the same
// names, kinds, tasks and edges.
func (g *Graph) String() string {
	var b strings.Builder
	b.WriteString(g.Name + ":")
	for i := range g.Steps {
		s := &g.Steps[i]
		fmt.Fprintf(&b, " %s:%s", s.Name, s.Kind)
		if s.Task != s.Name || s.Merge != "" {
			b.WriteString(":" + s.Task)
		}
		if s.Merge != "" {
			b.WriteString(":" + s.Merge)
		}
	}
	if edges := g.edges(); len(edges) > 0 {
		b.WriteString("\n" + strings.Join(edges, ", "))
	}
	return b.String()
}

// edges formats the edges as chains, ordered by their target step. An edge extends the last chain
// if that chain ends at the edge's source.
func (g *Graph) edges() []string {
	var chains []string
	end := ""
	edge := func(from, sign, to string) {
		if from == end {
			chains[len(chains)-1] += " " + sign + " " + to
		} else {
			chains = append(chains, from+" "+sign+" "+to)
		}
		end = to
	}
	for i := range g.Steps {
		s := &g.Steps[i]
		seen := map[string]bool{}
		s.walk(func(e *Expr) {
			if e.Op == OpStep && !seen[e.Step] {
				seen[e.Step] = true
				edge(e.Step, "<", s.Name)
			}
		})
		for _, name := range s.After {
			edge(name, "<<", s.Name)
		}
	}
	return chains
}
