package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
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
			client, err := a.Client()
			if err != nil {
				return err
			}
			_, err = apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.AddNode,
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
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			_, err = apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.RemoveNode,
				&apiv1.RemoveNodeRequest{Id: args[0]})
			return a.Done(err, "node %s removed", args[0])
		},
	}
}

func clusterTransferCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "transfer [ID]",
		Short:   "Transfer leadership to another node",
		Example: cli.Examples("fanfold cluster transfer n2"),
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			request := &apiv1.TransferLeadershipRequest{}
			if len(args) == 1 {
				request.To = args[0]
			}
			_, err = apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.TransferLeadership, request)
			return a.Done(err, "leadership transferred")
		},
	}
}

// replacePollInterval is how often `cluster replace` checks the new node.
const replacePollInterval = 250 * time.Millisecond

// unreachableAfter is how long a dead node may still be reported as reachable.
const unreachableAfter = 6 * time.Second

func clusterReplaceCmd(a *cli.App) *cobra.Command {
	var by string
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:     "replace ID --by ID|ADDRESS",
		Short:   "Replace a failed node with a new one",
		Example: cli.Examples("fanfold cluster replace n3 --by n4"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		Long: `Waits until the new node, started with --join and an empty data directory, has caught up, and
then removes the old node. --by is the new node's ID or API address. If the new node reuses the
old ID or address, the old node is removed first.

The command reports each step. It is idempotent: if it is interrupted, run it again to resume.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.Required(cmd, "by"); err != nil {
				return err
			}
			client, err := a.Client()
			if err != nil {
				return err
			}
			ctx := cmd.Context()
			if timeout > 0 {
				var cancel context.CancelFunc
				ctx, cancel = context.WithTimeout(ctx, timeout)
				defer cancel()
			}
			err = replaceNode(ctx, a, client, args[0], by)
			if err != nil && cmd.Context().Err() == nil && errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return exit.With(exit.WaitOver, "run the same command again to resume",
					fmt.Errorf("node %s was not replaced within %v", args[0], timeout))
			}
			return err
		},
	}
	cmd.Flags().StringVar(&by, "by", "", "ID or API address of the new node (required)")
	userinput.DurationVar(cmd.Flags(), &timeout, "timeout", 0, "stop waiting after this duration (default: no timeout)")
	return cmd
}

func replaceNode(ctx context.Context, a *cli.App, client *apiclient.Client, old, by string) error {
	status, err := briefStatus(ctx, client)
	if err != nil {
		return err
	}
	gone, next := findNode(status, old), findNode(status, by)
	began := time.Now()
	for gone != nil && gone == next && gone.GetReachable() && time.Since(began) < unreachableAfter {
		if err := apiclient.Sleep(ctx, replacePollInterval); err != nil {
			return err
		}
		if status, err = briefStatus(ctx, client); err != nil {
			return err
		}
		gone, next = findNode(status, old), findNode(status, by)
	}
	switch {
	case gone == nil:
		a.Note("node %s was already removed", old)
	case gone == next && gone.GetReachable():
		return exit.With(exit.Conflict, "give --by a different ID or address, or stop the old node first",
			fmt.Errorf("%s is node %s itself, which is still running", by, old))
	case gone == next: // the new node cannot join while a member has its ID or address
		if err := removeNode(ctx, a, client, old); err != nil {
			return err
		}
	}
	if err := awaitNode(ctx, a, client, by); err != nil || gone == nil || gone == next {
		return err
	}
	return removeNode(ctx, a, client, old)
}

func removeNode(ctx context.Context, a *cli.App, client *apiclient.Client, id string) error {
	_, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.RemoveNode, &apiv1.RemoveNodeRequest{Id: id})
	if code, _ := exit.Of(err); code == exit.NotFound { // an earlier try succeeded, and its response was lost
		err = nil
	}
	return a.Done(err, "node %s removed", id)
}

// awaitNode waits until a node is a reachable voter. It prints what it is waiting for whenever that
// changes.
func awaitNode(ctx context.Context, a *cli.App, client *apiclient.Client, by string) error {
	last := ""
	report := func(format string, args ...any) {
		if text := fmt.Sprintf(format, args...); text != last {
			last = text
			a.Note("%s", text)
		}
	}
	for {
		status, err := briefStatus(ctx, client)
		node := findNode(status, by)
		switch {
		case err != nil && (ctx.Err() != nil || !apiclient.Passing(err)):
			return err
		case err != nil:
			report("cannot get the cluster's status; retrying")
		case node == nil:
			report("waiting for %s to join: start it with `fanfold server --id ID --data DIR --join %s`, using addresses "+
				"that the other nodes can reach%s",
				by, joinAddress(status), joinCredentials(a))
		case !node.GetVoter():
			report("node %s has joined and is catching up", node.GetId())
		case !node.GetReachable():
			report("node %s is a member but is unreachable: start it", node.GetId())
		default:
			a.Note("node %s is a member and has caught up", node.GetId())
			return nil
		}
		if err := apiclient.Sleep(ctx, replacePollInterval); err != nil {
			return err
		}
	}
}

// joinCredentials names the credentials that a joining node needs if the cluster uses TLS or
// tokens.
func joinCredentials(a *cli.App) string {
	switch {
	case a.Target.TLS != "":
		return ", and --tls with a certificate from `fanfold tls add`"
	case a.Target.Token != "":
		return ", and FANFOLD_TOKEN set to the output of `fanfold token create NAME --role join --expires-in 1h`"
	}
	return ""
}

func briefStatus(ctx context.Context, client *apiclient.Client) (*apiv1.ClusterStatusResponse, error) {
	return apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ClusterStatus, &apiv1.ClusterStatusRequest{Brief: true})
}

// findNode returns the member with the given ID or API address, or nil.
func findNode(status *apiv1.ClusterStatusResponse, name string) *apiv1.Node {
	for _, node := range status.GetNodes() {
		if node.GetId() == name || node.GetApiAddress() == name {
			return node
		}
	}
	return nil
}

// joinAddress returns the API address of a reachable member, or a placeholder.
func joinAddress(status *apiv1.ClusterStatusResponse) string {
	for _, node := range status.GetNodes() {
		if node.GetReachable() {
			return node.GetApiAddress()
		}
	}
	return "ADDRESS"
}
