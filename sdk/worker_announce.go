package sdk

import (
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
)

// announceRetry is how often a worker offers its workflows to a cluster whose upgrade is unfinished.
const announceRetry = 10 * time.Second

// catalog describes what was passed to Register. Workflows come first, because they take precedence
// over tasks when names or room are short.
func (w *Worker) catalog() []*apiv1.Workflow {
	var workflows, tasks []*apiv1.Workflow
	seen := map[string]bool{} // graphs
	var dataExample func(reflect.Type) string
	if linkedData != nil {
		dataExample = linkedData.ExampleOf
	}
	for _, u := range w.units {
		example := jsontype.Example(u.definition().inputType(), dataExample)
		switch def := u.definition().(type) {
		case *taskDef:
			tasks = append(tasks, &apiv1.Workflow{Name: def.core.name, Task: true, Example: example})
		case *workflowDef:
			graph, options, err := linkedClients{}.Describe(u, nil)
			if err == nil && !seen[string(graph)] {
				seen[string(graph)] = true
				workflows = append(workflows, &apiv1.Workflow{Name: def.name, Graph: graph, Options: options, Example: example})
			}
		}
	}
	return slices.Concat(workflows, tasks)
}

// startAnnouncing announces the worker's workflows once for each session. They are not part of the
// hello, which every worker repeats after a failover. Precondition: mu is held.
func (s *session) startAnnouncing(w *apiv1.Welcome) {
	if w.Workflows && s.announced.Swap(w.Session) != w.Session {
		go s.announce(w.Session)
	}
}

func (s *session) announce(key uint64) {
	client := s.worker.client
	request := &apiv1.AnnounceWorkflowsRequest{Namespace: client.cfg.Namespace, Session: key, Workflows: s.worker.catalog()}
	warn := func(why string) {
		s.log.Warn("a workflow is not announced, so this version of it cannot be started by name", "error", why)
	}
	for s.announced.Load() == key {
		err := client.Call(s.life, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
			res, err := api.AnnounceWorkflows(ctx, request)
			if err == nil {
				for _, warning := range res.Warnings {
					warn(warning)
				}
			}
			return err
		})
		rejected, _ := errors.AsType[*APIError](err)
		switch {
		case err == nil, errors.Is(err, ErrNotFound), errors.Is(err, ErrClosed):
			return
		case rejected != nil && slices.Contains([]string{"INVALID", "TOO_LARGE", "FORBIDDEN"}, rejected.Code):
			warn(err.Error())
			return
		}
		select {
		case <-s.life.Done():
			return
		case <-time.After(announceRetry):
		}
	}
}
