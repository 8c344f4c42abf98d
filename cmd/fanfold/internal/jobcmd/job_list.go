package jobcmd

import (
	"cmp"
	"context"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/glance"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func jobListCmd(a *cli.App) *cobra.Command {
	var request apiv1.ListJobsRequest
	var stale bool
	var where []string
	var since, until string
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List jobs, newest first",
		Example: cli.Examples(
			"fanfold job list --state FAILURE --workflow order",
			"fanfold job list --state RETRY --queue mail --since 1h",
			"fanfold job list --where customer=acme -o json",
		),
		Annotations: cli.DashboardControl("page jobs"),
		Args:        cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := a.Client()
			if err != nil {
				return err
			}
			if stale || request.GetText() != "" { // a search is expensive, and any node can run it
				request.Consistency = apiv1.Consistency_CONSISTENCY_STALE
			}
			if request.Where, err = parsePairs("where", where); err != nil {
				return err
			}
			request.State = strings.ToUpper(request.State)
			if request.Time, err = createdBetween(since, until); err != nil {
				return err
			}
			answer, err := listJobs(cmd.Context(), client, &request)
			if err != nil {
				return err
			}
			a.NoteNextPage(answer.GetNextPageToken())
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("ID", "WORKFLOW", "STATE", "AGE", "DURATION", "QUEUE", "ACTIVITY")
				for _, job := range answer.GetJobs() {
					rows.Add(job.GetId(), job.GetWorkflow(), glance.State(job),
						output.Age(job.GetCreatedMs(), time.Now()), jobDuration(job),
						cmp.Or(job.GetQueue(), "-"), cmp.Or(activityText(job.GetActivity()), "-"))
				}
			})
		},
	}
	cli.NamespaceFlag(cmd, &request.Namespace)
	cmd.Flags().StringVar(&request.State, "state", "",
		"only jobs in this state (RUNNING, PAUSED, SUCCESS, FAILURE, CANCELED) or with "+
			"this activity (PENDING, THROTTLED, STARTED, RETRY, SCHEDULED, WAITING, COMPENSATING)")
	userinput.NonEmptyVar(cmd.Flags(), &request.Queue, "queue", "", "only jobs with a step in this queue")
	userinput.NonEmptyVar(cmd.Flags(), &request.Task, "task", "", "only jobs with a step that runs this task")
	userinput.NonEmptyVar(cmd.Flags(), &request.Partition, "partition", "", "only jobs with this fairness key")
	userinput.NonEmptyVar(cmd.Flags(), &since, "since", "",
		"only jobs created since this time (2026-01-02T15:04:05Z, 2026-01-02) or this long ago (24h, 7d)")
	userinput.NonEmptyVar(cmd.Flags(), &until, "until", "", "only jobs created before this time (same formats as --since)")
	cmd.Flags().StringVar(&request.Workflow, "workflow", "", "only jobs of this workflow")
	userinput.NonEmptyVar(cmd.Flags(), &request.Text, "text", "", "search for this text in the ID, key, workflow, task "+
		"names, errors, headers, schedule, batch and first 128 bytes of input")
	cmd.Flags().StringArrayVar(&where, "where", nil, "only jobs with this attribute, as NAME=VALUE (repeatable)")
	cmd.Flags().StringVar(&request.PartOf, "part-of", "", "only child jobs of the job with this ID")
	userinput.CountVar(cmd.Flags(), &request.PageSize, "limit", 50, "omit the flag for the default of 50",
		"maximum number of jobs to list")
	cmd.Flags().StringVar(&request.PageToken, "after", "", "page token printed by the previous call")
	cmd.Flags().BoolVar(&stale, "stale", false, "read from the contacted node, without a leader; results may be stale")
	return cmd
}

// createdBetween parses --since and --until. It returns nil if neither is set.
func createdBetween(since, until string) (t *apiv1.JobTime, err error) {
	if since == "" && until == "" {
		return nil, nil
	}
	t = new(apiv1.JobTime)
	if t.SinceMs, err = cli.ParsePast("--since", since); err != nil {
		return nil, err
	}
	t.UntilMs, err = cli.ParsePast("--until", until)
	return t, err
}

// activityText describes in one line what a job is doing. It returns "" for a finished job.
func activityText(a *apiv1.Activity) string {
	if a == nil {
		return ""
	}
	text := a.GetState() + ": " + a.GetDetail()
	if left := time.Until(time.UnixMilli(a.GetUntilMs())); left > 0 {
		text += " (" + output.Duration(left) + " left)"
	}
	return text
}

// listJobs returns one page of jobs. A node answers a text search before it has scanned all jobs,
// so the call is repeated until the page is full or the scan is complete.
func listJobs(ctx context.Context, client *apiclient.Client, q *apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error) {
	limit, all := int(q.GetPageSize()), new(apiv1.ListJobsResponse)
	for {
		answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListJobs, q)
		if err != nil {
			return nil, err
		}
		answer.Jobs = append(all.GetJobs(), answer.GetJobs()...)
		answer.Searched += all.GetSearched()
		all = answer
		if q.GetText() == "" || all.GetNextPageToken() == "" || len(all.GetJobs()) >= limit {
			return all, nil
		}
		q.PageToken, q.PageSize = all.GetNextPageToken(), uint32(limit-len(all.GetJobs()))
	}
}

// jobDuration formats how long a job ran, or has been running.
func jobDuration(job *apiv1.JobStatus) string {
	if job.GetStartsMs() != 0 {
		return "-"
	}
	end := time.Now()
	if job.GetFinishedMs() != 0 {
		end = time.UnixMilli(job.GetFinishedMs())
	}
	return output.Duration(end.Sub(time.UnixMilli(job.GetCreatedMs())))
}
