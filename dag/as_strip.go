package dag

import (
	"bytes"
	"encoding/json"
)

// WithoutTypes returns an encoded graph without its As, also in child workflows: the form that
// clusters below version 6 accept, in which conditions compare raw JSON. It returns nil if the
// graph has no types, or if it depends on them, through As.Strict or KindPresent.
//
// It does not validate the graph, so it also serves for one that only its types push over a limit.
func WithoutTypes(encoded []byte) []byte {
	if !bytes.Contains(encoded, []byte(`as":`)) {
		return nil
	}
	var s stripper
	if plain := s.graph(encoded, 0); s.found && !s.failed {
		return plain
	}
	return nil
}

type stripper struct{ found, failed bool }

func (s *stripper) graph(encoded []byte, depth int) []byte {
	env := envelope{Graph: new(Graph)}
	dec := json.NewDecoder(bytes.NewReader(encoded))
	dec.DisallowUnknownFields()
	if depth > MaxJobDepth || dec.Decode(&env) != nil || env.V != Version {
		s.failed = true
		return encoded
	}
	g := env.Graph
	for i := range g.Steps {
		step := &g.Steps[i]
		step.walk(s.expr)
		s.options(&step.Options)
		if step.Undo != nil {
			s.options(&step.Undo.Options)
		}
		if step.Graph != nil {
			step.Graph = s.graph(step.Graph, depth+1)
		}
	}
	g.walkFinal(s.expr)
	return Encode(g)
}

func (s *stripper) options(o *Options) {
	s.found = s.found || o.PartitionAs != nil
	o.PartitionAs = nil
}

func (s *stripper) expr(e *Expr) {
	for e.As != nil {
		s.found = true
		s.failed = s.failed || e.As.Strict || e.As.Kind == KindPresent
		if e.Op != OpAs || e.Of == nil {
			e.As = nil
			return
		}
		*e = *e.Of
	}
}
