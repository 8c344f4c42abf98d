package dag

import (
	"strings"
	"testing"
)

func TestSuits_AValueThatCannotDecideIsNamed(t *testing.T) {
	g, err := Decode([]byte(`{"v": 1, "name": "w", "output": {"op": "step", "step": "pay"}, "steps": [
		{"name": "said", "kind": "signal", "task": "said", "input": {"op": "input"}},
		{"name": "again", "kind": "signal", "task": "said", "input": {"op": "input"},
			"when": [{"of": {"op": "pick", "of": {"op": "step", "step": "said"}, "at": "/timed_out"}, "is": [true]}]},
		{"name": "pay", "kind": "task", "task": "pay", "input": {"op": "input"}, "when": [
			{"of": {"op": "pick", "of": {"op": "first", "any": [{"op": "step", "step": "again"}, {"op": "step", "step": "said"}]},
				"at": "/value/yes"}, "is": [true]}]}]}`))
	if err != nil {
		t.Fatal(err)
	}
	for value, want := range map[string]string{
		`{"yes": true}`:             "",
		`{"yes": false, "why": ""}`: "",
		`{}`:                        "",
		`{"$encoded": "x"}`:         "",
		`{"yes": "true"}`:           `signal said: its field yes must be true or false, but is the string "true"`,
		`true`:                      `signal said: its value must be an object with the field "yes", but is true`,
		`null`:                      "but is null",
	} {
		if err := g.Suits("said", []byte(value)); (err == nil) != (want == "") || (err != nil && !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v, not %q", value, err, want)
		}
		if err := g.Suits("other", []byte(value)); err != nil {
			t.Errorf("%s for another signal: %v", value, err)
		}
	}
}
