package sdktest_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/durable"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// loseFirstResponses makes a client send each request of jobs twice.
func loseFirstResponses(cfg *sdk.ClientConfig) {
	var seen sync.Map
	lose := func(next connect.UnaryFunc) connect.UnaryFunc {
		return func(ctx context.Context, req connect.AnyRequest) (connect.AnyResponse, error) {
			res, err := next(ctx, req)
			if q, ok := req.Any().(*apiv1.SubmitJobsRequest); ok {
				if _, repeated := seen.LoadOrStore(q.Jobs[0].Id, nil); !repeated {
					return nil, connect.NewError(connect.CodeUnavailable, errors.New("reset"))
				}
			}
			return res, err
		}
	}
	cfg.Interceptors = append(cfg.Interceptors, connect.UnaryInterceptorFunc(lose))
}

func TestSubmitBatch_AKeysJobsRunInOrderThroughRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := sdktest.NewCluster(t, 1)
		c.ConfigureClients(loseFirstResponses)
		client := c.NewClient("lossy")
		inputs := strings.Split("abcdefghijkl", "")
		wait := sdk.Unique(sdk.UniqueConfig{Key: "k", OnConflict: sdk.Wait})
		added := sdk.NewSignal[int]("added")
		signal := sdk.WithSignal(added, 1)
		existing := sdk.Unique(sdk.UniqueConfig{Key: "k"})
		replace := sdk.Unique(sdk.UniqueConfig{Key: "k", OnConflict: sdk.Replace})
		for _, test := range []struct {
			name string
			opts []sdk.SubmitOption
			want []string
		}{
			{name: "wait", opts: []sdk.SubmitOption{wait}, want: inputs},
			{name: "signal", opts: []sdk.SubmitOption{existing, signal}, want: []string{"a"}},
			{name: "replace", opts: []sdk.SubmitOption{replace}, want: []string{"l"}},
			{name: "debounce", opts: []sdk.SubmitOption{sdk.Debounce("k", time.Second, 0)}, want: []string{"l"}},
			{name: "latest", opts: []sdk.SubmitOption{sdk.KeepLatest("k")}, want: []string{"l"}},
		} {
			ran := make(chan string, 2*len(inputs))
			book := durable.Define(test.name, func(ctx context.Context, in string) (int, error) {
				if test.name == "signal" {
					for range inputs { // a duplicate would be left over, and start another job
						_, _ = durable.Receive(ctx, added, 0)
					}
				}
				ran <- in
				return 0, nil
			})
			if _, err := sdk.SubmitBatch(t.Context(), client, book, inputs, test.opts...); err != nil {
				t.Errorf("%s: %v", test.name, err)
			}
			c.StartWorker(sdk.WorkerConfig{}, book)
			time.Sleep(3 * time.Second)
			var got []string
			for len(ran) > 0 {
				got = append(got, <-ran)
			}
			if !slices.Equal(got, test.want) {
				t.Errorf("%s: ran %v, want %v", test.name, got, test.want)
			}
		}
	})
}
