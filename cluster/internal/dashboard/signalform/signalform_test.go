package signalform

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk"
)

type decision struct {
	Yes    bool   `json:"yes"`
	Plan   string `json:"plan"`
	Urgent bool   `json:"urgent,string"`
}

// The graphs come from the SDK, so that the test follows the expressions that it really writes.
func TestInfer_FindsWhatTheGraphReads(t *testing.T) {
	type received = sdk.Received[decision]
	type ref = sdk.Ref[received]
	signal := sdk.NewSignal[decision]("decided")
	pay := sdk.Declare[int, int]("pay")
	skip := sdk.Declare[int, int]("skip")
	branch := func(field func(*received) *bool) func(ref) sdk.Ref[int] {
		return func(r ref) sdk.Ref[int] { return sdk.If(sdk.Pick(r, field), sdk.Const(r, 1), pay, skip) }
	}
	for name, c := range map[string]struct {
		build            func(ref) sdk.Ref[int]
		example, answers string
	}{
		"if": {
			build:   branch(func(r *received) *bool { return &r.Value.Yes }),
			example: `{"yes":false}`, answers: `Yes={"yes":true} No={"yes":false}`,
		},
		"quoted": {
			build:   branch(func(r *received) *bool { return &r.Value.Urgent }),
			example: `{"urgent":"false"}`, answers: `urgent={"urgent":"true"} not urgent={"urgent":"false"}`,
		},
		"timeout": {build: branch(func(r *received) *bool { return &r.TimedOut })},
		"switch": {
			build: func(r ref) sdk.Ref[int] {
				plan := sdk.Pick(r, func(r *received) *string { return &r.Value.Plan })
				return sdk.Switch(plan, sdk.Const(r, 1), skip, sdk.On("pro", pay))
			},
			example: `{"plan":""}`, answers: `pro={"plan":"pro"} None={"plan":""}`,
		},
		"task": {
			build:   func(r ref) sdk.Ref[int] { return sdk.Then(r, sdk.Declare[received, int]("record")) },
			example: `{"plan":"","yes":false}`, answers: `Answer={"plan":"","yes":false}`,
		},
	} {
		w := sdk.NewWorkflow(name, func(in sdk.Ref[int]) sdk.Ref[int] { return c.build(sdk.AwaitSignal(in, signal)) })
		graph, err := dag.Decode(w.Graph())
		if err != nil {
			t.Fatal(err)
		}
		inputOf := func(task string) string {
			if task != "record" {
				t.Errorf("%s: looked up %s, which does not receive the signal", name, task)
			}
			return `{"value":{"yes":false,"plan":""},"by":""}`
		}
		form := Infer(graph, "decided", "", inputOf)
		example := strings.Join(strings.Fields(form.Example), "")
		if example != c.example || strings.ReplaceAll(form.Answers, "\n", " ") != c.answers {
			t.Errorf("%s: got %+v, want %s and %s", name, form, c.example, c.answers)
		}
		for line := range strings.Lines(form.Answers) {
			_, value, _ := strings.Cut(line, "=")
			if err := graph.Suits("decided", []byte(value)); err != nil {
				t.Errorf("%s: the cluster would reject %s: %v", name, line, err)
			}
		}
		if other := Infer(graph, "other", "", inputOf); other != (Form{}) {
			t.Errorf("%s: another signal has the form %+v", name, other)
		}
	}
}

func TestInfer_DoesNotInflateADeepExample(t *testing.T) {
	deep := "[1e999," + strings.Repeat("[", 1000) + strings.Repeat("]", 1001)
	for declared, want := range map[string]string{deep: deep, "[1]": "[\n  1\n]"} {
		if got := Infer(new(dag.Graph), "ok", declared, nil).Example; got != want {
			t.Errorf("the example has %d bytes, want %d", len(got), len(want))
		}
	}
}
