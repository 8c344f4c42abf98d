package sdk_test

import (
	"testing"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk"
)

// Programs compare filters, and use them as keys: fields of other types would end that, for these and for those of the nodes.
func TestJobFilter_CanBeCompared(t *testing.T) {
	seen := map[any]bool{sdk.JobFilter{State: sdk.Running}: true, fsm.JobFilter{Workflow: "a"}: true}
	if !seen[sdk.JobFilter{State: sdk.Running}] || !seen[fsm.JobFilter{Workflow: "a"}] {
		t.Error("two equal filters are not one")
	}
}
