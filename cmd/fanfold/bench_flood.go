package main

import (
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/bench"
	"github.com/fanfold/fanfold/jepsen-lite/child"
)

// benchFloodCmd is the load generator process that `bench neighbours` starts.
func benchFlood() *cobra.Command {
	var withParent bool
	cmd := &cobra.Command{
		Use: "flood KIND ADDRESSES CERTIFICATES", Short: "Generate the benchmark's noisy-neighbor load", Hidden: true, Args: arguments(cobra.ExactArgs(3)),
		RunE: func(cmd *cobra.Command, args []string) error {
			ctx := cmd.Context()
			if withParent {
				var cancel func()
				ctx, cancel = child.WithParent(ctx)
				defer cancel()
			}
			return bench.Flood(ctx, args[0], apiclient.Addresses(args[1]), args[2])
		},
	}
	cmd.Flags().BoolVar(&withParent, child.ParentFlag, false, "exit when stdin is closed")
	return cmd
}
