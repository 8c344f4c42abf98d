//go:build full

package howto

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	rpc "connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

func TestSubmitRows_CreatesNoDuplicateAfterLostResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		outageEnds := time.Now().Add(10 * time.Second)
		var lose rpc.UnaryInterceptorFunc = func(next rpc.UnaryFunc) rpc.UnaryFunc {
			return func(ctx context.Context, req rpc.AnyRequest) (rpc.AnyResponse, error) {
				res, err := next(ctx, req)
				if _, submits := req.Any().(*apiv1.SubmitJobsRequest); submits && time.Now().Before(outageEnds) {
					return nil, errors.New("reset")
				}
				return res, err
			}
		}
		c.ConfigureClients(func(cfg *sdk.ClientConfig) { cfg.Interceptors = []rpc.Interceptor{lose} })
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		if err := submitRows(ctx, c.NewClient("lossy"), []int{1, 2, 3}); err != nil {
			t.Fatal(err)
		}
		jobs := 0
		for range c.Client().List(t.Context(), sdk.JobFilter{}) {
			jobs++
		}
		if jobs != 3 {
			t.Errorf("3 rows have %d jobs", jobs)
		}
	})
}
