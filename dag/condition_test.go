package dag

import (
	"bytes"
	"errors"
	"strings"
	"testing"
)

// run is a Resolver of a job whose input is a document and whose steps have results; those without
// were skipped.
type run struct {
	input   string
	results map[string]string
	g       *Graph
}

func (r run) Document(e *Expr) (Document, error) {
	switch e.Op {
	case OpInput:
		return Bytes(r.input), nil
	case OpConst:
		return Bytes(e.Value), nil
	}
	if doc, ok := r.results[e.Step]; ok {
		return Bytes(doc), nil
	}
	return nil, errors.New("it has no result")
}

func (r run) Elements(*Expr) (Elements, error) { return nil, errors.New("no map") }
func (r run) IsList(*Expr) bool                { return false }

func (r run) Skipped(id StepID) bool {
	_, ok := r.results[r.g.Step(id).Name]
	return !ok
}

func TestRender_FirstTakesWhatIsThere(t *testing.T) {
	b := NewBuilder("w")
	yes := b.Task("yes", Step{Task: "t", Input: Input()})
	no := b.Task("no", Step{Task: "t", Input: Input()})
	b.Output(Object(
		Field{"taken", First(yes, no)},
		Field{"part", Pick(First(yes, no), "/a/1")},
		Field{"nothing", Pick(Input(), "/b")},
		Field{"never", First(yes)},
		Field{"or", First(yes, Const([]byte(`7`)))},
		Field{"skipped", yes},
		Field{"flat", Flatten(Pick(no, "/lists"))},
	))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	var out bytes.Buffer
	r := run{input: `{"a":0}`, results: map[string]string{"no": `{"a":[1, {"x": 2}],"lists":[[1],[],[2]]}`}, g: g}
	if err := Render(&out, &g.Output, r); err != nil {
		t.Fatal(err)
	}
	const want = `{"taken":{"a":[1, {"x": 2}],"lists":[[1],[],[2]]},"part":{"x": 2},"nothing":null,"never":null,"or":7,"skipped":null,"flat":[1,2]}`
	if out.String() != want {
		t.Errorf("got  %s\nwant %s", &out, want)
	}
	list := Pick(no, "/lists")
	list.Of.id = 1
	n, _, err := make(Counts).Count(&list, r)
	if n != 3 || err != nil {
		t.Errorf("a picked list has %d items, %v", n, err)
	}
}

func TestCondition(t *testing.T) {
	for _, c := range []struct {
		value string
		is    string // with spaces between
		not   bool
		want  string
	}{
		{`true`, `true`, false, "true"},
		{` false `, `true`, false, "false"},
		{`false`, `true`, true, "true"},
		{`null`, `true`, false, "false"},
		{`"a\u0062"`, `"x" "ab"`, false, "true"},
		{`12`, `1 2`, false, "false"},
		{`12`, `12`, true, "false"},
		{`"12"`, `12`, false, "false"},
		{`{"a":1}`, `1`, false, "decide by a string, a number, true or false"},
		{`{"$encoded":"aes-gcm","data":""}`, `1`, false, "the cluster cannot decide by it"},
		{`"` + strings.Repeat("x", maxConditionValue) + `"`, `1`, false, "too long to decide by"},
	} {
		w := Condition{Of: Input(), Not: c.not}
		for is := range strings.FieldsSeq(c.is) {
			w.Is = append(w.Is, Raw(is))
		}
		got := "false"
		holds, err := w.Holds(run{input: c.value})
		if holds {
			got = "true"
		}
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%.40s of %.40s: got %s, want %s", &w, c.value, got, c.want)
		}
	}
}

func TestBuild_RefusesChoicesThatCannotBe(t *testing.T) {
	for want, step := range map[string]Step{
		"use a string, a number, true, false or null": {Task: "t", Input: Input(), When: []Condition{{Of: Input(), Is: []Raw{Raw(`{}`)}}}},
		"give it 1 to":               {Task: "t", Input: Input(), When: []Condition{{Of: Input()}}},
		"a condition without":        {Task: "t", Input: Input(), When: []Condition{{Is: []Raw{Raw(`1`)}}}},
		"reads the step \"x\"":       {Task: "t", Input: Input(), When: []Condition{{Of: Result("x"), Is: []Raw{Raw(`1`)}}}},
		"is no JSON pointer":         {Task: "t", Input: Pick(Input(), "a")},
		"takes at least one value":   {Task: "t", Input: First()},
		"within_ms, late_fails":      {Task: "t", Input: Input(), Options: Options{WithinMS: 1}},
		"undone by the task \"a b\"": {Task: "t", Input: Input(), Undo: &Undo{Task: "a b"}},
	} {
		b := NewBuilder("w")
		b.Output(b.Task("s", step))
		_, err := b.Build()
		wantProblem(t, err, want)
	}
}
