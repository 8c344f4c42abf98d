package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) clusterUpgrade() *cobra.Command {
	return group("upgrade", "Manage rolling upgrades", a.clusterUpgradeFinish())
}

func (a *app) clusterUpgradeFinish() *cobra.Command {
	return &cobra.Command{
		Use: "finish", Short: "Enable new features once all nodes are upgraded (irreversible)", Args: arguments(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := a.client()
			if err != nil {
				return err
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.FinishUpgrade, &apiv1.FinishUpgradeRequest{})
			return a.done(err, "the cluster is at version %d", answer.GetVersion())
		},
	}
}

// upgradeLine describes an unfinished rolling upgrade, or returns "" if there is none.
func upgradeLine(s *apiv1.ClusterStatusResponse) string {
	newest, at := s.GetNewestVersion(), s.GetClusterVersion()
	if newest <= at {
		return ""
	}
	var old, silent []string
	for _, node := range s.GetNodes() {
		switch {
		case node.GetNewestVersion() == 0:
			silent = append(silent, node.GetId())
		case node.GetNewestVersion() < newest:
			old = append(old, node.GetId())
		}
	}
	state := fmt.Sprintf("the cluster is at version %d, and this node supports %d", at, newest)
	switch {
	case len(old) > 0:
		return state + "; an older binary runs on " + strings.Join(old, ", ")
	case len(silent) > 0:
		return state + "; version unknown for " + strings.Join(silent, ", ")
	}
	return state + "; all nodes are upgraded: run fanfold cluster upgrade finish"
}
