//go:build full

package workload

import "testing"

func TestSignals_DetectsPlantedViolations(t *testing.T) {
	sent := []accepted{{"s", "a", 1}, {"s", "b", 2}, {"j", "c", 3}}
	told := map[string]bool{"a": true, "c": true}
	for name, c := range map[string]struct {
		sent   []accepted
		heard  []listened
		told   map[string]bool
		broken [3]int
	}{
		"nothing":                      {sent, []listened{{"1", []string{"a", "c", "b"}}}, told, [3]int{}}, // in order at each address
		"taken twice by one":           {sent, []listened{{"1", []string{"a", "a", "b"}}}, told, [3]int{1, 0, 0}},
		"taken by two":                 {sent, []listened{{"1", []string{"a", "b", "c"}}, {"2", []string{"c"}}}, told, [3]int{1, 0, 0}},
		"out of order":                 {sent, []listened{{"1", []string{"b", "a", "c"}}}, told, [3]int{0, 1, 0}},
		"invented":                     {sent, []listened{{"1", []string{"a", "b", "x"}}}, told, [3]int{1, 0, 0}},
		"accepted twice":               {append([]accepted{{"s", "b", 1}}, sent...), nil, told, [3]int{1, 0, 0}},
		"acknowledged, and not in log": {sent[:1], nil, told, [3]int{0, 0, 1}},
	} {
		for i, v := range judgeSignals(c.sent, c.heard, c.told) {
			if v.Total != c.broken[i] {
				t.Errorf("%s: %q is broken %d times, want %d: %v", name, v.Rule, v.Total, c.broken[i], v.Violations)
			}
		}
	}
}
