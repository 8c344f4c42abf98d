package runcmd

import (
	"context"
	"time"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// listLostWorkers prints the workers that were lost in the last day, with the tasks that they held.
func listLostWorkers(ctx context.Context, a *cli.App, client *apiclient.Client, namespace string) error {
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListProblems,
		&apiv1.ListProblemsRequest{Namespace: namespace, WithLostWorkers: true})
	if err != nil {
		return err
	}
	answer.Problems = nil
	return a.Printer().Message(answer, func(rows *output.Rows) {
		rows.Add("SESSION", "NAME", "LOST", "VERSION", "REQUEUED", "DEAD", "DETAILS")
		for _, w := range answer.GetLostWorkers() {
			rows.Add(w.GetSession(), w.GetName(), output.Age(w.GetLostMs(), time.Now())+" ago", output.Dash(w.GetVersion()),
				w.GetRequeued(), w.GetDead(), w.GetReason())
			for _, t := range w.GetTasks() {
				outcome := "requeued"
				if t.GetDead() {
					outcome = "dead"
				}
				rows.Add("", "", "", "", "", "", outcome+": "+statusview.LostTask(t)+" of job "+t.GetJob())
			}
		}
	})
}
