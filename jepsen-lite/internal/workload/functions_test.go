//go:build full

package workload

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
)

func TestFunctions_DetectsPlantedViolations(t *testing.T) {
	for replies, broken := range map[string]bool{
		"d/a=d/a 2,d/b=d/b 1,e/c=e/c 1,d/a=d/a 2": false,
		"d/a=d/b 1,d/b=d/a 2":                     true, // swapped
		"d/a=d/a 1,d/b=d/b 3":                     true, // one was consumed twice
		"d/a=d/a 1,d/b=d/b 1":                     true, // a number was forgotten
		"d/a=d/a 2,d/a=d/a 1":                     true, // the reply has changed
	} {
		var ops []history.Op
		for reply := range strings.SplitSeq(replies, ",") {
			key, value, _ := strings.Cut(reply, "=")
			ops = append(ops, history.Op{Key: key, Value: value})
		}
		if v := judgeSlips(ops); v.Total > 0 != broken {
			t.Errorf("%s: %v", replies, v.Violations)
		}
	}
	for events, broken := range map[string]bool{
		"k/a submitted,k/b submitted,l/c submitted,l/c granted,k/a granted,k/a ended,k/b granted": false,
		"k/a submitted,k/b submitted,k/b granted":                                                 true,
		"k/a submitted,k/a ended,k/a granted":                                                     true,
	} {
		var turns []turn
		for event := range strings.SplitSeq(events, ",") {
			name, kind, _ := strings.Cut(event, " ")
			turns = append(turns, turn{name: name, event: kind})
		}
		if v := judgeTurns(turns); v.Total > 0 != broken {
			t.Errorf("%s: %v", events, v.Violations)
		}
	}
	if v := judgeRelays([]history.Op{{Value: "true"}, {Value: "false"}}); v.Total != 1 {
		t.Errorf("a changed result: %v", v.Violations)
	}
}
