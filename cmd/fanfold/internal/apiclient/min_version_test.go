package apiclient

import (
	"context"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/api/versioncheck"
)

// releaseNode reports a version, and counts how often it is asked for it.
type releaseNode struct {
	apiv1connect.UnimplementedFanfoldHandler
	version, asked atomic.Uint32
}

func (n *releaseNode) ClusterStatus(
	context.Context, *apiv1.ClusterStatusRequest,
) (*apiv1.ClusterStatusResponse, error) {
	n.asked.Add(1)
	return &apiv1.ClusterStatusResponse{NewestVersion: n.version.Load()}, nil
}

func (*releaseNode) GetJob(context.Context, *apiv1.GetJobRequest) (*apiv1.GetJobResponse, error) {
	return new(apiv1.GetJobResponse), nil
}

func (*releaseNode) ListJobs(context.Context, *apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error) {
	return new(apiv1.ListJobsResponse), nil
}

func TestVersionGuard_AsksOnceAndOnlyWhenItMust(t *testing.T) {
	node := new(releaseNode)
	node.version.Store(versioncheck.MinVersion - 1)
	_, handler := apiv1connect.NewFanfoldHandler(node)
	server := httptest.NewServer(handler)
	defer server.Close()
	client := New([]string{server.Listener.Addr().String()})
	list := func() error {
		_, err := Call(t.Context(), client, apiv1connect.FanfoldClient.ListJobs, &apiv1.ListJobsRequest{Text: "a"})
		return err
	}
	wantAsked := func(want uint32) {
		t.Helper()
		if got := node.asked.Swap(0); got != want {
			t.Errorf("got %d requests for the status, want %d", got, want)
		}
	}

	if _, err := getJob(client); err != nil {
		t.Fatal(err)
	}
	wantAsked(0)
	if code, _ := exit.Of(list()); code != exit.Conflict {
		t.Errorf("a filter at an old node: got exit code %d, want %d", code, exit.Conflict)
	}
	wantAsked(1)
	node.version.Store(versioncheck.MinVersion)
	for range 2 {
		if err := list(); err != nil {
			t.Fatal(err)
		}
	}
	wantAsked(1)
}
