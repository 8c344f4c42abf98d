package cli

import (
	"encoding/json"
	"fmt"

	"github.com/fanfold/fanfold/dag"
)

// undoUncertain returns a graph in which each step with a compensation has undo_uncertain, as in the
// SDKs, unless its source says false. The cluster cannot do that, because a stored graph without the
// option keeps its meaning.
func undoUncertain(g *dag.Graph, source []byte) (*dag.Graph, error) {
	var written struct {
		Steps []struct {
			Name    string
			Graph   json.RawMessage
			Options struct {
				UndoUncertain *bool `json:"undo_uncertain"`
			}
		}
	}
	if err := json.Unmarshal(source, &written); err != nil {
		return nil, err
	}
	for _, w := range written.Steps {
		i, _ := g.Lookup(w.Name)
		s := &g.Steps[i]
		if s.Graph != nil {
			child, err := dag.Decode(s.Graph)
			if err == nil {
				child, err = undoUncertain(child, w.Graph)
			}
			if err != nil {
				return nil, fmt.Errorf("step %s: %w", s.Name, err)
			}
			s.Graph = dag.Encode(child)
		}
		if s.Undo == nil || w.Options.UndoUncertain != nil {
			continue
		}
		if s.Options.Settled || s.Options.Tolerant() || s.Options.Partial() {
			return nil, fmt.Errorf("the job can continue without step %s, which may have had its effect: set the "+
				"option undo_uncertain to true to compensate it then, or to false if the effect must stay", s.Name)
		}
		s.Options.UndoUncertain = true
	}
	return dag.Decode(dag.Encode(g))
}
