package clustercmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/engine"
	"github.com/fanfold/fanfold/fsm"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func clusterUpgradeCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("upgrade", "Manage rolling upgrades", clusterUpgradeFinishCmd(a))
	cmd.Example = cli.Examples("fanfold cluster upgrade finish")
	return cmd
}

func clusterUpgradeFinishCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "finish",
		Short:   "Enable new features once all nodes are upgraded (irreversible)",
		Example: cli.Examples("fanfold cluster upgrade finish"),
		Args:    cli.Args(cobra.NoArgs),
		RunE: a.WithClient(func(cmd *cobra.Command, client *apiclient.Client, _ []string) error {
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.FinishUpgrade,
				&apiv1.FinishUpgradeRequest{})
			if err == nil {
				err = checkFinished(cmd.Context(), client, answer.GetVersion())
			}
			if err == nil && answer.GetVersion() < fsm.Version {
				a.Note("warning: no node runs this release, which supports version %d: "+
					"restart the nodes with it, then finish the upgrade", fsm.Version)
			}
			return a.Done(err, "the cluster is at version %d", answer.GetVersion())
		}),
	}
}

// checkFinished fails if a member supports a later version than the leader has reached. A leader
// that was not upgraded itself finds no older member, and so reports success.
func checkFinished(ctx context.Context, client *apiclient.Client, reached uint32) error {
	status, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ClusterStatus, &apiv1.ClusterStatusRequest{})
	if err != nil {
		return fmt.Errorf("the cluster is at version %d, but the versions of its nodes are unknown: %w", reached, err)
	}
	if newest := newestVersion(status); newest > reached {
		return exit.With(exit.Conflict, "upgrade the leader, then finish the upgrade",
			fmt.Errorf("the leader runs an older version, so the cluster is at version %d, not %d", reached, newest))
	}
	return nil
}

// newestVersion returns the highest cluster version that any member is known to support.
func newestVersion(s *apiv1.ClusterStatusResponse) uint32 {
	newest := s.GetNewestVersion()
	for _, node := range s.GetNodes() {
		newest = max(newest, node.GetNewestVersion())
	}
	return newest
}

// upgradeLine describes an unfinished rolling upgrade, or returns "" if there is none.
func upgradeLine(s *apiv1.ClusterStatusResponse) string {
	newest, at := newestVersion(s), s.GetClusterVersion()
	if newest <= at || (s.GetAppliedIndex() == 0 && len(s.GetNodes()) == 0) { // an empty node does not know the version
		return ""
	}
	if at < engine.MinVersion && mayBeBehind(s) {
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
	state := fmt.Sprintf("the cluster is at version %d, and the newest binary supports %d", at, newest)
	if at < engine.MinVersion {
		state += fmt.Sprintf("; this release runs no jobs below version %d", engine.MinVersion)
	}
	switch {
	case len(old) > 0:
		return state + "; an older binary runs on " + strings.Join(old, ", ")
	case len(silent) > 0:
		return state + "; version unknown for " + strings.Join(silent, ", ")
	}
	return state + "; all nodes are upgraded: run fanfold cluster upgrade finish"
}

// mayBeBehind reports whether a status is that of a follower which has not applied all that its
// leader has. One that is replaying the log reports the old versions that it passes through.
func mayBeBehind(s *apiv1.ClusterStatusResponse) bool {
	for _, node := range s.GetNodes() {
		if node.GetLeader() && node.GetAppliedIndex() > s.GetAppliedIndex() {
			return true
		}
	}
	return false
}
