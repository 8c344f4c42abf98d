package sdk_test

import (
	"testing"

	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk"
)

// Applications compare filters and use them as map keys, so all their fields must stay comparable.
func TestJobFilter_CanBeCompared(t *testing.T) {
	seen := map[any]bool{sdk.JobFilter{State: sdk.Running}: true, fsm.JobFilter{Workflow: "a"}: true}
	if !seen[sdk.JobFilter{State: sdk.Running}] || !seen[fsm.JobFilter{Workflow: "a"}] {
		t.Error("two equal filters are not one")
	}
}
