package jobcmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func workflowCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("workflow", "List workflows, and manage their versions",
		workflowListCmd(a), workflowShowCmd(a), workflowDeleteCmd(a), workflowVersionsCmd(a), workflowRollCmd(a))
	cmd.Example = cli.Examples("fanfold workflow list", "fanfold workflow versions")
	return cmd
}

func workflowVersionsCmd(a *cli.App) *cobra.Command {
	var request apiv1.ListVersionsRequest
	var drained string
	cmd := &cobra.Command{
		Use:   "versions [WORKFLOW]",
		Short: "List the versions that unfinished jobs use, and their workers",
		Example: cli.Examples(
			"fanfold workflow versions order",
			"fanfold workflow versions --until-drained v1",
		),
		Args: cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Workflow = strings.Join(args, "")
			for {
				answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListVersions, &request)
				if err != nil {
					return err
				}
				left := pinnedJobs(answer, drained)
				if drained == "" || (left == 0 && !answer.GetPartial()) {
					return printVersions(a, answer)
				}
				fmt.Fprintf(a.Err, "%d jobs are pinned to version %s\n", left, drained)
				if err := apiclient.Sleep(cmd.Context(), drainPollInterval); err != nil {
					return err
				}
			}
		},
	}
	cli.NamespaceFlag(cmd, &request.Namespace)
	cmd.Flags().StringVar(&drained, "until-drained", "",
		"wait until no unfinished job is pinned to this version, so that its workers can stop")
	return cmd
}

// drainPollInterval is how often --until-drained checks for remaining jobs.
const drainPollInterval = 2 * time.Second

func pinnedJobs(answer *apiv1.ListVersionsResponse, version string) (jobs uint64) {
	for _, v := range answer.GetVersions() {
		if v.GetVersion() == version {
			jobs += v.GetJobs()
		}
	}
	return jobs
}

func printVersions(a *cli.App, answer *apiv1.ListVersionsResponse) error {
	if answer.GetPartial() {
		fmt.Fprintln(a.Err, "too many jobs to count: only the newest are included")
	}
	return a.Printer().Message(answer, func(rows *output.Rows) {
		rows.Add("WORKFLOW", "GRAPH", "VERSION", "JOBS", "OLDEST", "WORKERS", "NOTE")
		for _, v := range answer.GetVersions() {
			oldest, note := "-", ""
			if v.GetJobs() > 0 {
				oldest = output.Age(v.GetSinceMs(), time.Now())
			} else {
				note = "no pinned jobs"
			}
			if n := len(v.GetMissing()); n > 0 {
				note = "no worker runs " + strings.Join(v.GetMissing()[:min(n, 3)], ", ")
				if n > 3 {
					note += fmt.Sprintf(" and %d more", n-3)
				}
			}
			rows.Add(output.Dash(v.GetWorkflow()), output.Dash(v.GetGraph()), output.Dash(v.GetVersion()), v.GetJobs(),
				oldest, v.GetWorkers(), output.Dash(note))
		}
	})
}

func workflowRollCmd(a *cli.App) *cobra.Command {
	var request apiv1.RollJobsRequest
	cmd := &cobra.Command{
		Use:     "roll [WORKFLOW] --from VERSION --to VERSION",
		Short:   "Move jobs that are pinned to one version to another",
		Example: cli.Examples("fanfold workflow roll order --from v1 --to v2"),
		Args:    cli.Args(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("from") || !cmd.Flags().Changed("to") {
				return exit.Usagef("--from and --to are required; '' means unpinned, so that any worker may run the job")
			}
			request.Workflow = strings.Join(args, "")
			var jobs uint64
			for {
				answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.RollJobs, &request)
				jobs += answer.GetJobs()
				request.PageToken = answer.GetNextPageToken()
				if err != nil || request.PageToken == "" {
					return a.Done(err, "jobs now pinned to %s: %d", versionName(request.GetTo()), jobs)
				}
			}
		},
		DisableFlagsInUseLine: true,
	}
	cli.NamespaceFlag(cmd, &request.Namespace)
	cmd.Flags().StringVar(&request.From, "from", "", "version that the jobs are pinned to; '' selects unpinned jobs")
	cmd.Flags().StringVar(&request.To, "to", "", "version to pin them to; '' unpins them")
	return cmd
}

func versionName(version string) string {
	if version == "" {
		return "no version"
	}
	return "version " + version
}
