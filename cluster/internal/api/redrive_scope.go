package api

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/cluster/internal/api/convert"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/fsm/fsmpb"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// A redrive's queues are looked up in at most maxScopePages pages of the dead-letter queue.
const (
	scopePageJobs = 10_000
	maxScopePages = 10
)

// startRedriveQueues is the queue scope of a redrive.
func startRedriveQueues(e *affectedQueues, msg proto.Message) {
	filter, err := convert.ParseDeadFilter(msg.(*apiv1.StartRedriveRequest).GetFilter())
	if err == nil { // otherwise the handler reports it
		e.addDeadJobs(filter)
	}
}

// stopRedriveQueues lets a token stop only the redrives and bulk operations within its queues.
func stopRedriveQueues(e *affectedQueues, msg proto.Message) {
	stoppedQueues(e, msg)
	id, _ := convert.ParseJobID(msg.(*apiv1.StopRedriveRequest).GetId()) // the handler reports that
	all, err := e.view().Redrives(e.namespace)
	if err != nil {
		e.addAny()
	}
	for _, r := range all {
		if r.ID.String() != id.String() {
			continue
		}
		filter := new(fsmpb.DeadFilter)
		proto.Merge(filter, r.Start.GetFilter())
		afterStart := r.StartedMS + 1 // it leaves later failures alone
		filter.UntilMs = min(afterStart, cmp.Or(filter.UntilMs, afterStart))
		e.addDeadJobs(filter)
	}
}

// addDeadJobs adds the queue that a filter names, or else those in which its jobs have failed.
func (e *affectedQueues) addDeadJobs(filter *fsmpb.DeadFilter) {
	if filter.GetQueue() != "" {
		e.queues = append(e.queues, filter.GetQueue())
		return
	}
	var after fsm.DeadToken
	for range maxScopePages {
		jobs, next, err := e.view().Dead(e.namespace, filter, after, scopePageJobs)
		if err != nil {
			break
		}
		for i := range jobs {
			e.queues = append(e.queues, jobs[i].Queue)
		}
		slices.Sort(e.queues)
		e.queues = slices.Compact(e.queues)
		if next == (fsm.DeadToken{}) {
			return
		}
		after = next
	}
	e.addAny()
}
