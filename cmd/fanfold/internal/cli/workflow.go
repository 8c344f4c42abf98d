package cli

import (
	"context"
	"encoding/json"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
	"github.com/fanfold/fanfold/sdk/data"
)

// WorkflowFlags adds --workflow and --files.
func WorkflowFlags(cmd *cobra.Command, name *string, files *[]string) {
	userinput.NonEmptyVar(cmd.Flags(), name, "workflow", "", "run the current version of this registered workflow (see fanfold workflow list)")
	cmd.Flags().StringArrayVar(files, "files", nil, "with --workflow: file pattern as the input of a map-reduce (repeatable)")
}

// RegisteredWorkflow returns the workflow that --workflow names, or nil without that flag. hasGraph
// says that the command has a graph file or --task too. version is that of a pinned job.
func (a *App) RegisteredWorkflow(
	ctx context.Context, namespace, name, version string, hasGraph bool,
) (*apiv1.Workflow, error) {
	if name == "" {
		return nil, nil
	}
	if hasGraph {
		return nil, exit.Usagef("--workflow cannot be used with --task or a graph file")
	}
	client, err := a.Client()
	if err != nil {
		return nil, err
	}
	answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetWorkflow,
		&apiv1.GetWorkflowRequest{Namespace: namespace, Name: name, Version: version})
	return answer.GetWorkflow(), err
}

// FilesInput returns the value of --input that --files stands for, or input without that flag.
func FilesInput(w *apiv1.Workflow, patterns []string, input string) (string, error) {
	switch {
	case len(patterns) == 0:
		return input, nil
	case w == nil || input != "null":
		return "", exit.Usagef("--files requires --workflow, and takes the place of --input")
	case w.GetExample() != mapreduce.SourceExample:
		return "", exit.Usagef("the input of %s is not a data.Source: use --input; `fanfold workflow show %[1]s` has an example", w.GetName())
	}
	var source data.Source[string]
	for _, pattern := range patterns {
		if pattern == "" {
			return "", exit.Usagef("--files must not be empty")
		}
		// The worker chooses the format, since it knows the type of the records.
		source.Inputs = append(source.Inputs, data.Input{Pattern: data.Lines(pattern).Inputs[0].Pattern})
	}
	doc, err := json.Marshal(source)
	return string(doc), err
}
