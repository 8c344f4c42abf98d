package main

import (
	"context"
	"net/http"

	restate "github.com/restatedev/sdk-go"
	"github.com/restatedev/sdk-go/ingress"
	b "peers/benchlib"
	"peers/benchlib/flows"
)

// Flows has the workflows of W10 to W13. It is a plain service, because Restate's workflow type
// adds keyed state that they do not need.
type Flows struct{}

func (Flows) Increment(_ restate.Context, n int) (int, error) { return flows.Step(n), nil }

func (Flows) Steps(c restate.Context, in flows.Input) (n int, err error) {
	n = in.ID
	for range flows.Length {
		n, err = restate.Run(c, func(restate.RunContext) (int, error) { return flows.Step(n), nil })
		if err != nil {
			return 0, err
		}
	}
	return n, nil
}

func (Flows) Calls(c restate.Context, in flows.Input) (n int, err error) {
	n = in.ID
	for range flows.Length {
		if n, err = restate.Service[int](c, "Flows", "Increment").Request(n); err != nil {
			return 0, err
		}
	}
	return n, nil
}

func (Flows) FanOut(c restate.Context, in flows.Input) (sum int, err error) {
	calls := make([]restate.ResponseFuture[int], flows.Width)
	for i := range calls {
		calls[i] = restate.Service[int](c, "Flows", "Increment").RequestFuture(in.ID + i)
	}
	for _, call := range calls {
		n, err := call.Response()
		if err != nil {
			return 0, err
		}
		sum += n
	}
	return sum, nil
}

// runWorkflows starts no workers, because Restate calls the one endpoint that main has registered.
func runWorkflows(workload flows.Workload, ingressURL string) b.M {
	connect := func() (flows.Client, error) {
		own := &http.Client{Transport: &http.Transport{}}
		client := ingress.NewClient(ingressURL, ingress.WithHttpClient(own))
		return func(ctx context.Context, kind flows.Kind, in flows.Input) (int, error) {
			return ingress.Service[flows.Input, int](client, "Flows", string(kind)).Request(ctx, in)
		}, nil
	}
	result, err := workload.Run(ctx, flows.System{Connect: connect})
	b.Must(err)
	return result
}
