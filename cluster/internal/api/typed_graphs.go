package api

import (
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// useTypedGraphs replaces the graphs of a request with their typed forms, which SDKs of release 0.9
// send beside plain ones. It must precede authorization, which reads the graphs.
func useTypedGraphs(msg any) {
	use := func(graph, typed *[]byte) {
		if len(*typed) > 0 {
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
