package signalform

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// maxDifferences limits those that an error names.
const maxDifferences = 6

// Check returns an error if a value does not have exactly the fields of an example. A job ignores a
// misspelled field, and takes the missing one for its zero value, which usually means "no". An
// example that is no object, or an empty one, accepts everything.
func Check(example string, value []byte) error {
	all := differences("", decode([]byte(example)), decode(value))
	if len(all) == 0 {
		return nil
	}
	return errors.New(strings.Join(all[:min(len(all), maxDifferences)], "; "))
}

func differences(prefix string, example, value any) (all []string) {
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
