package sdk

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
)

func TestJobError_NamesAFoldNodeByLevelAndIndex(t *testing.T) {
	err := &JobError{Job: "J", State: Failure, Step: "sum", Shard: dag.Node{Level: 1}.Shard(), Message: "overflow"}
	if want := "job J failed at step sum[level 1, node 0]: overflow"; err.Error() != want {
		t.Errorf("got %q, want %q", err, want)
	}
}
