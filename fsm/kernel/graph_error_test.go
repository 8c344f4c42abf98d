package kernel_test

import (
	"strings"
	"testing"

	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/fsm/fsmtest"
	"github.com/fanfold/fanfold/fsm/kernel"
)

func TestGraphError_KeepsItsTextBelowVersion5(t *testing.T) {
	large := []byte(`"` + strings.Repeat("x", dag.MaxEncoded) + `"`)
	_, decoding := dag.Decode(large)
	b := dag.NewBuilder("large")
	b.Output(b.Task("s", dag.Step{Task: "t", Input: dag.Const(large)}))
	_, building := b.Build()

	h := fsmtest.NewHarness(t)
	h.M.Opts.CheckInvariants = false // checking them would close the transaction
	const advice = " bytes, the limit is 1048576: pass large constants as the job's input"
	h.Apply(kernel.FinishUpgrade(kernel.Version4))
	if _, err := h.M.Current().Graph(kernel.GraphHashOf(large), large); err.Error() != "dag: the encoded graph has 1048578"+advice {
		t.Errorf("decoding at version 4: %v", err)
	}
	if got := h.M.Current().GraphError(building).Error(); !strings.HasPrefix(got, "dag: the graph takes 1048") || !strings.HasSuffix(got, advice) {
		t.Errorf("building at version 4: %s", got)
	}
	h.Apply(kernel.FinishUpgrade(kernel.Version5))
	for _, err := range []error{decoding, building} {
		if got := h.M.Current().GraphError(err).Error(); !strings.Contains(got, "(1 MiB): replace long runs of steps") {
			t.Errorf("at version 5: %s", got)
		}
	}
}
