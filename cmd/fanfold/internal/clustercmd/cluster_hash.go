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
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// hashWaitMS is how long a node may take to reach the index of the marker.
const hashWaitMS = 30_000

func clusterHashCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "hash",
		Short:   "Verify that all nodes have the same state hash",
		Example: cli.Examples("fanfold cluster hash"),
		Args:    cli.Args(cobra.NoArgs),
		Long: "Writes a marker to the log, and compares the state hash that each node computes at that index.\n" +
			"Exits with 74 if the hashes differ.",
		RunE: a.WithClient(func(cmd *cobra.Command, client *apiclient.Client, _ []string) error {
			ctx := cmd.Context()
			marker, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.HashState, &apiv1.HashStateRequest{})
			if err != nil {
				return err
			}
			status, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ClusterStatus,
				&apiv1.ClusterStatusRequest{})
			if err != nil {
				return err
			}
			var hashes []*apiv1.NodeHashResponse
			var missing []error
			for i, address := range client.Members(ctx, status) {
				node := status.GetNodes()[i]
				asking, cancel := context.WithTimeout(ctx, hashWaitMS*time.Millisecond+checkTimeout)
				answer, err := client.At(address).NodeHash(asking, &apiv1.NodeHashRequest{Index: marker.GetIndex(), WaitMs: hashWaitMS})
				cancel()
				if err != nil {
					missing = append(missing, fmt.Errorf("node %s: %w", node.GetId(), err))
					continue
				}
				hashes = append(hashes, answer)
			}
			if err := printHashes(a, hashes); err != nil {
				return err
			}
			return compareHashes(marker.GetIndex(), hashes, missing)
		}),
	}
}

func printHashes(a *cli.App, hashes []*apiv1.NodeHashResponse) error {
	type row struct {
		Node  string `json:"node_id"`
		Index uint64 `json:"index"`
		Hash  string `json:"hash"`
		Known bool   `json:"known"`
	}
	all := make([]row, 0, len(hashes))
	for _, h := range hashes {
		all = append(all, row{h.GetNodeId(), h.GetIndex(), h.GetHash(), h.GetKnown()})
	}
	return a.Printer().Value(all, func(rows *output.Rows) {
		rows.Add("NODE", "INDEX", "HASH")
		for _, r := range all {
			rows.Add(r.Node, r.Index, output.Dash(r.Hash))
		}
	})
}

func compareHashes(index uint64, hashes []*apiv1.NodeHashResponse, missing []error) error {
	for _, h := range hashes {
		if !h.GetKnown() {
			missing = append(missing, fmt.Errorf("node %s has no state hash for index %d", h.GetNodeId(), index))
		} else if h.GetHash() != hashes[0].GetHash() {
			return exit.With(exit.Divergence,
				"run `fanfold doctor` to see which node to replace; keep its data directory, and report this as a bug",
				fmt.Errorf("the states of %s and %s differ at index %d", hashes[0].GetNodeId(), h.GetNodeId(), index))
		}
	}
	return exit.With(exit.Unavailable, "run the command again when all nodes are up", errors.Join(missing...))
}
