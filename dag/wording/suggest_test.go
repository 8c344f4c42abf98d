package wording

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
)

func TestSuggestField_IsFoundAtEveryDepthOfAGraph(t *testing.T) {
	const graph = `{"v":1,"name":"a","steps":[{"name":"a","kind":"task","task":"t","input":{"op":"input"},
		"options":{"queue":"q","retry":{"max_attempts":3}}}],"output":{"op":"step","step":"a"}}`
	if _, err := dag.Decode([]byte(graph)); err != nil {
		t.Fatal(err)
	}
	for right, wrong := range map[string]string{"steps": "step", "kind": "knd", "queue": "queu", "max_attempts": "attempts", "output": "ouput"} {
		_, err := dag.Decode([]byte(strings.Replace(graph, `"`+right+`":`, `"`+wrong+`":`, 1)))
		if err == nil || SuggestField(err) != `: did you mean "`+right+`"?` {
			t.Errorf("%s: %v%s", wrong, err, SuggestField(err))
		}
	}
	_, err := dag.Decode([]byte(`{"v":1,"colour":"blue"}`))
	if got := SuggestField(err); got != "" {
		t.Errorf("%v%s", err, got)
	}
}
