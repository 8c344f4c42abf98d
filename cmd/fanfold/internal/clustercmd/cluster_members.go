package clustercmd

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func clusterAddCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "add ID=RAFT/API",
		Short:   "Add a node to the cluster",
		Example: cli.Examples("fanfold cluster add n4=10.0.0.4:7401/10.0.0.4:7400"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			peer, err := cli.ParsePeer(args[0])
			if err != nil {
				return exit.With(exit.Usage, "", err)
			}
			_, err = a.Call(cmd.Context(), apiv1connect.FanfoldClient.AddNode,
				&apiv1.AddNodeRequest{Id: peer.ID, RaftAddress: peer.RaftAddress, ApiAddress: peer.APIAddress})
			return a.Done(err, "node %s added", peer.ID)
		},
	}
}

func clusterRemoveCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "remove ID",
		Short:   "Permanently remove a node from the cluster",
		Example: cli.Examples("fanfold cluster remove n3"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: a.WithClient(func(cmd *cobra.Command, client *apiclient.Client, args []string) error {
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.RemoveNode,
				&apiv1.RemoveNodeRequest{Id: args[0]})
			if err := a.Done(err, "node %s removed", args[0]); err != nil {
				return err
			}
			reportMembers(cmd.Context(), a, client, args[0])
			return nil
		}),
	}
}

func clusterTransferCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "transfer [ID]",
		Short:   "Transfer leadership to another node",
		Example: cli.Examples("fanfold cluster transfer n2"),
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			request := &apiv1.TransferLeadershipRequest{}
			if len(args) == 1 {
				request.To = args[0]
			}
			_, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.TransferLeadership, request)
			return a.Done(err, "leadership transferred")
		},
	}
}

// settleTimeout is how long a node's status may take to reflect a change of the members.
const settleTimeout = 3 * time.Second

// reportMembers says what the cluster tolerates without a node, and returns its members. The change
// has succeeded, so a status that cannot be read is no error.
func reportMembers(ctx context.Context, a *cli.App, client *apiclient.Client, removed string) []*apiv1.Node {
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	for {
		status, err := leaderStatus(ctx, client)
		if err == nil && status.GetLeaderId() != "" && findNode(status, removed) == nil {
			for _, line := range describeMembers(status) {
				a.Note("%s", line)
			}
			warnOfKeptSecret(ctx, a, client, removed)
			return status.GetNodes()
		}
		if apiclient.Sleep(ctx, replacePollInterval) != nil {
			a.Note("check with `fanfold cluster status` how many failures the cluster tolerates now")
			return nil
		}
	}
}

// warnOfKeptSecret keeps an operator from believing that a removal has locked a machine out.
func warnOfKeptSecret(ctx context.Context, a *cli.App, client *apiclient.Client, removed string) {
	if _, closed, _ := listTokens(ctx, client); closed { // without an answer, there is nothing to say
		a.Note("warning: the machine of %s still has the cluster's secret, and so full access: erase it, or evict it "+
			"by changing the secret (docs/security.md#evicting-a-compromised-machine)", removed)
	}
}

// leaderStatus prefers the leader's status, because a follower takes seconds to notice that a node
// has joined or failed.
func leaderStatus(ctx context.Context, client *apiclient.Client) (*apiv1.ClusterStatusResponse, error) {
	status, err := briefStatus(ctx, client)
	if err != nil || status.GetProxied() || status.GetLeaderId() == "" || status.GetLeaderId() == status.GetNodeId() {
		return status, err
	}
	if leader := statusAt(ctx, client, status.GetLeaderAddress()); leader.GetClusterId() == status.GetClusterId() {
		return leader, nil
	}
	return status, nil
}

// statusAt returns the brief status of the node at an address, or nil.
func statusAt(ctx context.Context, client *apiclient.Client, address string) *apiv1.ClusterStatusResponse {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	res, err := client.At(address).ClusterStatus(ctx, &apiv1.ClusterStatusRequest{Brief: true})
	if err != nil {
		return nil
	}
	return res
}

// describeMembers warns about each way in which a cluster is weaker than its operator may think.
func describeMembers(s *apiv1.ClusterStatusResponse) []string {
	quorum, _ := statusview.Protection(s)
	lines := []string{quorum.Says}
	if statusview.FailuresTolerated(s) == 0 {
		lines[0] = "warning: " + quorum.Says
	}
	var voters []string
	for _, n := range s.GetNodes() {
		if n.GetVoter() {
			voters = append(voters, n.GetId())
		}
		if !n.GetReachable() {
			lines = append(lines, fmt.Sprintf("warning: node %s is unreachable and still a member: "+
				"start it or open its ports, or run `fanfold cluster remove %[1]s` if it is permanently gone",
				n.GetId()))
		}
	}
	if n := len(voters); n%2 == 0 {
		lines = append(lines, fmt.Sprintf("warning: %d voters tolerate one failure fewer than %d, and no more than %d",
			n, n+1, n-1))
	}
	return append(lines, "the voters are "+strings.Join(voters, ", ")+": make sure that each node's --hosts or --peers lists these")
}
