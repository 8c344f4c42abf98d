// Command fanfold-peer runs one benchmark workload against a running cluster. The harness in the
// peers directory starts it, and runs the same workloads on other task systems; see README.md.
//
//	PEER_FANFOLD=127.0.0.1:7400,127.0.0.1:7500 fanfold-peer W1|W2|...|W13
//
// It prints one line of JSON. The cluster must be fresh, because W2 and W7 count all its jobs.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

const (
	concurrency = 64 // number of submitting clients, and of worker slots
	startWait   = 30 * time.Second
)

// peer holds what a workload needs: a client, and the times that the handlers record.
type peer struct {
	config   sdk.ClientConfig
	client   *sdk.Client
	recorder *recorder
}

var workloads = map[string]func(context.Context, *peer) (line, error){
	"W1": enqueue, "W2": drain, "W3": latency, "W4": chains, "W5": mapReduce, "W6": functions, "W7": sustained,
	"W8": steady, "W9": fleet,
	"W10": workflowLoad("W10"), "W11": workflowLoad("W11"), "W12": workflowLoad("W12"), "W13": workflowLoad("W13"),
}

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, "fanfold-peer:", err)
		os.Exit(1)
	}
}

func run(args []string) error {
	if len(args) != 1 || workloads[args[0]] == nil {
		return errors.New("name one workload: W1 to W13")
	}
	addresses := os.Getenv("PEER_FANFOLD")
	if addresses == "" {
		return errors.New("PEER_FANFOLD is not set: set it to the comma-separated API addresses of the nodes")
	}
	config := sdk.ClientConfig{Addresses: strings.Split(addresses, ",")}
	client, err := sdk.NewClient(config)
	if err != nil {
		return err
	}
	defer client.Close()
	p := &peer{config: config, client: client, recorder: newRecorder()}
	ctx := context.Background()
	ready, cancel := context.WithTimeout(ctx, startWait)
	defer cancel()
	if _, err := p.succeeded(ready); err != nil { // waits for a leader
		return err
	}
	result, err := workloads[args[0]](ctx, p)
	if err != nil {
		return err
	}
	result["workload"] = args[0]
	if result["concurrency"] == nil {
		result["concurrency"] = concurrency
	}
	return result.print(os.Stdout)
}

// work starts the worker, and returns a function that stops it.
func (p *peer) work(ctx context.Context) (stop func() error) {
	return workOn(ctx, p.client, concurrency, p.recorder.tasks()...)
}

// workOn is like work, with another client, slots and tasks.
func workOn(ctx context.Context, client *sdk.Client, slots int, tasks ...sdk.Registrable) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	worker := sdk.NewWorker(client, sdk.WorkerConfig{
		Queues: map[string]int{"default": slots}, DrainTimeout: 5 * time.Second,
	})
	worker.Register(tasks...)
	done := make(chan error, 1)
	go func() { done <- worker.Run(ctx) }()
	return func() error {
		cancel()
		return <-done
	}
}

// succeeded returns the number of jobs that have succeeded and stored their results.
func (p *peer) succeeded(ctx context.Context) (int, error) {
	var done int
	err := p.client.Call(ctx, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		status, err := api.ClusterStatus(ctx, &apiv1.ClusterStatusRequest{})
		if err != nil {
			return err
		}
		if status.GetLeaderId() == "" {
			return connect.NewError(connect.CodeUnavailable, errors.New("no leader yet"))
		}
		done = int(status.GetCounters().GetJobsSucceeded())
		return nil
	})
	return done, err
}
