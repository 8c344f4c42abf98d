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
	// minIDPrefix is the shortest accepted prefix of an ID. An ID begins with its time, so all jobs
	// created within minutes share a shorter one.
	idLeast = 8
)

// resolveJobID expands a prefix that matches exactly one job. Jobs are listed in ID order, so a
// page of two is enough to detect an ambiguity.
func jobID(ctx context.Context, client *apiclient.Client, namespace, id string) (string, error) {
	if len(id) < idLeast || len(id) >= idLength || id[0] > '7' || strings.Trim(strings.ToUpper(id), "0123456789ABCDEFGHJKMNPQRSTVWXYZ") != "" {
		return id, nil // a full ID, or an invalid one that the API will reject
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
