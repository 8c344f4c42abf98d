package clustercmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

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
then removes the old node. --by is the new node's ID or API address.

A new node cannot join while the old one has its ID or address. To reuse either, give that ID or
API address in --by, and start the new node when the command says so: the old node is then
removed first. Reusing the ID makes the old node's certificate valid again.

The command reports each step, and how many failures the cluster then tolerates. If it is
interrupted, run it again to resume.`,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cli.Required(cmd, "by"); err != nil {
				return err
			}
			if args[0] == "" {
				return exit.Usagef("the ID of the node to replace is empty")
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
	status, err := leaderStatus(ctx, client)
	if err != nil {
		return err
	}
	gone, next := findNode(status, old), findNode(status, by)
	began := time.Now()
	for gone != nil && gone == next && gone.GetReachable() && time.Since(began) < unreachableAfter {
		if err := apiclient.Sleep(ctx, replacePollInterval); err != nil {
			return err
		}
		if status, err = leaderStatus(ctx, client); err != nil {
			return err
		}
		gone, next = findNode(status, old), findNode(status, by)
	}
	if gone != nil {
		old = gone.GetId() // it may have been named by its address
	}
	switch {
	case gone == nil:
		a.Note("node %s was already removed, or never was a member", old)
	case gone != next:
	case !gone.GetReachable(): // the new node cannot join while a member has its ID or address
		if err := removeNode(ctx, a, client, old); err != nil {
			return err
		}
	case gone.GetVoter(): // otherwise it is the new node, which is catching up
		return exit.With(exit.Conflict, "if it has already been replaced, nothing is left to do; otherwise give --by "+
			"a different ID or address, or stop the old node first",
			fmt.Errorf("%s is node %s itself, which is a running voter", by, old))
	}
	if err := awaitNode(ctx, a, client, old, by); err != nil {
		return err
	}
	removed := ""
	if gone != nil && gone != next {
		removed = old
		if err := removeNode(ctx, a, client, old); err != nil {
			return err
		}
	}
	members := reportMembers(ctx, a, client, removed)
	if gone == nil {
		warnOfUnknownID(a, members, old, by)
	}
	return nil
}

// warnOfUnknownID names the failed node that a misspelled ID leaves behind. It is no error, because
// a command that is repeated while another node is down looks the same.
func warnOfUnknownID(a *cli.App, members []*apiv1.Node, id, by string) {
	reused := slices.ContainsFunc(members, func(n *apiv1.Node) bool { return n.GetId() == id })
	failed := slices.IndexFunc(members, func(n *apiv1.Node) bool {
		isNew := n.GetId() == by || n.GetApiAddress() == by
		// A new leader takes a node for reachable until a heartbeat has timed out.
		silent := !n.GetReachable() || n.GetAppliedIndex() == 0
		return n.GetVoter() && silent && !isNew
	})
	if reused || failed < 0 {
		return
	}
	a.Note("warning: nothing was removed: the cluster has no node %q, but node %s is unreachable; "+
		"if you meant that node, run the command again with its ID", id, members[failed].GetId())
}

// reusesID reports whether the new node, which is not a member yet, has the old one's ID.
func reusesID(ctx context.Context, client *apiclient.Client, old, by string) bool {
	if !strings.Contains(by, ":") { // no ID has a colon
		return by == old
	}
	status := statusAt(ctx, client, by)
	return status.GetNodeId() == old && status.GetClusterId() == ""
}

// readmit lifts the revocation of a removed node's certificates. It sends what a node without data
// sends before it joins, which adds no member and so needs no real address.
func readmit(ctx context.Context, a *cli.App, client *apiclient.Client, id string) error {
	if a.Target.TLS != "" {
		a.Note("warning: the ID %s is admitted again, so the old node's certificate is valid again too; "+
			"if its key may be in the wrong hands, replace the CA with `fanfold tls rotate`", id)
	}
	const none = "none"
	_, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.AddNode,
		&apiv1.AddNodeRequest{Id: id, RaftAddress: none, ApiAddress: none, ClusterId: none})
	if code, _ := exit.Of(err); err != nil && code != exit.Conflict { // a conflict: it has joined meanwhile
		return err
	}
	return nil
}

func removeNode(ctx context.Context, a *cli.App, client *apiclient.Client, id string) error {
	_, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.RemoveNode, &apiv1.RemoveNodeRequest{Id: id})
	if code, _ := exit.Of(err); code == exit.NotFound { // an earlier try succeeded, and its response was lost
		err = nil
	}
	return a.Done(err, "node %s removed", id)
}

// awaitNode waits until the new node is a reachable voter, and readmits the old ID if the node
// has it. It prints what it is waiting for whenever that changes.
func awaitNode(ctx context.Context, a *cli.App, client *apiclient.Client, old, by string) error {
	readmitted := false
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
		case node == nil && !readmitted && findNode(status, old) == nil && reusesID(ctx, client, old, by):
			if err := readmit(ctx, a, client, old); err != nil {
				return err
			}
			readmitted = true
		case node == nil:
			report("waiting for %s to join: start it with `fanfold server --id ID --data DIR --join %s`, "+
				"using addresses that the other nodes can reach%s%s",
				by, joinAddress(status), joinCredentials(a), sameAddressHint(findNode(status, old)))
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

// sameAddressHint names the way to reuse the address of a failed member, which may be nil. A new
// node that is started there is rejected and exits, so waiting for it would never end.
func sameAddressHint(old *apiv1.Node) string {
	if old == nil || old.GetReachable() {
		return ""
	}
	return fmt.Sprintf("; to reuse the addresses of %s, run `fanfold cluster replace %[1]s --by %s` instead",
		old.GetId(), old.GetApiAddress())
}

// joinCredentials names the credentials that a joining node needs if the cluster uses TLS or
// tokens.
func joinCredentials(a *cli.App) string {
	switch {
	case a.Target.SecretFile != "" || a.Target.ContextSecret != "":
		return ", and --secret-file"
	case a.Target.TLS != "":
		return ", and --tls with a certificate from `fanfold tls add`"
	case a.Target.Token != "":
		return ", and FANFOLD_TOKEN set to the output of `fanfold token create NAME --role join --expires-in 1h`"
	}
	return ""
}

func briefStatus(ctx context.Context, client *apiclient.Client) (*apiv1.ClusterStatusResponse, error) {
	return apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ClusterStatus,
		&apiv1.ClusterStatusRequest{Brief: true})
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
