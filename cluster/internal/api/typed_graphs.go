package api

import (
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// useTypedGraphs replaces the graphs of a request with their typed forms, if the cluster's version
// allows them. It must precede authorization, which reads the graphs. Nothing else reads a typed
// form, so a follower that is behind leaves the choice to the leader.
func (s *server) useTypedGraphs(msg any) {
	use := func(graph, typed *[]byte) {
		if len(*typed) > 0 && s.host.Machine().Version() >= fsm.VersionTypedValues {
			*graph, *typed = *typed, nil
		}
	}
	switch q := msg.(type) {
	case *apiv1.SubmitJobsRequest:
		for _, j := range q.GetJobs() {
			if j != nil {
				use(&j.Graph, &j.TypedGraph)
			}
		}
	case *apiv1.SetScheduleRequest:
		if q.GetSchedule() != nil {
			use(&q.Schedule.Graph, &q.Schedule.TypedGraph)
		}
	case *apiv1.SetWebhookRequest:
		if q.GetSource() != nil {
			use(&q.Source.Graph, &q.Source.TypedGraph)
		}
	case *apiv1.CreateBatchRequest:
		for _, c := range []*apiv1.BatchCallback{q.GetOnSuccess(), q.GetOnComplete(), q.GetOnDeath()} {
			if c != nil {
				use(&c.Graph, &c.TypedGraph)
			}
		}
	}
}
