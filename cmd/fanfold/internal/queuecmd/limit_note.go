package queuecmd

import (
	"context"
	"fmt"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// noteUnmatched warns of each limit of a namespace whose task or queue no worker knows. That is no
// error, because the workers may start later. It prints nothing if they cannot be listed.
func noteUnmatched(ctx context.Context, a *cli.App, client *apiclient.Client, limits ...*apiv1.LimitStatus) {
	if len(limits) == 0 {
		return
	}
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListWorkers,
		&apiv1.ListWorkersRequest{Namespace: limits[0].GetLimit().GetNamespace()})
	if err != nil {
		return
	}
	for _, s := range limits {
		if note := statusview.UnmatchedLimit(s.GetLimit(), answer.GetWorkers()); note != "" {
			fmt.Fprintln(a.Err, "note:", note)
		}
	}
}
