package main

import (
	"context"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	idLength = 26
	// idLeast is how much of an id has to be given: the first letters are the time, and all jobs of some minutes share fewer.
	idLeast = 8
)

// jobID completes the beginning of a job's id, when one job's alone begins so. Ids are in the order of the list, so it looks at two.
func jobID(ctx context.Context, client *apiclient.Client, namespace, id string) (string, error) {
	if len(id) < idLeast || len(id) >= idLength || id[0] > '7' || strings.Trim(strings.ToUpper(id), "0123456789ABCDEFGHJKMNPQRSTVWXYZ") != "" {
		return id, nil // a whole one, or none: the API says what is wrong with it
	}
	begin := strings.ToUpper(id)
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListJobs, &apiv1.ListJobsRequest{
		Namespace: namespace, PageSize: 2, PageToken: begin + strings.Repeat("Z", idLength-len(begin)),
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
		return "", exit.With(exit.NotFound, "list jobs with `fanfold job list`", exit.Usagef("no job ID starts with %s", id))
	case 1:
		return found[0], nil
	}
	return "", exit.Usagef("job ID prefix %s is ambiguous: it matches %s and %s", id, found[0], found[1])
}
