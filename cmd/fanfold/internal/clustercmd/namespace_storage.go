package clustercmd

import (
	"maps"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func namespaceStorageCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:         "storage NAME",
		Short:       "Measure all that a namespace stores, by kind",
		Long:        "Reads most of the state, and adds up a namespace's uncompressed bytes, including those that no quota counts.",
		Example:     cli.Examples("fanfold namespace storage eu"),
		Annotations: cli.NoDashboardControl("it reads most of the state, and pages refresh themselves"),
		Args:        cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.GetNamespace,
				&apiv1.GetNamespaceRequest{Name: args[0], Storage: true})
			if err != nil {
				return err
			}
			sizes := answer.GetNamespace().GetStorage()
			return a.Printer().Message(answer.GetNamespace(), func(rows *output.Rows) {
				rows.Add("KIND", "BYTES")
				for _, kind := range slices.Sorted(maps.Keys(sizes)) {
					rows.Add(kind, output.Bytes(int64(sizes[kind])))
				}
			})
		},
	}
}

func namespacePurgeRepliesCmd(a *cli.App) *cobra.Command {
	var age time.Duration
	cmd := &cobra.Command{
		Use:         "purge-replies NAME",
		Short:       "Delete the stored replies to a namespace's requests",
		Long:        "Deletes replies before their 24 hours are over. A repeated request is still not applied again, but gets NO_REPLY.",
		Example:     cli.Examples("fanfold namespace purge-replies eu --older-than 1h"),
		Annotations: cli.NoDashboardControl("it is a long series of calls"),
		Args:        cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			var replies, size uint64
			for q := (&apiv1.PurgeRepliesRequest{Namespace: args[0], MinAgeMs: age.Milliseconds()}); ; {
				page, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.PurgeReplies, q)
				replies, size, q.PageToken = replies+page.GetReplies(), size+page.GetBytes(), page.GetNextPageToken()
				if len(q.PageToken) == 0 {
					return a.Done(err, "replies purged: %d (%s)", replies, output.Bytes(int64(size)))
				}
			}
		},
	}
	userinput.DurationVar(cmd.Flags(), &age, "older-than", time.Minute, "keep younger replies, which their callers may not have read")
	return cmd
}
