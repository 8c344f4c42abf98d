package cli

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// completionTimeout limits how long the shell waits for a node. After it, nothing is offered.
const completionTimeout = time.Second

// Completion returns the shell completions of an argument or flag. It need not filter them by the
// typed prefix.
type Completion = func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective)

// completeFrom returns a Completion of the first argument, or of a flag, whose candidates come from
// the cluster.
func (a *App) completeFrom(ask func(ctx context.Context, client *apiclient.Client, namespace string) ([]cobra.Completion, error)) Completion {
	return func(cmd *cobra.Command, args []string, _ string) ([]cobra.Completion, cobra.ShellCompDirective) {
		client, err := a.Client()
		if err != nil || len(args) > 0 {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), completionTimeout)
		defer cancel()
		namespace, _ := cmd.Flags().GetString("namespace")
		found, err := ask(ctx, client, namespace)
		if err != nil {
			return nil, cobra.ShellCompDirectiveNoFileComp
		}
		return found, cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteJob completes the IDs of the newest jobs.
func (a *App) CompleteJob() Completion {
	return a.completeFrom(func(ctx context.Context, client *apiclient.Client, namespace string) (found []cobra.Completion, err error) {
		answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListJobs,
			&apiv1.ListJobsRequest{Namespace: namespace, PageSize: 100, AllowPartial: true})
		for _, j := range answer.GetJobs() {
			about := j.GetWorkflow() + " " + statusview.JobState(j) + " " + output.Age(j.GetCreatedMs(), time.Now())
			found = append(found, cobra.CompletionWithDesc(j.GetId(), output.OneLine(about)))
		}
		return found, err
	})
}

// CompleteBatch completes the IDs of the newest batches.
func (a *App) CompleteBatch() Completion {
	return a.completeFrom(func(ctx context.Context, client *apiclient.Client, namespace string) (found []cobra.Completion, err error) {
		answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListBatches,
			&apiv1.ListBatchesRequest{Namespace: namespace, PageSize: 100})
		for _, b := range answer.GetBatches() {
			found = append(found, cobra.CompletionWithDesc(b.GetId(), output.OneLine(b.GetName()+" "+b.GetState())))
		}
		return found, err
	})
}

// CompleteQueue completes the names of queues.
func (a *App) CompleteQueue() Completion {
	return a.completeFrom(func(ctx context.Context, client *apiclient.Client, namespace string) (found []cobra.Completion, err error) {
		answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListQueues,
			&apiv1.ListQueuesRequest{Namespace: namespace})
		for _, q := range answer.GetQueues() {
			found = append(found, q.GetName())
		}
		return found, err
	})
}

// CompleteSchedule completes the names of schedules.
func (a *App) CompleteSchedule() Completion {
	return a.completeFrom(func(ctx context.Context, client *apiclient.Client, namespace string) (found []cobra.Completion, err error) {
		answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListSchedules,
			&apiv1.ListSchedulesRequest{Namespace: namespace})
		for _, s := range answer.GetSchedules() {
			found = append(found, s.GetSchedule().GetName())
		}
		return found, err
	})
}

// completeTask completes the tasks that connected workers offer.
func (a *App) completeTask() Completion {
	return a.completeFrom(func(ctx context.Context, client *apiclient.Client, namespace string) (found []cobra.Completion, err error) {
		answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListWorkers,
			&apiv1.ListWorkersRequest{Namespace: namespace})
		seen := map[string]bool{}
		for _, w := range answer.GetWorkers() {
			for _, t := range w.GetKinds() {
				if name := t.GetName(); !seen[name] {
					seen[name] = true
					found = append(found, name)
				}
			}
		}
		return found, err
	})
}

// CompleteSignal completes the signal names of running workflows. It inspects one job of each
// workflow.
func (a *App) CompleteSignal() Completion {
	return a.completeFrom(func(ctx context.Context, client *apiclient.Client, namespace string) (found []cobra.Completion, err error) {
		const maxWorkflows = 20
		answer, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListJobs,
			&apiv1.ListJobsRequest{Namespace: namespace, State: "RUNNING", PageSize: 100, AllowPartial: true})
		workflows, names := map[string]bool{}, map[string]bool{}
		for _, j := range answer.GetJobs() {
			if workflows[j.GetWorkflow()] || len(workflows) == maxWorkflows {
				continue
			}
			workflows[j.GetWorkflow()] = true
			whole, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.GetJob,
				&apiv1.GetJobRequest{Id: j.GetId(), Namespace: namespace})
			if err != nil {
				break // offer the names found so far
			}
			for _, s := range whole.GetJob().GetSteps() {
				if name := s.GetTask(); s.GetKind() == "signal" && !names[name] {
					names[name] = true
					found = append(found, cobra.CompletionWithDesc(name, output.OneLine(j.GetWorkflow())))
				}
			}
		}
		return found, err
	})
}

// addCompletions registers completions for the --queue, --task and --job flags of cmd and its
// descendants.
func (a *App) addCompletions(cmd *cobra.Command) {
	for name, complete := range map[string]Completion{"queue": a.CompleteQueue(), "task": a.completeTask(), "job": a.CompleteJob()} {
		if cmd.Flags().Lookup(name) != nil {
			_ = cmd.RegisterFlagCompletionFunc(name,
				func(cmd *cobra.Command, _ []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
					return complete(cmd, nil, typed)
				}) // fails only if the flag already has a completion
		}
	}
	for _, c := range cmd.Commands() {
		a.addCompletions(c)
	}
}
