package signalform

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// maxDifferences limits those that an error names.
const maxDifferences = 6

// Check returns an error if a value does not have exactly the fields of an example. A job ignores a
// misspelled field, and takes the missing one for its zero value, which usually means "no". A value
// of another kind, such as a string for a boolean, would fail the job. null in the example accepts
// everything, and an empty object any object.
func Check(example string, value []byte) error {
	all := differences("", decode([]byte(example)), decode(value))
	if len(all) == 0 {
		return nil
	}
	return errors.New(strings.Join(all[:min(len(all), maxDifferences)], "; "))
}

func differences(prefix string, example, value any) (all []string) {
	if example != nil && reflect.TypeOf(example) != reflect.TypeOf(value) {
		name := cmp.Or(strings.TrimSuffix(prefix, "."), "the value")
		return []string{fmt.Sprintf("%.80s must be like %.200s", name, encode(example))}
	}
	if list, _ := example.([]any); len(list) > 0 {
		for i, element := range value.([]any) {
			if all = differences(fmt.Sprint(prefix, i, "."), list[0], element); all != nil {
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
			all = append(all, differences(prefix+name+".", want[name], field)...)
		} else {
			all = append(all, fmt.Sprintf("the field %.80q is missing", prefix+name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(got)) {
		if _, ok := want[name]; !ok {
			all = append(all, fmt.Sprintf("the job is not known to read %.80q", prefix+name))
		}
	}
	return all
}
