package api

import (
	"context"
	"fmt"
	"slices"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// explainAwaits adds what only the leader's progress reports show: that a handler is blocked on
// another job, and that such handlers hold every slot which that job needs.
func (s *server) explainAwaits(ctx context.Context, eng *engine.Engine, namespace string, res *apiv1.ExplainTaskResponse) error {
	starved := res
	if i := slices.IndexFunc(res.Reasons, func(r *apiv1.Reason) bool { return r.GetProgress().GetAwaiting() != "" }); i >= 0 {
		awaited := res.Reasons[i].Progress.Awaiting
		res.Reasons = append(res.Reasons, &apiv1.Reason{Code: "AWAITING", Job: awaited,
			Text: "its handler is waiting for the result of job " + awaited + ", and keeps its slot meanwhile"})
		// The awaited job may be finished and purged, or in another namespace: then there is no more to say.
		starved, _ = viewing(s, &apiv1.ExplainTaskRequest{Id: awaited, Namespace: namespace}, explainTask)
	}
	i := slices.IndexFunc(starved.GetReasons(), func(r *apiv1.Reason) bool { return r.GetCode() == string(fsm.WhyNoFreeSlot) })
	if i < 0 {
		return nil
	}
	id, err := jobIDOf(starved.Id)
	if err != nil {
		return err
	}
	v := s.h.Machine().View()
	sessions, fences, err := v.SlotHolders(id, starved.Step)
	v.Close()
	if err != nil || len(fences) == 0 {
		return nil
	}
	said, err := eng.ProgressOf(ctx, sessions)
	if err != nil || slices.ContainsFunc(fences, func(f fsm.Fence) bool { return said[f].Awaiting == "" }) {
		return err
	}
	queue := starved.Reasons[i].Queue
	res.Reasons = slices.Insert(res.Reasons, 0, &apiv1.Reason{Code: "DEADLOCK", Queue: queue, Job: starved.Id, Text: fmt.Sprintf(
		"likely deadlock: job %s needs a slot in queue %s, and every slot is held by a task that awaits another job; "+
			"add a worker, give the awaited task a queue of its own, or run it as a child job (ThenJob)", starved.Id, queue)})
	return nil
}

// awaitedOf returns the job that a progress report says its handler awaits, or "" if that is no ID.
func awaitedOf(p *apiv1.Progress) string {
	if p.GetAwaiting() == "" {
		return ""
	}
	id, err := fsm.ParseJobID(p.GetAwaiting())
	if err != nil {
		return ""
	}
	return id.String()
}
