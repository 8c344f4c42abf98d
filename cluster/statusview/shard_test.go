package statusview

import (
	"testing"

	"github.com/fanfold/fanfold/dag"
)

func TestTask_NamesAFoldNodeByLevelAndIndex(t *testing.T) {
	for shard, want := range map[uint64]string{
		0:                                    "sum",
		7:                                    "sum[7]",
		dag.Node{Level: 1}.Shard():           "sum[level 1, node 0]",
		dag.Node{Level: 3, Index: 9}.Shard(): "sum[level 3, node 9]",
	} {
		if got := TaskName("sum", shard); got != want {
			t.Errorf("shard %d is named %q, want %q", shard, got, want)
		}
	}
}
