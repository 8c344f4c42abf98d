package queuecmd

import (
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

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
			for _, set := range []func() error{
				func() error { return setAgeing(settings, ageing) },
				func() error { return setLatencyTarget(settings, latency) },
				func() error { return setOrder(settings, order) },
				func() error { return setWeights(settings, weights) },
				func() error { return setRetention(settings, keeps) },
				func() (err error) {
					if cmd.Flags().Changed("budget") {
						settings.Budget, err = cli.ParseBudget(budget)
					}
					return err
				},
			} {
				if err := set(); err != nil {
					return err
				}
			}
			if dryRun {
				return previewRetention(cmd.Context(), a, client, name, settings)
			}
			_, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.SetQueue,
				&apiv1.SetQueueRequest{Name: name, Settings: settings})
			return a.Done(err, "queue %s updated", name.GetQueue())
		})
	cmd.Example = cli.Examples(
		"fanfold queue set mail --keep success:age=1d --budget jobs=1000000",
		"fanfold queue set mail --weight acme=5",
	)
	cmd.Long = `Changes a queue's settings, and creates the queue if necessary. Settings that you omit are
unchanged.

--keep replaces the retention policy for finished jobs in one state, as in --keep
failure:age=720h,count=100000,bytes=1GB. An omitted count or size is unlimited, and an omitted
age uses the default. --budget sets a quota on unfinished jobs, as in --budget
jobs=1000000,bytes=10GB; none removes it. Sizes are in bytes, or end in kB, MB, GB or TB.`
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
	ms := int64(-1)
	if text != "off" {
		d, err := userinput.ParseDuration(text)
		if err != nil || d < time.Millisecond {
			return exit.Usagef(`invalid --ageing %q: expected a duration of at least 1ms, such as 30s, or off`, text)
		}
		ms = userinput.Millis(d)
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

func setWeights(to *apiv1.QueueSettings, texts []string) error {
	for _, text := range texts {
		partition, weight, found := strings.CutLast(text, "=")
		if !found {
			return exit.Usagef("invalid --weight %q: expected PARTITION=N", text)
		}
		n, err := strconv.ParseUint(weight, 10, 32)
		if err != nil {
			return exit.Usagef("invalid --weight %q: %q is not a number", text, weight)
		}
		if to.Weights == nil {
			to.Weights = make(map[string]uint32)
		}
		to.Weights[partition] = uint32(n)
	}
	return nil
}

func setRetention(to *apiv1.QueueSettings, texts []string) error {
	for _, text := range texts {
		state, list, _ := strings.Cut(text, ":")
		keep := new(apiv1.Retention)
		switch strings.ToLower(state) {
		case "success":
			to.Success = keep
		case "failure":
			to.Failure = keep
		case "canceled":
			to.Canceled = keep
		default:
			return exit.Usagef("invalid --keep %q: it must start with success:, failure: or canceled:", text)
		}
		err := cli.ParseLimits("--keep", list, func(key, value string) (limit uint64, err error) {
			switch key {
			case "age":
				var d time.Duration
				d, err = userinput.ParseDuration(value)
				keep.AgeMs = userinput.Millis(d)
				limit = uint64(max(keep.AgeMs, 0))
			case "count":
				limit, err = cli.ParseCount(value)
				keep.Count = limit
			case "bytes":
				limit, err = output.ParseBytes(value)
				keep.Bytes = limit
			default:
				return 0, exit.Usagef("unknown --keep key %q: use age, count or bytes", key)
			}
			return limit, err
		})
		if err != nil {
			return err
		}
	}
	return nil
}
