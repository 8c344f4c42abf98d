package queuecmd

import (
	"cmp"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func queueSetCmd(a *cli.App) *cobra.Command {
	var ageing, budget, latency, order string
	var weights, keeps []string
	var dryRun bool
	cmd := onQueue(a, "set", "Create a queue or change its settings",
		func(cmd *cobra.Command, client *apiclient.Client, name *apiv1.QueueName) error {
			settings := new(apiv1.QueueSettings)
			hasBudget := cmd.Flags().Changed("budget")
			mergeInto := func(old *apiv1.QueueSettings) (err error) {
				if hasBudget {
					settings.Budget, err = cli.MergeBudget(old.GetBudget(), budget)
				}
				return cmp.Or(err, mergeRetention(settings, old, keeps))
			}
			err := cmp.Or(setAgeing(settings, ageing), setLatencyTarget(settings, latency), setOrder(settings, order),
				setWeights(settings, weights), mergeInto(nil))
			if err != nil {
				return err
			}
			request := &apiv1.SetQueueRequest{Name: name, Settings: settings}
			if hasBudget || len(keeps) > 0 { // the API replaces these as a whole
				old, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.GetQueue,
					&apiv1.GetQueueRequest{Name: name})
				if code, _ := exit.Of(err); err != nil && code != exit.NotFound {
					return err
				}
				request.ExpectedRevision = old.GetQueue().GetRevision()
				if err := mergeInto(old.GetQueue().GetSettings()); err != nil {
					return err
				}
			}
			if dryRun {
				return previewRetention(cmd.Context(), a, client, name, settings)
			}
			_, err = apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.SetQueue, request)
			return a.Done(err, "queue %s updated%s", name.GetQueue(), policiesText(settings))
		})
	cmd.Example = cli.Examples(
		"fanfold queue set mail --keep success:age=1d --budget jobs=1000000",
		"fanfold queue set mail --weight acme=5",
	)
	cmd.Long = `Changes a queue's settings, and creates the queue if necessary. Settings that you omit are
unchanged.

--keep changes the retention policy for finished jobs in one state, as in --keep
failure:age=720h,count=100000,bytes=1GB. --budget changes the quota on unfinished jobs, as in
--budget jobs=1000000,bytes=10GB. A limit that you omit is unchanged, and the command prints the
resulting policy. age=default, count=none, jobs=none and bytes=none remove one limit, and
--keep STATE:none and --budget none remove all. Sizes are in bytes, or
end in kB, MB, GB or TB.`
	cmd.Flags().StringVar(&ageing, "ageing", "",
		`waiting time that raises a task's priority by one level, such as 30s, or "off" (default 1m)`)
	cmd.Flags().StringArrayVar(&weights, "weight", nil,
		"fair-share weight of a partition, as PARTITION=N from 1 to 1,000; 0 resets it to 1 (repeatable)")
	cmd.Flags().StringArrayVar(&keeps, "keep", nil,
		"retention for success, failure or canceled jobs, as STATE:[age=D][,count=N][,bytes=SIZE] (repeatable)")
	cmd.Flags().StringVar(&budget, "budget", "", "quota on unfinished jobs, as [jobs=N][,bytes=SIZE], or none")
	userinput.NonEmptyVar(cmd.Flags(), &latency, "latency-target", "",
		`how long due work may wait before that is a severe problem, such as 2m, or "default"`)
	userinput.NonEmptyVar(cmd.Flags(), &order, "order", "",
		`"started-first", the default, lets a job's later steps keep its place; with "fifo", each joins the back`)
	cli.DryRunFlag(cmd, &dryRun, "deleted by --keep")
	return cmd
}

func setAgeing(to *apiv1.QueueSettings, text string) error {
	if text == "" {
		return nil
	}
	ms, err := statusview.ParseAgeing(text)
	if err != nil {
		return exit.Usagef("invalid --ageing %v", err)
	}
	to.AgeingMs = &ms
	return nil
}

func setLatencyTarget(to *apiv1.QueueSettings, text string) error {
	switch d, err := userinput.ParseDuration(text); {
	case text == "":
	case text == "default":
		to.LatencyTargetMs = new(int64)
	case err != nil || d < time.Second:
		return exit.Usagef("invalid --latency-target %q: expected a duration of at least 1s, or default", text)
	default:
		to.LatencyTargetMs = new(userinput.Millis(d))
	}
	return nil
}

func setOrder(to *apiv1.QueueSettings, text string) error {
	switch text {
	case "":
	case "fifo", "started-first":
		to.StartedFirst = new(text == "started-first")
	default:
		return exit.Usagef("invalid --order %q: expected fifo or started-first", text)
	}
	return nil
}

func setWeights(to *apiv1.QueueSettings, texts []string) (err error) {
	if to.Weights, err = statusview.ParseWeights(strings.Join(texts, "\n")); err != nil {
		return exit.Usagef("invalid --weight %v", err)
	}
	return nil
}

// mergeRetention sets the policies that texts name, starting from those of old, which may be nil.
func mergeRetention(to, old *apiv1.QueueSettings, texts []string) error {
	merged := map[string]*apiv1.Retention{}
	stored := map[string]*apiv1.Retention{
		"success": old.GetSuccess(), "failure": old.GetFailure(), "canceled": old.GetCanceled(),
	}
	for _, text := range texts {
		state, list, _ := strings.Cut(text, ":")
		state = strings.ToLower(state)
		if _, ok := stored[state]; !ok {
			return exit.Usagef("invalid --keep %q: it must start with success:, failure: or canceled:", text)
		}
		if list == "" || list == "none" {
			merged[state] = new(apiv1.Retention)
			continue
		}
		was := cmp.Or(merged[state], stored[state])
		keep := &apiv1.Retention{Count: was.GetCount(), Bytes: was.GetBytes()}
		age := uint64(was.GetAgeMs())
		err := cli.MergeLimits("--keep", list, []cli.Limit{
			{Key: "age", Value: &age, Parse: parseAge, Unset: "default"},
			{Key: "count", Value: &keep.Count, Parse: cli.ParseCount, Unset: "none"},
			{Key: "bytes", Value: &keep.Bytes, Parse: output.ParseBytes, Unset: "none"},
		})
		if err != nil {
			return err
		}
		keep.AgeMs = int64(age)
		merged[state] = keep
	}
	to.Success = merged["success"]
	to.Failure = merged["failure"]
	to.Canceled = merged["canceled"]
	return nil
}

func parseAge(text string) (ms uint64, err error) {
	d, err := userinput.ParseDuration(text)
	return uint64(max(userinput.Millis(d), 0)), err
}

// policiesText describes the merged policies. A limit from an earlier command may go on deleting jobs.
func policiesText(s *apiv1.QueueSettings) (text string) {
	states := []string{"success", "failure", "canceled"}
	for i, keep := range []*apiv1.Retention{s.Success, s.Failure, s.Canceled} {
		if keep != nil {
			text += "; keep " + states[i] + ": " + cli.RetentionText(keep)
		}
	}
	if s.Budget != nil {
		text += "; budget: " + cli.BudgetText(s.Budget)
	}
	return text
}
