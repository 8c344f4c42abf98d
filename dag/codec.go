package dag

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"

	"github.com/fanfold/fanfold/dag/portable"
)

// Version is the version of the encoded form. Decode rejects any other.
const Version = 1

// envelope is the stored form: the version, followed by the graph's fields.
type envelope struct {
	V int `json:"v"`
	*Graph
}

// header is the part of the stored form that is the same in every version.
type header struct {
	V *int `json:"v"`
}

// Encode returns the canonical JSON form of a graph: equal graphs give equal bytes. The graph must
// come from Build, Parse or Decode. Encode panics if a constant is not valid JSON.
func Encode(g *Graph) []byte {
	data, err := portable.MarshalVerbatim(envelope{Version, g}) // constants stay byte for byte
	if err != nil {
		panic("dag: Encode of a graph that Build did not make: " + err.Error())
	}
	return data
}

// Equal reports whether two graphs are the same.
func (g *Graph) Equal(h *Graph) bool {
	return bytes.Equal(Encode(g), Encode(h))
}

// Decode parses an encoded graph and validates it as Build does, with all problems in one error. It
// is strict: it rejects unknown, repeated or wrongly cased fields, other versions, and steps that
// are out of order. It does not sort the steps, because the bytes are stored and compared as
// submitted.
func Decode(data []byte) (*Graph, error) { return decode(data, 0, false) }

// decode is Decode for a child workflow that is nested depth levels deep. version4 makes it also
// reject what release 0.2 rejects.
func decode(data []byte, depth int, version4 bool) (*Graph, error) {
	if len(data) > MaxEncoded {
		return nil, sizeError{bytes: len(data)}
	}
	var version header
	if err := json.Unmarshal(data, &version); err != nil {
		return nil, fmt.Errorf("dag: the encoded graph is not a JSON object with a version: %w", explain[header](err, data, false))
	}
	switch {
	case version.V == nil:
		return nil, errors.New(`dag: the encoded graph has no version: it must have "v":1`)
	case *version.V != Version:
		return nil, fmt.Errorf("dag: the encoded graph has version %d, and this program reads version %d: "+
			"use the same release on both sides", *version.V, Version)
	}
	if err := checkKeys(newWindow(Bytes(data)), data, nil); err != nil {
		return nil, fmt.Errorf("dag: the encoded graph: %w", err)
	}
	env := envelope{Graph: new(Graph)}
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	err := dec.Decode(&env)
	if err != nil {
		err = explain[envelope](err, data, true)
	} else if version4 {
		err = rejectLaterField(json.NewDecoder(bytes.NewReader(data)))
	}
	if err != nil {
		return nil, fmt.Errorf("dag: the encoded graph: %w", err)
	}
	return env.Graph.finish(depth, version4)
}

// finish checks and links a decoded graph.
func (g *Graph) finish(depth int, version4 bool) (*Graph, error) {
	p := problems{version4: version4}
	for i := range g.Steps {
		s := &g.Steps[i]
		s.Input, s.When = copyExpr(s.Input, &p, s), copyConditions(s.When, &p, s)
		s.Until = copyUntil(s.Until, &p, s)
	}
	g.Output, g.Again = copyExpr(g.Output, &p, outputPlace), copyAgain(g.Again, &p)
	if err := p.join(); err != nil {
		return nil, err
	}
	validate(g, &p, depth)
	checkOrder(g, &p)
	if err := p.join(); err != nil {
		return nil, err
	}
	g.link()
	return g, nil
}

// checkKeys rejects field names that encoding/json would accept but not reproduce: duplicates, and
// names in another case or with escapes. It skips the members of constants, which are user data. w
// must be a window over data. If all is not nil, checkKeys adds every field name to it.
func checkKeys(w *window, data []byte, all map[string]bool) error {
	opened, err := w.scalarOrOpen()
	if err != nil || opened == 0 {
		return err
	}
	seen := make(map[string]bool) // a list would make a malformed object with many fields quadratic
	empty, err := w.first(opened)
	for more := !empty; more && err == nil; more, err = w.separator(opened) {
		constant := false
		if opened == '{' {
			field := string(data[w.member[0]:w.member[1]])
			if seen[field] || strings.Trim(field, "abcdefghijklmnopqrstuvwxyz_") != "" {
				return portable.Errorf("the field %.80q is repeated or not in plain lower case: write each field once, as Encode does", field)
			}
			seen[field] = true
			constant = field == "value"
			if all != nil {
				all[field] = true
			}
		}
		if constant {
			err = w.value(0)
		} else {
			err = checkKeys(w, data, all)
		}
		if err != nil {
			return err
		}
	}
	return err
}

// sizeError reports an encoded graph of more than MaxEncoded bytes.
type sizeError struct {
	bytes int
	steps int // 0 if the graph was not decoded
}

func (e sizeError) Error() string {
	steps := ""
	if e.steps > 0 {
		steps = fmt.Sprintf(" in %d steps", e.steps)
	}
	return fmt.Sprintf("dag: the encoded graph has %d bytes%s, the limit is %d (1 MiB): replace long runs of steps with "+
		"a map or child workflows, and pass large constants as the job's input", e.bytes, steps, MaxEncoded)
}

// Version4 returns the text that clusters below version 5 store. It must not change.
func (e sizeError) Version4() string {
	if e.steps > 0 {
		return fmt.Sprintf("dag: the graph takes %d bytes, the limit is %d: pass large constants as the job's input", e.bytes, MaxEncoded)
	}
	return fmt.Sprintf("dag: the encoded graph has %d bytes, the limit is %d: pass large constants as the job's input", e.bytes, MaxEncoded)
}
