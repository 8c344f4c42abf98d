//go:build full

package operatortest

import (
	"strconv"
	"strings"
	"testing"
)

// processSeeds are the plans that run on real processes.
const processSeeds = "2,12,16"

func TestProcessSeeds_CoverEveryProcedureAndFault(t *testing.T) {
	seen := map[any]bool{}
	for text := range strings.SplitSeq(processSeeds, ",") {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		plan := NewPlan(seed)
		seen[plan.ShortLog] = true
		for _, step := range plan.Steps {
			seen[step.Procedure] = true
			seen[step.Fault.Kind] = true
			seen[step.Fault.Victim] = true
		}
	}
	for _, want := range []any{
		Grow, Add, Replace, Remove, LoseDisk, Maintain, Move, MoveAll, Renew, RotateCA, RotateTokens,
		RestoreAll, RestoreOne, Kill, Freeze, Cut, PowerLoss, Leader, Subject, Anyone, Everyone, true, false,
	} {
		if !seen[want] {
			t.Errorf("no plan has the %T %v: choose other seeds", want, want)
		}
	}
}
