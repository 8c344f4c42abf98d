package dag

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
)

// Version is the version of the encoded form. A graph of a later version is refused, not guessed at.
const Version = 1

// envelope is the stored form: the graph's fields behind the version.
type envelope struct {
	V int `json:"v"`
	*Graph
}

// header is as much of the stored form as every version has.
type header struct {
	V *int `json:"v"`
}

// Encode returns the one JSON form of a graph: equal graphs give equal bytes. The graph must come
// from Build, Parse or Decode; of another one with a broken constant it panics.
func Encode(g *Graph) []byte {
	var b bytes.Buffer
	enc := json.NewEncoder(&b)
	enc.SetEscapeHTML(false) // constants stay byte for byte
	if err := enc.Encode(envelope{Version, g}); err != nil {
		panic("dag: Encode of a graph that Build did not make: " + err.Error())
	}
	return bytes.TrimSuffix(b.Bytes(), []byte("\n"))
}

// Equal reports whether two graphs are the same.
func (g *Graph) Equal(h *Graph) bool {
	return bytes.Equal(Encode(g), Encode(h))
}

// Decode reads an encoded graph and checks it as Build does, with all problems in one error. It is
// strict: unknown, repeated or wrongly cased fields, another version, and steps out of order are
// refused. It sorts nothing, because the bytes are stored and compared as they came.
func Decode(data []byte) (*Graph, error) { return decode(data, 0, false) }

// decode reads a graph that is so deep in others, as the job of a step. version4 makes it reject
// what release 0.2 rejects.
func decode(data []byte, depth int, version4 bool) (*Graph, error) {
	if len(data) > MaxEncoded {
		return nil, sizeError{bytes: len(data)}
	}
	var version header
	if err := json.Unmarshal(data, &version); err != nil {
		return nil, fmt.Errorf("dag: the encoded graph is not a JSON object with a version: %w", err)
	}
	switch {
	case version.V == nil:
		return nil, errors.New(`dag: the encoded graph has no version: it must have "v":1`)
	case *version.V != Version:
		return nil, fmt.Errorf("dag: the encoded graph has version %d, and this program reads version %d: use the same release on both sides", *version.V, Version)
	}
	if err := checkKeys(newWindow(Bytes(data)), data, nil); err != nil {
		return nil, fmt.Errorf("dag: the encoded graph: %w", err)
	}
	env := envelope{Graph: new(Graph)}
	dec := json.NewDecoder(bytes.NewReader(data))
	dec.DisallowUnknownFields()
	err := dec.Decode(&env)
	if err == nil && version4 {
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
		s.Until = copyMoment(s.Until, &p, s)
	}
	g.Output, g.Again = copyExpr(g.Output, &p, output), copyAgain(g.Again, &p)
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

// checkKeys refuses what encoding/json would let pass and would not write back: a field given twice,
// or spelled in other case or with escapes. A constant's own members are the user's and are skipped.
// w reads data. all, unless it is nil, gets the names.
func checkKeys(w *window, data []byte, all map[string]bool) error {
	opened, err := w.scalarOrOpen()
	if err != nil || opened == 0 {
		return err
	}
	var seen []string // an object of the graph has a dozen fields at most
	empty, err := w.first(opened)
	for more := !empty; more && err == nil; more, err = w.separator(opened) {
		constant := false
		if opened == '{' {
			field := string(data[w.member[0]:w.member[1]])
			if slices.Contains(seen, field) || strings.Trim(field, "abcdefghijklmnopqrstuvwxyz_") != "" {
				return fmt.Errorf("the field %.80q is repeated or not in plain lower case: write each field once, as Encode does", field)
			}
			seen = append(seen, field)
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
