package main

import (
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) jobFork() *cobra.Command {
	var request apiv1.ForkJobRequest
	var input string
	var results []string
	var dryRun bool
	cmd := a.onJob("fork ID [--from STEP] [-i JSON|@FILE|-]", "Fork a job: start a new job from one of its steps", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		request.Id, request.Namespace = id, namespace
		request.NewId = ulid.Make().String()
		if cmd.Flags().Changed("input") {
			doc, err := a.readInput(input)
			if err != nil {
				return err
			}
			request.Input = &apiv1.Value{Inline: doc}
		}
		for _, r := range results {
			step, value, _ := strings.Cut(r, "=")
			doc, err := userinput.Input([]byte(value))
			if err != nil {
				return exit.Usagef("invalid --result %q: expected STEP=JSON: %v", r, err)
			}
			if request.Results == nil {
				request.Results = make(map[string][]byte)
			}
			request.Results[step] = doc
		}
		if dryRun {
			fork := &apiv1.ForkPreview{From: request.From, Input: request.Input, Results: request.Results}
			return a.previewRerun(cmd.Context(), client, &apiv1.PreviewRerunRequest{Id: id, Namespace: namespace, Fork: fork})
		}
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ForkJob, &request)
		if err != nil {
			return err
		}
		return a.printer().Message(answer, func(rows *output.Rows) { rows.Add(answer.GetId()) })
	})
	cmd.Long = `Starts a new job from a step of an existing job and prints the new ID. The original job is
not changed. Without --from, every step runs again.

The fork reuses the result of every step that succeeded, except the given step, compensated
steps, and the steps that come after either. All other steps run from their start. A branch that
was decided stays decided, unless the fork starts at or before the decision. --dry-run lists
each step as KEEP, SKIP or RUN.`
	cmd.Flags().StringVar(&request.From, "from", "", "first step to run again")
	cmd.Flags().StringVarP(&input, "input", "i", "", "new input: JSON, @FILE, or - for stdin (default: the original job's input)")
	cmd.Flags().StringArrayVar(&results, "result", nil, "override the result of an earlier step, as STEP=JSON (repeatable)")
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, dryRunUsage)
	return cmd
}

func (a *app) jobChange() *cobra.Command {
	var input, step string
	cmd := a.onJob("change ID -i JSON|@FILE|-", "Change the input of an unfinished job or of a waiting task", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		if !cmd.Flags().Changed("input") {
			return exit.Usagef("-i is required: it sets the new input")
		}
		doc, err := a.readInput(input)
		if err != nil {
			return err
		}
		value, err := a.upload(cmd.Context(), client, namespace, doc)
		if err != nil {
			return err
		}
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ChangeInput,
			&apiv1.ChangeInputRequest{Id: id, Namespace: namespace, Step: step, Input: value})
		return a.done(err, "job %s is %s; tasks that start from now on get the new input", id, answer.GetState())
	})
	cmd.Flags().StringVarP(&input, "input", "i", "", "new input: JSON, @FILE, or - for stdin")
	cmd.Flags().StringVar(&step, "step", "", "override the input of this step only")
	return cmd
}

func (a *app) jobView() *cobra.Command {
	var name string
	cmd := a.onJob("view ID", "Print the views (queryable state) that a job has published", func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListShown, &apiv1.ListShownRequest{Id: id, Namespace: namespace, Name: name})
		if err != nil {
			return err
		}
		return a.printer().Message(answer, func(rows *output.Rows) {
			rows.Add("VIEW", "AGE", "VALUE")
			for _, s := range answer.GetShown() {
				rows.Add(s.GetName(), output.Age(s.GetAtMs(), time.Now()), shown(s.GetValue()))
			}
		})
	})
	cmd.Flags().StringVar(&name, "name", "", "print only the view with this name")
	return cmd
}

// parsePairs parses the values of a repeatable flag of the form NAME=VALUE.
func pairs(flag string, given []string) (map[string]string, error) {
	if len(given) == 0 {
		return nil, nil
	}
	all := make(map[string]string)
	for _, g := range given {
		name, value, ok := strings.Cut(g, "=")
		if !ok || name == "" {
			return nil, exit.Usagef("invalid --%s %q: expected NAME=VALUE", flag, g)
		}
		all[name] = value
	}
	return all, nil
}
