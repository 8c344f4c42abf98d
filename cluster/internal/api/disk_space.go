package api

import (
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// smallResult is the size up to which a result is accepted however full the disks are. It takes
// about as much space as the records of its task.
const smallResult = 1 << 10

// deferResults answers the reports with large results as OVERLOADED if the disks have no room for
// them, and returns the others. A worker keeps the lease of such a task, and reports it again.
func deferResults(eng *engine.Engine, cmds []*fsmpb.Command, fences []fsm.Fence, deferred *engine.Acks) ([]*fsmpb.Command, []fsm.Fence) {
	refusal := eng.RefusesResult(false)
	if refusal == nil {
		return cmds, fences
	}
	kept := 0
	for i, c := range cmds {
		size := len(c.GetCompleteTask().GetResult().GetInline())
		for _, result := range c.GetCompleteItems().GetResults() {
			size += len(result)
		}
		for _, reply := range c.GetCompleteTask().GetReplies() {
			size += len(reply.GetValue())
		}
		if size > smallResult {
			deferred.Fences, deferred.Answers = append(deferred.Fences, fences[i]), append(deferred.Answers, fsm.Answer{Refusal: refusal})
			continue
		}
		cmds[kept], fences[kept] = c, fences[i]
		kept++
	}
	return cmds[:kept], fences[:kept]
}

// refuseChunk returns why the disks have no room for a chunk, or nil.
func refuseChunk(eng *engine.Engine, q *apiv1.PutChunkRequest) *fsm.Refusal {
	if q.GetResult() {
		return eng.RefusesResult(true)
	}
	return eng.Refuses()
}
