package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) clusterAdd() *cobra.Command {
	return &cobra.Command{
		Use: "add ID=RAFT/API", Short: "Add a node to the cluster", Args: arguments(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			peer, err := parsePeer(args[0])
			if err != nil {
				return exit.With(exit.Usage, "", err)
			}
			client, err := a.client()
			if err != nil {
				return err
			}
			_, err = apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.AddNode,
				&apiv1.AddNodeRequest{Id: peer.ID, RaftAddress: peer.RaftAddress, ApiAddress: peer.APIAddress})
			return a.done(err, "node %s added", peer.ID)
		},
	}
}

func (a *app) clusterRemove() *cobra.Command {
	return &cobra.Command{
		Use: "remove ID", Short: "Permanently remove a node from the cluster", Args: arguments(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.client()
			if err != nil {
				return err
			}
			_, err = apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.RemoveNode, &apiv1.RemoveNodeRequest{Id: args[0]})
			return a.done(err, "node %s removed", args[0])
		},
	}
}

func (a *app) clusterTransfer() *cobra.Command {
	return &cobra.Command{
		Use: "transfer [ID]", Short: "Transfer leadership to another node", Args: arguments(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.client()
			if err != nil {
				return err
			}
			request := &apiv1.TransferLeadershipRequest{}
			if len(args) == 1 {
				request.To = args[0]
			}
			_, err = apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.TransferLeadership, request)
			return a.done(err, "leadership transferred")
		},
	}
}

// Done prints a confirmation on standard error if err is nil. It returns err.
func (a *app) done(err error, format string, args ...any) error {
	if err == nil {
		a.note(format, args...)
	}
	return err
}

// Note prints a line on standard error.
func (a *app) note(format string, args ...any) { fmt.Fprintf(a.err, format+"\n", args...) }

// NoteNextPage tells the user how to get the next page of a list, unless token is empty.
func (a *app) noteNextPage(token string) {
	if token != "" {
		a.note("more results: add --after %s", token)
	}
}
