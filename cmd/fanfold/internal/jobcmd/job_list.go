package jobcmd

import (
	"cmp"
	"context"
	"regexp"
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/progress"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// listedErrorBytes limits an error in a list. `job show` prints all of it.
const listedErrorBytes = 80

func jobListCmd(a *cli.App) *cobra.Command {
	var filter filterFlags
	var stale bool
	request := &filter.request
	cmd := &cobra.Command{
		Use:   "list",
		Short: "List jobs, newest first",
		Long:  "Lists jobs, newest first. Without -o wide, a narrow terminal gets fewer, shorter columns.",
		Example: cli.Examples(
			"fanfold job list --state FAILURE --workflow order",
			"fanfold job list --state RETRY --queue mail --since 1h",
			"fanfold job list --where-input customer.email=ann@example.com",
			"fanfold job list --where customer=acme -o json",
		),
		Annotations: cli.DashboardControl("page jobs"),
		Args:        cli.Args(cobra.NoArgs),
		RunE: a.WithClient(func(cmd *cobra.Command, client *apiclient.Client, _ []string) error {
			if stale || request.GetText() != "" { // a search is expensive, and any node can run it
				request.Consistency = apiv1.Consistency_CONSISTENCY_STALE
			}
			if err := filter.parse(); err != nil {
				return err
			}
			request.WithInput = true
			answer, err := listJobs(cmd.Context(), client, request, a.Bars())
			if err != nil {
				return err
			}
			if n := answer.GetUnsearched(); n > 0 {
				a.Note("warning: %s", statusview.Unsearched(n, answer.GetUnsearchedJob()))
			}
			if hint := filter.noMatchHint(); hint != "" && len(answer.GetJobs()) == 0 {
				a.Note("note: %s", hint)
			}
			a.NoteNextPage(answer.GetNextPageToken())
			return a.Printer().Message(answer, func(rows *output.Rows) { jobListTable(rows, answer.GetJobs()) })
		}),
	}
	cli.NamespaceFlag(cmd, &request.Namespace)
	filter.add(cmd.Flags())
	cli.PageFlags(cmd, "jobs", 50, &request.PageSize, &request.PageToken)
	cmd.Flags().BoolVar(&stale, "stale", false, "read from the contacted node, without a leader; results may be stale")
	return cmd
}

// jobListTable gives each job one line. A terminal that is too narrow for all columns gets fewer.
func jobListTable(rows *output.Rows, jobs []*apiv1.JobStatus) {
	full := [][]string{{"ID", "WORKFLOW", "STATE", "AGE", "DURATION", "QUEUE", "ACTIVITY", "ERROR", "INPUT"}}
	brief := [][]string{{"ID", "WORKFLOW", "STATE", "AGE", "INPUT", "NOTE"}}
	for _, job := range jobs {
		id, workflow, state := job.GetId(), job.GetWorkflow(), statusview.JobState(job)
		age := output.Age(job.GetCreatedMs(), time.Now())
		activity := cmp.Or(activityText(job.GetActivity()), replacedText(job), "-")
		lastError := output.Dash(clip(statusview.LastError(job), listedErrorBytes))
		input := output.Dash(job.GetInputPreview())
		queue := output.Dash(job.GetQueue())
		full = append(full, []string{id, workflow, state, age, jobDuration(job), queue, activity, lastError, input})
		brief = append(brief, []string{id, workflow, state, age, input, output.Dash(jobNote(job))})
	}
	if !rows.Fits(full) {
		rows.AddShortened(brief, "WORKFLOW", "INPUT", "NOTE")
		return
	}
	for _, row := range full {
		rows.AddTexts(row)
	}
}

// jobNote merges a job's activity and error. The end of a note may be cut off, so what matters most
// comes first.
func jobNote(job *apiv1.JobStatus) string {
	activity := job.GetActivity()
	if activity == nil {
		return cmp.Or(replacedText(job), briefError(statusview.LastError(job)))
	}
	isHeld := strings.HasPrefix(activity.GetDetail(), "held at ") // it would look like an ordinary retry
	if text := cmp.Or(job.GetError().GetMessage(), activity.GetLastError()); text != "" && !isHeld {
		return activity.GetState() + ": " + briefError(text)
	}
	return activityText(activity)
}

// calledJob matches how a function's error introduces that of a call.
var calledJob = regexp.MustCompile(`job [0-9A-Z]{26} failed( at step |: )`)

// briefError leaves out the IDs of failed calls, which would take the room of the reason.
func briefError(text string) string {
	return clip(calledJob.ReplaceAllString(text, ""), listedErrorBytes)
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

// listJobs returns one page of jobs. Unless show is nil, it shows how far a long search has got.
func listJobs(
	ctx context.Context, client *apiclient.Client, q *apiv1.ListJobsRequest, show func(...progress.Bar),
) (*apiv1.ListJobsResponse, error) {
	if show != nil {
		defer show()
	}
	return client.ListJobs(ctx, q, func(found *apiv1.ListJobsResponse) bool {
		if reached, err := ulid.ParseStrict(found.GetNextPageToken()); show != nil && err == nil {
			const label = "found"
			show(progress.Bar{
				Label: label, LabelWidth: len(label),
				Done: uint64(len(found.GetJobs())), Total: uint64(q.GetPageSize()),
				State: "searching jobs from " + output.Age(int64(reached.Time()), time.Now()) + " ago",
			})
		}
		return true
	})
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

// replacedText names the job that has replaced a job, or returns "".
func replacedText(job *apiv1.JobStatus) string {
	if job.GetReplacedBy() == "" {
		return ""
	}
	return "replaced by " + job.GetReplacedBy()
}
