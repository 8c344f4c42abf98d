//go:build full

package workload

import "testing"

func TestSagas_LedgerFindsEachImbalance(t *testing.T) {
	do := func(key string, after ...string) effect { return effect{Order: "o", Key: key, After: after} }
	undo := func(key string) effect { return effect{Order: "o", Key: key, Undo: true} }
	with := func(keys ...string) *receipt { return &receipt{Effects: keys} }
	for name, c := range map[string]struct {
		effects []effect
		result  *receipt
		broken  [3]int
	}{
		"success after a retry":        {[]effect{do("a"), undo("a"), do("a/1"), do("b", "a/1")}, with("a/1", "b"), [3]int{}},
		"compensated in reverse":       {[]effect{do("a"), do("b", "a"), undo("b"), undo("a")}, nil, [3]int{}},
		"repeated and late attempts":   {[]effect{do("a"), do("a"), undo("b"), undo("a"), do("b", "a")}, nil, [3]int{}},
		"result keeps a void effect":   {[]effect{do("a"), undo("a")}, with("a"), [3]int{1, 0, 0}},
		"retry reuses a void key":      {[]effect{do("a"), undo("a"), do("a")}, with("a"), [3]int{1, 0, 0}},
		"charged twice":                {[]effect{do("a"), do("a/1")}, with("a/1"), [3]int{1, 0, 0}},
		"map lost an item":             {nil, &receipt{Flaws: []string{"lost"}}, [3]int{1, 0, 0}},
		"child not compensated":        {[]effect{do("a"), do("child"), undo("a")}, nil, [3]int{0, 1, 0}},
		"compensated in forward order": {[]effect{do("a"), do("b", "a"), undo("a"), undo("b")}, nil, [3]int{0, 0, 1}},
		"built on a void effect":       {[]effect{do("a"), undo("a"), do("b", "a"), undo("b")}, nil, [3]int{0, 0, 1}},
	} {
		for i, v := range judgeSagas(c.effects, []settledOrder{{"o", c.result}}) {
			if v.Total != c.broken[i] {
				t.Errorf("%s: %q is broken %d times, want %d: %v", name, v.Rule, v.Total, c.broken[i], v.Violations)
			}
		}
	}
}
