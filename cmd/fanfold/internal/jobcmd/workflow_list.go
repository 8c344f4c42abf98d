package jobcmd

import (
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/dag"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func workflowListCmd(a *cli.App) *cobra.Command {
	var request apiv1.ListWorkflowsRequest
	cmd := &cobra.Command{
		Use:     "list",
		Short:   "List what workers have registered, for submit --workflow",
		Example: cli.Examples("fanfold workflow list"),
		Args:    cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.ListWorkflows, &request)
			if err != nil {
				return err
			}
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("NAME", "KIND", "WORKERS")
				for _, w := range answer.GetWorkflows() {
					rows.Add(w.GetName(), workflowKind(w), w.GetWorkers())
				}
			})
		},
	}
	cli.NamespaceFlag(cmd, &request.Namespace)
	return cmd
}

func workflowKind(w *apiv1.Workflow) string {
	if w.GetTask() {
		return "task"
	}
	return "workflow"
}

func workflowShowCmd(a *cli.App) *cobra.Command {
	var request apiv1.GetWorkflowRequest
	cmd := &cobra.Command{
		Use:     "show NAME",
		Short:   "Show a registered workflow's current steps and an example input",
		Example: cli.Examples("fanfold workflow show order"),
		Args:    cli.Args(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			request.Name = args[0]
			answer, err := a.Call(cmd.Context(), apiv1connect.FanfoldClient.GetWorkflow, &request)
			if err != nil {
				return err
			}
			w := answer.GetWorkflow()
			graph, err := dag.Decode(w.GetGraph())
			if err != nil {
				return err
			}
			var steps []string
			for i := range graph.Steps {
				steps = append(steps, graph.Steps[i].Name)
			}
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add(workflowKind(w), w.GetName())
				rows.Add("workers", w.GetWorkers())
				rows.Add("steps", strings.Join(steps, ", "))
				rows.Add("input", output.Dash(w.GetExample()))
			})
		},
	}
	cli.NamespaceFlag(cmd, &request.Namespace)
	return cmd
}

func workflowDeleteCmd(a *cli.App) *cobra.Command {
	cmd := a.OnName("delete NAME", "Remove a workflow that no worker registers any more", cobra.NoFileCompletions,
		func(cmd *cobra.Command, client *apiclient.Client, namespace, name string) error {
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.DeleteWorkflow,
				&apiv1.DeleteWorkflowRequest{Namespace: namespace, Name: name})
			return a.Done(err, "workflow %s deleted", name)
		})
	cmd.Example = cli.Examples("fanfold workflow delete order")
	return cmd
}
