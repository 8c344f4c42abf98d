package clustercmd

import (
	"cmp"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func auditCmd(a *cli.App) *cobra.Command {
	var request apiv1.ListAuditRequest
	var since, until string
	cmd := &cobra.Command{
		Use:   "audit",
		Short: "List the audit log: who changed what, when and from where",
		Example: cli.Examples(
			"fanfold audit --since 24h",
			"fanfold audit --call PauseQueue --text mail",
		),
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			if request.SinceMs, err = cli.ParsePast("--since", since); err != nil {
				return err
			}
			if request.UntilMs, err = cli.ParsePast("--until", until); err != nil {
				return err
			}
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListAudit, &request)
			if err != nil {
				return err
			}
			a.NoteNextPage(answer.GetNextPageToken())
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("WHEN", "WHO", "FROM", "CALL", "NAMESPACE", "WHAT")
				for _, d := range answer.GetDeeds() {
					rows.Add(time.UnixMilli(d.GetAtMs()).Format(time.RFC3339),
						output.Dash(cmp.Or(d.GetWho(), d.GetCertificate())), d.GetFrom(), d.GetCall(),
						output.Dash(d.GetNamespace()), d.GetWhat())
				}
			})
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&request.Namespace, "namespace", "",
		"only events in this namespace (default: all namespaces and cluster-wide events)")
	userinput.NonEmptyVar(flags, &request.Who, "who", "", "only events by this user, token or certificate")
	userinput.NonEmptyVar(flags, &request.Call, "call", "", "only events of this API call, such as PauseQueue")
	userinput.NonEmptyVar(flags, &request.Text, "text", "",
		"search for this text in the changed object and the client address")
	userinput.NonEmptyVar(flags, &since, "since", "",
		"only events since this time (2026-01-02T15:04:05Z, 2026-01-02) or this long ago (24h, 7d)")
	userinput.NonEmptyVar(flags, &until, "until", "", "only events before this time (same formats as --since)")
	cli.PageFlags(cmd, "events", 100, &request.PageSize, &request.PageToken)
	return cmd
}
