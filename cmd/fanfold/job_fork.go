package main

import (
	"strings"
	"time"

	"github.com/oklog/ulid/v2"
	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/remote"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/typed"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) jobFork() *cobra.Command {
	var request apiv1.ForkJobRequest
	var input string
	var results []string
	cmd := a.onJob("fork ID [--from STEP] [-i JSON|@FILE|-]", "Begin a job that goes on from a step of another", func(cmd *cobra.Command, client *remote.Client, f jobFlags, id string) error {
		request.Id, request.Namespace, request.NewId = id, f.namespace, ulid.Make().String()
		if cmd.Flags().Changed("input") {
			doc, err := a.readInput(input)
			if err != nil {
				return err
			}
			request.Input = &apiv1.Value{Inline: doc}
		}
		for _, r := range results {
			step, value, _ := strings.Cut(r, "=")
			doc, err := typed.Input([]byte(value))
			if err != nil {
				return exit.Usagef("--result %q has not the form STEP=JSON: %v", r, err)
			}
			if request.Results == nil {
				request.Results = make(map[string][]byte)
			}
			request.Results[step] = doc
		}
		answer, err := remote.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ForkJob, &request)
		if err != nil {
			return err
		}
		return a.printer().Message(answer, func(rows *output.Rows) { rows.Add(answer.GetId()) })
	})
	cmd.Long = `Begins a job that goes on from a step of another, and prints its id. What had succeeded before that step is taken over; the step, what comes after
it, and what had not succeeded run. Without --from everything runs again.`
	cmd.Flags().StringVar(&request.From, "from", "", "the step that runs first")
	cmd.Flags().StringVarP(&input, "input", "i", "", "another input: JSON, @FILE or - (default: that of the old job)")
	cmd.Flags().StringArrayVar(&results, "result", nil, "STEP=JSON: what a step before is taken to have returned; may be given many times")
	return cmd
}

func (a *app) jobChange() *cobra.Command {
	var input, step string
	cmd := a.onJob("change ID -i JSON|@FILE|-", "Give a job that has not ended another input, or one of its tasks that waits", func(cmd *cobra.Command, client *remote.Client, f jobFlags, id string) error {
		if !cmd.Flags().Changed("input") {
			return exit.Usagef("give the new input with -i")
		}
		doc, err := a.readInput(input)
		if err != nil {
			return err
		}
		value, err := a.upload(cmd.Context(), client, f.namespace, doc)
		if err != nil {
			return err
		}
		answer, err := remote.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ChangeInput,
			&apiv1.ChangeInputRequest{Id: id, Namespace: f.namespace, Step: step, Input: value})
		return a.done(err, "job %s is %s, and what begins from now on has the new input", id, answer.GetState())
	})
	cmd.Flags().StringVarP(&input, "input", "i", "", "the new input: JSON, @FILE or -")
	cmd.Flags().StringVar(&step, "step", "", "of this task alone, in place of what its workflow gives it")
	return cmd
}

func (a *app) jobView() *cobra.Command {
	var name string
	cmd := a.onJob("view ID", "Print what a job shows to those who follow it", func(cmd *cobra.Command, client *remote.Client, f jobFlags, id string) error {
		answer, err := remote.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListShown, &apiv1.ListShownRequest{Id: id, Namespace: f.namespace, Name: name})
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
	cmd.Flags().StringVar(&name, "name", "", "only this view")
	return cmd
}

// pairs reads flags of the form NAME=VALUE.
func pairs(flag string, given []string) (map[string]string, error) {
	if len(given) == 0 {
		return nil, nil
	}
	all := make(map[string]string)
	for _, g := range given {
		name, value, ok := strings.Cut(g, "=")
		if !ok || name == "" {
			return nil, exit.Usagef("--%s %q has not the form NAME=VALUE", flag, g)
		}
		all[name] = value
	}
	return all, nil
}
