package main

import (
	"context"
	"fmt"

	"github.com/fanfold/fanfold/cluster/offers"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/dag"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// NoteMissingWorkers warns on standard error about each task of graph that no connected worker
// runs. The job will wait for one, which is intended if the workers start later, and puzzling if a
// name is misspelled. The check is best effort: it prints nothing if the workers cannot be listed.
func (a *app) noteMissing(ctx context.Context, client *apiclient.Client, namespace string, graph *dag.Graph) {
	if len(offers.Of(graph)) == 0 {
		return
	}
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListWorkers, &apiv1.ListWorkersRequest{Namespace: namespace})
	if err != nil {
		return
	}
	for _, n := range offers.Of(withDeclaredQueues(graph, answer.GetWorkers())) {
		if missing := n.Missing(answer.GetWorkers()); missing != "" {
			fmt.Fprintln(a.err, "note:", missing)
		}
	}
}

// withDeclaredQueues returns the graph with the queues that the cluster will give its tasks.
func withDeclaredQueues(graph *dag.Graph, workers []*apiv1.Worker) *dag.Graph {
	defaults := map[string]string{}
	for _, worker := range workers {
		for _, kind := range worker.GetKinds() {
			defaults[kind.GetName()] = kind.GetDefaults()
		}
	}
	encoded, err := dag.PinQueues(dag.Encode(graph), func(task string) (dag.Options, bool) {
		o, err := dag.ParseDefaults([]byte(defaults[task]))
		return o, err == nil
	})
	if err != nil {
		return graph
	}
	pinned, err := dag.Decode(encoded)
	if err != nil {
		return graph
	}
	return pinned
}
