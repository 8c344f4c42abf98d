package apiclient

import (
	"context"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/sdktest/pipenet"
)

// searchingNode needs a minute for its jobs, and finds one every 20 seconds.
type searchingNode struct{ node }

func (n *searchingNode) ListJobs(ctx context.Context, req *apiv1.ListJobsRequest) (*apiv1.ListJobsResponse, error) {
	res := &apiv1.ListJobsResponse{NextPageToken: req.GetPageToken() + "."}
	if !req.GetAllowPartial() {
		return res, Sleep(ctx, time.Minute)
	}
	if len(res.NextPageToken)%20 == 0 {
		res.Jobs = []*apiv1.JobStatus{{}}
	}
	if len(res.NextPageToken) == 60 {
		res.NextPageToken = ""
	}
	return res, Sleep(ctx, time.Second)
}

func withSearchingNode(t *testing.T, test func(*testing.T, *Client)) {
	withNode(t, new(searchingNode), test)
}

// withNode runs a test in a bubble, with a client of one node.
func withNode(t *testing.T, n apiv1connect.FanfoldHandler, test func(*testing.T, *Client)) {
	synctest.Test(t, func(t *testing.T) {
		network := pipenet.New()
		defer time.Sleep(time.Second) // net/http lingers on a connection whose request was cut off
		defer network.Close()
		listener, err := network.Listen("slow:1")
		if err != nil {
			t.Fatal(err)
		}
		_, handler := apiv1connect.NewFanfoldHandler(n)
		go http.Serve(listener, handler)
		c := New([]string{"slow:1"})
		defer c.Close()
		c.http.By.Transport = &http.Transport{DialContext: network.Dialer("cli")}
		test(t, c)
	})
}

func TestListJobs_ContinuesAfterEmptyPages(t *testing.T) {
	withSearchingNode(t, func(t *testing.T, c *Client) {
		always := func(*apiv1.ListJobsResponse) bool { return true }
		for limit, want := range map[uint32]int{2: 2, 50: 3} {
			res, err := c.ListJobs(t.Context(), &apiv1.ListJobsRequest{PageSize: limit}, always)
			if ended := res.GetNextPageToken() == ""; len(res.GetJobs()) != want || ended != (want == 3) {
				t.Errorf("limit %d: %v, %v", limit, res, err)
			}
		}
	})
}

func TestCall_ASlowNodeIsNotCalledUnreachable(t *testing.T) {
	withSearchingNode(t, func(t *testing.T, c *Client) {
		_, err := Call(t.Context(), c, apiv1connect.FanfoldClient.ListJobs, &apiv1.ListJobsRequest{})
		code, next := exit.Of(err)
		text := fmt.Sprint(err, next)
		if code != exit.Unavailable || !strings.Contains(text, "timed out") || strings.Contains(text, "reachable") {
			t.Errorf("exit %d: %s", code, text)
		}
	})
}
