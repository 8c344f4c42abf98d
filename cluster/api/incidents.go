package api

import (
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// addIncidents adds the latest internal errors and repeatedly released tasks to a status.
func addIncidents(res *apiv1.ClusterStatusResponse, m *fsm.Machine, v *fsm.View) {
	all, _ := v.Incidents() // a node that is closing its state still tells its status
	for _, i := range all.Recent {
		res.InternalErrors = append(res.InternalErrors, &apiv1.InternalError{
			Index: i.Index, AtMs: i.AtMS, Action: i.Action.String(), Operation: i.Operation, Subject: i.Subject,
		})
	}
	for _, r := range m.ReleasedTasks() {
		res.ReleasedTasks = append(res.ReleasedTasks, &apiv1.ReleasedTask{Job: r.Job.String(), Step: r.Step, AtMs: r.AtMS})
	}
}
