package manage

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/dag/portable"
	"github.com/fanfold/fanfold/fsm/internal/refusal"
)

// listDiff is what a corrected input does to the items over which a function may loop.
type listDiff struct {
	shift     string // how items may get other positions; "" if they keep theirs
	editsItem bool   // an item of a list changes in its place
}

// compareLists compares two inputs. loops says that the function is known to have a loop. Only then do
// the members of objects count, because adding a missing member is an ordinary correction.
func compareLists(before, after []byte, loops bool) (d listDiff) {
	if isEncoded(before) != isEncoded(after) { // they have nothing in common
		return d
	}
	var docs [2]any
	for i, doc := range [][]byte{before, after} {
		decoder := json.NewDecoder(bytes.NewReader(doc))
		decoder.UseNumber()
		if decoder.Decode(&docs[i]) != nil {
			return listDiff{shift: "the old input is too large to compare"}
		}
	}
	d.shift = d.shiftAt("", docs[0], docs[1], loops && !isEncoded(before))
	return d
}

func (d *listDiff) shiftAt(path string, before, after any, loops bool) string {
	oldList, wasList := before.([]any)
	newList, isList := after.([]any)
	if wasList || isList {
		return d.shiftInList(path, oldList, newList)
	}
	oldMembers, _ := before.(map[string]any)
	newMembers, _ := after.(map[string]any)
	for _, name := range slices.Sorted(maps.Keys(oldMembers)) {
		at := path + "/" + refusal.Truncate(name, 64)
		if _, stays := newMembers[name]; !stays && loops {
			return portable.Sprintf("it lacks the member %q", at)
		}
		if how := d.shiftAt(at, oldMembers[name], newMembers[name], loops); how != "" {
			return how
		}
	}
	// A loop over the keys of a map would get one more.
	if loops && len(newMembers) > len(oldMembers) && len(oldMembers) > 1 && allAlike(newMembers) {
		return portable.Sprintf("the object at %q has further members", cmp.Or(path, "/"))
	}
	return ""
}

// allAlike reports whether an object looks like a map: its members all have one JSON type.
func allAlike(members map[string]any) bool {
	types := map[string]bool{}
	for _, member := range members { // Order-independent: it only collects a set.
		types[fmt.Sprintf("%T", member)] = true
	}
	return len(types) == 1
}

func (d *listDiff) shiftInList(path string, before, after []any) string {
	if len(before) != len(after) {
		return portable.Sprintf("the list at %q had %d items and now has %d",
			cmp.Or(path, "/"), len(before), len(after))
	}
	oldTexts, newTexts := canonical(before), canonical(after)
	replaced := map[string]bool{} // the items that have left their positions
	for n := range oldTexts {
		replaced[oldTexts[n]] = replaced[oldTexts[n]] || oldTexts[n] != newTexts[n]
	}
	for n := range oldTexts {
		if oldTexts[n] == newTexts[n] {
			continue
		}
		if replaced[newTexts[n]] {
			return portable.Sprintf("an item of the list at %q has moved to position %d", cmp.Or(path, "/"), n)
		}
		d.editsItem = true
		if how := d.shiftAt(fmt.Sprint(path, "/", n), before[n], after[n], false); how != "" {
			return how
		}
	}
	return ""
}

// canonical returns a text for each decoded value, which is equal only for equal values.
func canonical(values []any) []string {
	texts := make([]string, len(values))
	for n, v := range values {
		texts[n] = string(appendCanonical(nil, v))
	}
	return texts
}

func appendCanonical(text []byte, v any) []byte {
	switch v := v.(type) {
	case map[string]any:
		text = append(text, '{')
		for _, name := range slices.Sorted(maps.Keys(v)) {
			text = appendCanonical(appendCanonical(text, name), v[name])
		}
		return append(text, '}')
	case []any:
		text = append(text, '[')
		for _, item := range v {
			text = appendCanonical(text, item)
		}
		return append(text, ']')
	case string:
		return fmt.Appendf(text, "%d:%s", len(v), v)
	}
	return fmt.Appendf(text, "%v,", v)
}
