// Package signalcheck compares the value of a signal with an example of its type.
package signalcheck

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/dag"
)

// maxDifferences limits those that an error names.
const maxDifferences = 6

// Readers returns up to limit tasks of a graph, whose workers know the types of its signals.
func Readers(g *dag.Graph, limit int) (tasks []string) {
	for _, s := range g.Steps {
		runsTask := s.Task != "" && s.Kind != dag.StepSignal
		if runsTask && len(tasks) < limit && !slices.Contains(tasks, s.Task) {
			tasks = append(tasks, s.Task)
		}
	}
	return tasks
}

// Kinds returns an error if a value, or a part of it, is another kind of JSON than in the example,
// such as a string for a boolean. It accepts null, and a value under a codec. null in the example
// accepts everything, and an empty object any object.
func Kinds(example string, value []byte) error {
	if bytes.HasPrefix(bytes.TrimSpace(value), []byte(dag.EncodedMark)) {
		return nil
	}
	return report(differences("", Decode([]byte(example)), Decode(value), false))
}

// Fields is like Kinds, but a value must have exactly the fields of the example. A job ignores a
// misspelled field, and takes a missing one or null for its zero value, which usually means "no".
func Fields(example string, value []byte) error {
	return report(differences("", Decode([]byte(example)), Decode(value), true))
}

func report(all []string) error {
	if len(all) == 0 {
		return nil
	}
	return errors.New(strings.Join(all[:min(len(all), maxDifferences)], "; "))
}

func differences(prefix string, example, value any, exact bool) (all []string) {
	if value == nil && !exact {
		return nil
	}
	if example != nil && reflect.TypeOf(example) != reflect.TypeOf(value) {
		name := cmp.Or(strings.TrimSuffix(prefix, "."), "the value")
		return []string{fmt.Sprintf("%.80s must be like %.200s", name, Encode(example))}
	}
	if list, _ := example.([]any); len(list) > 0 {
		for i, element := range value.([]any) {
			if all = differences(fmt.Sprint(prefix, i, "."), list[0], element, exact); all != nil {
				return all
			}
		}
	}
	want, _ := example.(map[string]any)
	if len(want) == 0 {
		return nil
	}
	got, _ := value.(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(want)) {
		if field, ok := got[name]; ok {
			all = append(all, differences(prefix+name+".", want[name], field, exact)...)
		} else if exact {
			all = append(all, fmt.Sprintf("the field %.80q is missing", prefix+name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(got)) {
		if _, ok := want[name]; !ok && exact {
			all = append(all, fmt.Sprintf("the job is not known to read %.80q", prefix+name))
		}
	}
	return all
}

// Decode returns nil for invalid JSON, and keeps numbers exact.
func Decode(doc []byte) (value any) {
	d := json.NewDecoder(bytes.NewReader(doc))
	d.UseNumber()
	if d.Decode(&value) != nil {
		return nil
	}
	return value
}

// Encode is the inverse of Decode.
func Encode(value any) string {
	doc, _ := json.Marshal(value) // it consists of decoded JSON
	return string(doc)
}
