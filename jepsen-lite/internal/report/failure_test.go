//go:build full

package report

import (
	"fmt"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/jepsen-lite/internal/diagnosis"
	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
)

func TestPrintVerdict_TheFailureOfAnApplicationFitsOnAScreen(t *testing.T) {
	const important = "order 5 was charged twice"
	check := evidence.Verdict{ID: checkID, Broken: "the check failed", Count: 1}
	check.Violate(strings.Repeat("noise\n", 50) + important + strings.Repeat("\nnoise", 50))
	failed := evidence.Verdict{ID: "Y2", Broken: "jobs failed", Count: 100}
	x := new(diagnosis.Explanation)
	for i := range 100 {
		failed.Violate(fmt.Sprint("job ", i))
		x.Named = append(x.Named, diagnosis.History{
			ID: fsm.JobID{byte(i)}, Mention: "order 5", Line: important, Sentences: []string{"a", "b"},
		})
	}
	var out strings.Builder
	run := Run{Jobs: []Figure{}, Verdicts: []evidence.Verdict{check, failed}, Story: x, Shrink: "the command"}
	PrintVerdict(&out, run, "dir")
	if got := strings.Count(out.String(), "\n"); got > 25 {
		t.Errorf("got %d lines, want at most 25:\n%s", got, &out)
	}
	wants := []string{"\n    " + important, "98 more lines in the report", "\nFAILED: ", "shrink:    the command"}
	for _, want := range wants {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in:\n%s", want, &out)
		}
	}
}
