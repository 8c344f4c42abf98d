package statusview

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// restorePause reports a restored cluster that has not been resumed.
func restorePause(s *apiv1.ClusterStatusResponse) []Check {
	if !s.GetRestorePaused() {
		return nil
	}
	advice := engine.ResumeAdvice() + " once it has a leader"
	if address := s.GetLeaderAddress(); address != "" {
		advice = engine.ResumeAdvice("--address", address)
	}
	return []Check{{
		About:  "restore",
		Result: Fail,
		Title:  "The restored cluster is paused",
		Says:   "the cluster is paused: it accepts and runs no jobs, and sends no webhooks",
		Next:   advice,
	}}
}

// PreviewResume returns what a paused cluster would do at once if it were resumed now. Nothing is
// due if the cluster is not paused.
func PreviewResume(ctx context.Context, m *fsm.Machine, now time.Time) (*apiv1.ResumeClusterResponse, error) {
	res := &apiv1.ResumeClusterResponse{Paused: m.RestorePaused()}
	for _, token := range m.Tokens().List() {
		res.Tokens = append(res.Tokens, token.Name)
	}
	return res, m.Read(ctx, func(v *fsm.View) error {
		res.ClusterId = v.ClusterID()
		if !res.Paused {
			return nil
		}
		res.RestoredFromMs = v.RestoredFromMS()
		overdue, err := v.Overdue(now.UnixMilli())
		if err != nil {
			return err
		}
		res.OverdueTimeouts = overdue.Timeouts
		res.OverdueSchedules = overdue.Schedules
		for _, t := range overdue.First {
			namespace, _, _ := v.JobHead(t.Job) // a timer that has outlived its job is listed without one
			timeout := &apiv1.OverdueTimeout{Namespace: namespace, Job: t.Job.String(), Kind: t.Kind}
			res.Timeouts = append(res.Timeouts, timeout)
		}
		endpoints, err := v.Endpoints("")
		for _, endpoint := range endpoints {
			res.PendingDeliveries += endpoint.Pending
		}
		return err
	})
}
