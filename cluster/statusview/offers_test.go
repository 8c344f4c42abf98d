package statusview

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestMissing_SaysWhatIsMeant(t *testing.T) {
	workers := []*apiv1.Worker{
		{Name: "w1", Queues: []*apiv1.QueueSlots{{Queue: "mail"}}, Kinds: []*apiv1.TaskKind{{Name: "mail.send"}}},
		{Name: "w2", Away: true, Queues: []*apiv1.QueueSlots{{Queue: "slow"}}, Kinds: []*apiv1.TaskKind{{Name: "report"}}},
	}
	for need, want := range map[Need]string{
		{"mail.send", "mail"}:  "",
		{"mail.sned", "mail"}:  `did you mean "mail.send"?`,
		{"mail.send", "mial"}:  `no connected worker serves queue "mial": did you mean "mail"?`,
		{"mail.send", "other"}: "add the queue to a worker",
		{"report", "slow"}:     `no connected worker runs task "report": the job waits`,
	} {
		if got := need.Missing(workers); (want == "" && got != "") || !strings.Contains(got, want) {
			t.Errorf("%v: %q, not %q", need, got, want)
		}
	}
}

func TestOf_HasEachNeedOnce(t *testing.T) {
	g, err := dag.Parse("w: a:task:x b:task:x c:fold:y:z")
	if err != nil {
		t.Fatal(err)
	}
	if got := NeedsOf(g); len(got) != 3 || got[0] != (Need{"x", "default"}) || got[2] != (Need{"z", "default"}) {
		t.Errorf("%v", got)
	}
	g, err = dag.Decode([]byte(`{"v": 1, "name": "w", "steps": [{"name": "a", "kind": "job", "task": "inner", "input": {"op": "input"}, "graph":
		{"v": 1, "name": "inner", "steps": [{"name": "b", "kind": "task", "task": "x", "input": {"op": "input"},
		"options": {"queue": "slow"}}], "output": {"op": "step", "step": "b"}}}],
		"output": {"op": "step", "step": "a"}}`))
	if err != nil {
		t.Fatal(err)
	}
	if got := NeedsOf(g); len(got) != 1 || got[0] != (Need{"x", "slow"}) {
		t.Errorf("of a job in the job: %v", got)
	}
}
