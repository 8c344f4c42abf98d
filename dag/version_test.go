package dag

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
)

// waits is a graph whose last step waits for n others.
func waits(t testing.TB, n int) *Graph {
	t.Helper()
	b := NewBuilder("w")
	last := Step{Task: "t", Input: Input()}
	for i := range n {
		name := fmt.Sprint(i)
		b.Task(name, Step{Task: "t", Input: Input()})
		last.After = append(last.After, name)
	}
	b.Output(b.Task("last", last))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return g
}

func forVersion1(g *Graph) error { return g.ForVersion(1, Encode(g)) }

func TestForVersion_RefusesWhatItsProgramsRefused(t *testing.T) {
	if err := forVersion1(waits(t, 1000)); err != nil {
		t.Errorf("1,000 references: %v", err)
	}
	wantProblem(t, forVersion1(waits(t, 1001)), `step "last": refers to 1001 steps, and more than 1000 need version 2 of the cluster`)

	b := NewBuilder("w")
	var all []Field
	for i := range 1001 {
		all = append(all, Field{Name: fmt.Sprint(i), Of: b.Task(fmt.Sprint(i), Step{Task: "t", Input: Input()})})
	}
	b.Output(Object(all...))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	wantProblem(t, forVersion1(g), "output: refers to 1001 steps")

	b = NewBuilder("w")
	b.Output(b.Map("m", Step{Task: "t", Input: Input(), Options: Options{RunAll: true}}))
	if g, err = b.Build(); err != nil {
		t.Fatal(err)
	}
	wantProblem(t, forVersion1(g), "run_all needs version 2")
	if err := g.ForVersion(2, Encode(g)); err != nil {
		t.Errorf("version 2 does not know run_all: %v", err)
	}
	b = NewBuilder("w")
	b.Output(b.Task("later", Step{Task: "t", Input: Input(), Options: Options{DelayMS: 1}}))
	delayed, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	wantProblem(t, delayed.ForVersion(2, Encode(delayed)), "delay_ms needs version 3")
	encoded := Encode(g)
	for _, value := range []string{"false", "null"} {
		doc := bytes.Replace(encoded, []byte(`"run_all":true`), []byte(`"run_all":`+value), 1)
		if g, err = Decode(doc); err != nil {
			t.Fatal(err)
		}
		wantProblem(t, g.ForVersion(1, doc), "run_all needs version 2")
	}
}

// TestValidate_AStepMayWaitForAllOthers builds the largest possible graph.
func TestValidate_AStepMayWaitForAllOthers(t *testing.T) {
	g, err := Decode(Encode(waits(t, MaxSteps-1)))
	if err != nil || len(g.Dependencies(MaxSteps-1)) != MaxSteps-1 {
		t.Fatal(err)
	}
}

func BenchmarkDecode_AStepThatWaitsFor(b *testing.B) {
	for _, n := range []int{1100, MaxSteps - 1} {
		b.Run(fmt.Sprint(n), func(b *testing.B) {
			doc := Encode(waits(b, n))
			b.SetBytes(int64(len(doc)))
			b.ReportAllocs()
			for b.Loop() {
				if _, err := Decode(doc); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// TestForVersion_KnowsEveryFieldThatCameLater tries each field added after version 1, including
// with its zero value.
func TestForVersion_KnowsEveryFieldThatCameLater(t *testing.T) {
	const graph = `{"v":1,"name":"w","steps":[{"name":"a","kind":"task","task":"t","input":{"op":"input"%s}%s,"options":{"queue":"q"%s}}],` +
		`"output":{"op":"step","step":"a"}}`
	ofExpr, ofStep := []string{"any", "as", "at"}, []string{"finally", "graph", "undo", "until", "when"}
	for field, since := range fieldsSince {
		if field == "is" || field == "not" || field == "graph" || field == "again" { // only in "when", or with a kind that came later
			continue
		}
		var places [3]any
		place := 2
		if slices.Contains(ofExpr, field) {
			place = 0
		} else if slices.Contains(ofStep, field) {
			place = 1
		}
		for i := range places {
			places[i] = ""
		}
		places[place] = fmt.Sprintf(`,%q:null`, field)
		doc := fmt.Appendf(nil, graph, places[:]...)
		g, err := Decode(doc)
		if err != nil {
			t.Fatalf("%s: %v", field, err)
		}
		wantProblem(t, g.ForVersion(since-1, doc), fmt.Sprintf("%s needs version %d", field, since))
		if err := g.ForVersion(since, doc); err != nil {
			t.Errorf("version %d does not know %s: %v", since, field, err)
		}
	}
	b := NewBuilder("w")
	b.Output(b.Signal("wait", Step{Task: "yes", Input: Input()}))
	g, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	wantProblem(t, g.ForVersion(2, Encode(g)), `step "wait": the kind signal needs version 3`)
}
