package sdk_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestJobKey_ProtectsASubmissionThatAnotherJobAbsorbed(t *testing.T) {
	task := sdk.Declare[int, int]("absorbed")
	modes := []sdk.SubmitOption{
		sdk.Unique(sdk.UniqueConfig{Key: "k", TTL: 5 * time.Second}),
		sdk.Throttle("k", 5*time.Second),
	}
	for _, mode := range modes {
		inCluster(t, func(t *testing.T, c *sdktest.Cluster) {
			holder, err := task.Submit(t.Context(), c.Client(), 0, mode)
			if err != nil {
				t.Fatal(err)
			}
			outageEnds := time.Now().Add(10 * time.Second) // when the unique key is free
			var lose connect.UnaryInterceptorFunc = func(next connect.UnaryFunc) connect.UnaryFunc {
				return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
					res, err := next(ctx, req)
					if _, submits := req.Any().(*apiv1.SubmitJobsRequest); submits && time.Now().Before(outageEnds) {
						return nil, errors.New("reset")
					}
					return res, err
				}
			}
			sdk.ForgetWarnings()
			logged := new(logText)
			c.ConfigureClients(func(cfg *sdk.ClientConfig) {
				cfg.Interceptors = []connect.Interceptor{lose}
				cfg.Logger = logged.logger()
			})
			lossy := c.NewClient("lossy")
			briefly := func() context.Context {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				t.Cleanup(cancel)
				return ctx
			}
			_, err = task.Submit(briefly(), lossy, 1, mode)
			wantText(t, err, "a repeat can still create one")
			_, err = sdk.SubmitBatch(briefly(), lossy, task, []int{2, 3}, mode)
			wantText(t, err, "a repeat can still create one")

			job, err := task.Submit(t.Context(), lossy, 4, mode, sdk.JobKey("event-4"))
			if err != nil {
				t.Fatal(err)
			}
			wantEqual(t, job.ID(), holder.ID())
			const warning = "add sdk.JobKey"
			wantEqual(t, strings.Count(logged.String(), warning), 0)

			if _, err := task.Submit(t.Context(), lossy, 5, mode); err != nil {
				t.Fatal(err)
			}
			outageEnds = time.Now().Add(10 * time.Second)
			if _, err := task.Submit(t.Context(), lossy, 6, mode); err != nil {
				t.Fatal(err)
			}
			wantEqual(t, strings.Count(logged.String(), warning), 1)
		})
	}
}
