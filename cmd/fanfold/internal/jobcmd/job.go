package jobcmd

import (
	"context"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func jobCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("job", "Inspect and manage jobs", jobListCmd(a), jobShowCmd(a), jobWatchCmd(a), jobResultCmd(a),
		jobTableCmd(a), jobTasksCmd(a), jobAttemptsCmd(a), jobLogsCmd(a), jobSavedCmd(a), jobViewCmd(a),
		jobStreamCmd(a),
		jobRetryCmd(a), jobForkCmd(a))
	cmd.AddCommand(jobControlCmds(a)...)
	cmd.Example = cli.Examples(
		"fanfold job list --state FAILURE",
		"fanfold job show 01M84AC5",
	)
	return cmd
}

// onJob returns a command whose argument is a job ID or a unique prefix of one.
func onJob(a *cli.App, use, short string, do cli.NameAction) *cobra.Command {
	return a.OnName(use, short, a.CompleteJob(),
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			id, err := resolveJobID(cmd.Context(), client, namespace, id)
			if err != nil {
				return err
			}
			return do(cmd, client, namespace, id)
		})
}

const (
	idLength = 26
	// minIDPrefix is the shortest accepted prefix of an ID. An ID begins with its time, so all jobs
	// created within minutes share a shorter one.
	minIDPrefix = 8
)

// idStart matches a job ID or a prefix of one.
var idStart = regexp.MustCompile(`^[0-7][0-9A-HJKMNP-TV-Za-hjkmnp-tv-z]{0,25}$`)

// notAnID returns the error for an invalid ID, which is often a job's key.
func notAnID(namespace, text, why string) error {
	const maxKeyShown = 128
	search := "KEY"
	if len(text) <= maxKeyShown && text == wording.Quote(text) {
		search = text
	}
	list := wording.Command(namespace, "job", "list", "--text", search)
	hint := "to find a job by its key or input, run `" + list + "`"
	return exit.With(exit.Usage, hint, fmt.Errorf("invalid job ID %.64q: %s", text, why))
}

// jobCommand returns a command of `fanfold job` for a message about a job, in backquotes.
func jobCommand(job *apiv1.JobStatus, verb string) string {
	return "`" + wording.Command(job.GetNamespace(), "job", verb, job.GetId()) + "`"
}

// resolveJobID expands a prefix that matches exactly one job. Jobs are listed in ID order, so a
// page of two is enough to detect an ambiguity.
func resolveJobID(ctx context.Context, client *apiclient.Client, namespace, id string) (string, error) {
	switch beginsID := idStart.MatchString(id); {
	case id == "" || (beginsID && len(id) == idLength):
		return id, nil
	case !beginsID:
		return "", notAnID(namespace, id, "expected 26 letters and digits")
	case len(id) < minIDPrefix:
		return "", notAnID(namespace, id, fmt.Sprintf("give at least its first %d characters", minIDPrefix))
	}
	begin := strings.ToUpper(id)
	request := &apiv1.ListJobsRequest{
		Namespace: namespace, PageSize: 2, PageToken: begin + strings.Repeat("Z", idLength-len(begin)),
	}
	answer, err := client.ListJobs(ctx, request, func(found *apiv1.ListJobsResponse) bool {
		return strings.HasPrefix(found.GetNextPageToken(), begin)
	})
	if err != nil {
		return "", err
	}
	var found []string
	for _, j := range answer.GetJobs() {
		if strings.HasPrefix(j.GetId(), begin) {
			found = append(found, j.GetId())
		}
	}
	switch len(found) {
	case 0:
		return "", exit.With(exit.NotFound, "list jobs with `fanfold job list`",
			exit.Usagef("no job ID starts with %s", id))
	case 1:
		return found[0], nil
	}
	return "", exit.Usagef("job ID prefix %s is ambiguous: it matches %s and %s", id, found[0], found[1])
}
