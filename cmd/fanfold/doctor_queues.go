package main

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// maxNamed limits the queues or workers that one finding lists.
const maxNamed = 10

// examineQueues reports queues that have waiting tasks and no worker, and workers with stuck
// handlers. It reads the node's own state, so that it does not wait for a leader.
func examineQueues(ctx context.Context, client *apiclient.Client) []finding {
	ctx, cancel := context.WithTimeout(ctx, doctorPatience)
	defer cancel()
	const stale = apiv1.Consistency_CONSISTENCY_STALE
	namespaces, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListNamespaces, &apiv1.ListNamespacesRequest{Consistency: stale})
	if err != nil {
		return nil // the node checks report the cause, or the token has no read access
	}
	var unserved, stuck []string
	for _, namespace := range namespaces.GetNamespaces() {
		name := namespace.GetName()
		queues, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListQueues, &apiv1.ListQueuesRequest{Namespace: name, Consistency: stale})
		var workers *apiv1.ListWorkersResponse
		if err == nil {
			workers, err = apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListWorkers, &apiv1.ListWorkersRequest{Namespace: name, Consistency: stale})
		}
		if err != nil {
			return []finding{{"queues", doubtful, fmt.Sprintf("cannot check namespace %s: %v", name, err), "see fanfold queue list"}}
		}
		unserved = append(unserved, unservedQueues(queues.GetQueues(), workers.GetWorkers())...)
		for _, w := range workers.GetWorkers() {
			if w.GetStuck() > 0 {
				stuck = append(stuck, fmt.Sprintf("%q (%d slots)", w.GetName(), w.GetStuck()))
			}
		}
	}
	var all []finding
	if len(unserved) > 0 {
		all = append(all, finding{"queues", doubtful, "tasks are waiting, and no worker serves " + firstNamed(unserved),
			"start a worker for the queue, or add it to a worker's queues"})
	}
	if len(stuck) > 0 {
		all = append(all, finding{"workers", doubtful, "handlers that have timed out still hold slots on " + firstNamed(stuck),
			"make the handlers return when their context ends, and restart the workers"})
	}
	return all
}

// unservedQueues describes the queues of one namespace whose waiting tasks no worker would take.
func unservedQueues(queues []*apiv1.Queue, workers []*apiv1.Worker) (names []string) {
	served := map[string]bool{}
	for _, w := range workers {
		for _, q := range w.GetQueues() {
			served[q.GetQueue()] = served[q.GetQueue()] || !w.GetAway() && !w.GetDraining()
		}
	}
	for _, q := range queues {
		if q.GetPending() == 0 || q.GetPaused() || served[q.GetName()] {
			continue
		}
		name := q.GetName()
		if q.GetNamespace() != "default" {
			name += " in namespace " + q.GetNamespace()
		}
		names = append(names, fmt.Sprintf("queue %s (%d waiting)", name, q.GetPending()))
	}
	return names
}

func firstNamed(names []string) string {
	if len(names) > maxNamed {
		names = append(slices.Clone(names[:maxNamed]), fmt.Sprintf("and %d more", len(names)-maxNamed))
	}
	return strings.Join(names, ", ")
}
