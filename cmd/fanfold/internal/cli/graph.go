package cli

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// ReadGraph returns the graph of a single task, or else the graph in the file args[0]. task and
// queue are the values of --task and --queue.
func (a *App) ReadGraph(task, queue string, args []string) (*dag.Graph, error) {
	if (task != "") == (len(args) == 1) {
		return nil, exit.Usagef("give either a graph file or --task NAME")
	}
	if task != "" {
		b := dag.NewBuilder(task)
		b.Output(b.Task(task, dag.Step{Task: task, Input: dag.Input(), Options: dag.Options{Queue: queue}}))
		graph, err := b.Build()
		return graph, exit.With(exit.Usage, "", wording.Error(err))
	}
	graph, err := a.readGraphFile(args[0])
	if code, _ := exit.Of(err); errors.Is(err, fs.ErrNotExist) && dag.ValidName(args[0]) && filepath.Ext(args[0]) == "" {
		return nil, exit.With(code, "to start a registered workflow, use --workflow "+args[0], err)
	}
	if err != nil || queue == "" {
		return graph, err
	}
	return WithQueue(dag.Encode(graph), queue)
}

// readGraphFile reads a graph, as JSON or in the text form.
func (a *App) readGraphFile(name string) (*dag.Graph, error) {
	raw, err := a.ReadFile(name, "the maximum for a graph is 1 MiB")
	if err != nil {
		return nil, err
	}
	text, err := userinput.Text(raw)
	var graph *dag.Graph
	text = bytes.TrimSpace(text)
	switch {
	case err != nil:
	case len(text) == 0:
		err = errors.New("line 1, column 1: the input is empty; expected a graph as JSON, or as text such as `greet: hello:task`")
	case bytes.HasPrefix(text, []byte("{")):
		_, err = userinput.JSON(raw)
		if err == nil {
			if graph, err = dag.Decode(text); err != nil {
				err = fmt.Errorf("%w%s", err, wording.SuggestField(err))
			} else {
				graph, err = undoUncertain(graph, text)
			}
		}
	default:
		graph, err = dag.Parse(string(text))
	}
	if err != nil {
		return nil, exit.With(exit.Usage, "fix the graph and submit again; nothing was stored",
			fmt.Errorf("%s: %w", FileName(name), wording.Error(err)))
	}
	return graph, nil
}

// WithQueue decodes a graph and moves all its tasks to queue, unless queue is empty.
func WithQueue(encoded []byte, queue string) (*dag.Graph, error) {
	graph, err := dag.Decode(encoded)
	if err == nil && queue != "" {
		for i := range graph.Steps {
			graph.Steps[i].Options.Queue = queue
		}
		graph, err = dag.Decode(dag.Encode(graph))
	}
	return graph, exit.With(exit.Usage, "", wording.Error(err))
}

// NoteMissingWorkers warns on standard error about each task of graph that no connected worker
// runs. The job will wait for one, which is intended if the workers start later, and puzzling if a
// name is misspelled. The check is best effort: it prints nothing if the workers cannot be listed.
func (a *App) NoteMissingWorkers(ctx context.Context, client *apiclient.Client, namespace string, graph *dag.Graph) {
	if len(statusview.NeedsOf(graph)) == 0 {
		return
	}
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListWorkers,
		&apiv1.ListWorkersRequest{Namespace: namespace})
	if err != nil {
		return
	}
	for _, n := range statusview.NeedsOf(withDeclaredQueues(graph, answer.GetWorkers())) {
		if missing := n.Missing(answer.GetWorkers()); missing != "" {
			fmt.Fprintln(a.Err, "note:", missing)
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
