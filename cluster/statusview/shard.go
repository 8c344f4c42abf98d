package statusview

import (
	"fmt"
	"strconv"

	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// ShardName formats a task's position in its step: the index of a map item, or the level and index
// of a fold's node, whose shard number packs both and means nothing to a reader.
func ShardName(shard uint64) string {
	if node := dag.NodeOf(shard); node.Level > 0 {
		return fmt.Sprintf("level %d, node %d", node.Level, node.Index)
	}
	return strconv.FormatUint(shard, 10)
}

// TaskName names a task by its step and, unless it is shard 0, its position in the step.
func TaskName(step string, shard uint64) string {
	if shard == 0 {
		return step
	}
	return step + "[" + ShardName(shard) + "]"
}

// LostTask names a task that a lost worker held.
func LostTask(t *apiv1.LostTask) string {
	if t.Shard == nil {
		return t.GetTask()
	}
	return t.GetTask() + "[" + ShardName(t.GetShard()) + "]"
}
