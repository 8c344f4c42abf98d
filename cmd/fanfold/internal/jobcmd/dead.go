package jobcmd

import (
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func deadCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("dead", "Inspect the dead-letter queue; `bulk retry` and `bulk delete` act on its jobs",
		deadListCmd(a), deadGroupsCmd(a))
	cmd.Example = cli.Examples(
		"fanfold dead groups",
		"fanfold dead list --queue mail --since 24h",
	)
	return cmd
}

// deadFlags are the flags that select dead jobs.
type deadFlags struct {
	namespace, workflow, queue, errorType, fingerprint, since, until string
}

func (f *deadFlags) add(cmd *cobra.Command) {
	cli.NamespaceFlag(cmd, &f.namespace)
	userinput.NonEmptyVar(cmd.Flags(), &f.workflow, "workflow", "", "only jobs of this workflow or task")
	userinput.NonEmptyVar(cmd.Flags(), &f.queue, "queue", "", "only jobs that failed in this queue")
	userinput.NonEmptyVar(cmd.Flags(), &f.errorType, "error-type", "", "only jobs with an error of this type")
	userinput.NonEmptyVar(cmd.Flags(), &f.fingerprint, "fingerprint", "",
		"only jobs in this error group (see fanfold dead groups)")
	userinput.NonEmptyVar(cmd.Flags(), &f.since, "since", "",
		"only jobs that failed since this time (2026-01-02T15:04:05Z, 2026-01-02) or this long ago (24h, 7d)")
	userinput.NonEmptyVar(cmd.Flags(), &f.until, "until", "",
		"only jobs that failed before this time (same formats as --since)")
}

func (f *deadFlags) filter() (*apiv1.DeadFilter, error) {
	out := &apiv1.DeadFilter{Workflow: f.workflow, Queue: f.queue, ErrorType: f.errorType, Fingerprint: f.fingerprint}
	var err error
	if out.SinceMs, err = cli.ParsePast("--since", f.since); err != nil {
		return nil, err
	}
	out.UntilMs, err = cli.ParsePast("--until", f.until)
	return out, err
}

func deadListCmd(a *cli.App) *cobra.Command {
	var f deadFlags
	var request apiv1.ListDeadRequest
	cmd := &cobra.Command{
		Use:         "list",
		Short:       "List jobs in the dead-letter queue, newest first",
		Example:     cli.Examples("fanfold dead list --queue mail --since 24h"),
		Annotations: cli.DashboardControl("page deadjobs"),
		Args:        cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			request.Namespace = f.namespace
			if request.Filter, err = f.filter(); err != nil {
				return err
			}
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListDead, &request)
			if err != nil {
				return err
			}
			a.NoteNextPage(answer.GetNextPageToken())
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("JOB", "DIED", "WORKFLOW", "STEP", "QUEUE", "GROUP", "ERROR")
				for _, j := range answer.GetJobs() {
					rows.Add(j.GetId(), ago(j.GetFinishedMs()), j.GetWorkflow(), j.GetStep(), j.GetQueue(),
						j.GetFingerprint(), rows.Error(j.GetErrorType(), j.GetMessage()))
				}
			})
		},
	}
	f.add(cmd)
	cli.PageFlags(cmd, "jobs", 100, &request.PageSize, &request.PageToken)
	return cmd
}

func ago(ms int64) string {
	return output.Duration(time.Since(time.UnixMilli(ms))) + " ago"
}

func deadGroupsCmd(a *cli.App) *cobra.Command {
	var f deadFlags
	cmd := &cobra.Command{
		Use:         "groups",
		Short:       "Group dead jobs by error, largest group first",
		Example:     cli.Examples("fanfold dead groups --since 24h"),
		Annotations: cli.DashboardControl("page errors"),
		Args:        cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			filter, err := f.filter()
			if err != nil {
				return err
			}
			// A script may delete a group because of its newest error, so only the table merges addresses.
			request := &apiv1.ListDeadGroupsRequest{
				Namespace: f.namespace, Filter: filter, IgnoreAddresses: a.Printer().Format.IsTable(),
			}
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListDeadGroups, request)
			if err != nil {
				return err
			}
			if answer.GetPartial() {
				fmt.Fprintln(a.Err, "results cover only the newest 100,000 dead jobs and the largest 1,000 groups: filter "+
					"with --since or --workflow")
			}
			defer noteMessages(a, f.namespace, answer.GetGroups())
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("GROUP", "JOBS", "FIRST", "LAST", "WORKFLOWS", "NEWEST", "ERROR")
				for _, g := range answer.GetGroups() {
					rows.Add(g.GetFingerprint(), g.GetJobs(), ago(g.GetFirstMs()), ago(g.GetLastMs()),
						strings.Join(g.GetWorkflows(), ","),
						g.GetNewest().GetId(), rows.Error(g.GetNewest().GetErrorType(), g.GetNewest().GetMessage()))
				}
			})
		},
	}
	f.add(cmd)
	return cmd
}

// noteMessages lists the messages of each group that has several. They go to standard error, because
// scripts rely on a table with one line for each group.
func noteMessages(a *cli.App, namespace string, groups []*apiv1.DeadGroup) {
	mixed := false
	for _, g := range groups {
		if len(g.GetMessages()) < 2 {
			continue
		}
		mixed = true
		fmt.Fprintf(a.Err, "\ngroup %s has different messages:\n", g.GetFingerprint())
		for _, m := range g.GetMessages() {
			fmt.Fprintf(a.Err, "%8d  %s\n", m.GetCount(), output.Plain(strings.Join(strings.Fields(m.GetText()), " ")))
		}
	}
	if mixed {
		fmt.Fprintln(a.Err, "\nto retry the jobs with one message:",
			wording.Command(namespace, "bulk", "retry", "--error", "MESSAGE"))
	}
}
