package main

import (
	"fmt"
	"strconv"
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

func (a *app) dead() *cobra.Command {
	return group("dead", "Inspect, retry and discard jobs in the dead-letter queue", a.deadList(), a.deadGroups(), a.deadRetry(), a.deadDiscard(), a.deadRedrives(), a.deadStop())
}

// deadFlags are the flags that select dead jobs.
type deadFlags struct {
	namespace, workflow, queue, errorType, fingerprint, since, until string
	wait                                                             bool // wait for the redrive to finish
}

func (f *deadFlags) add(cmd *cobra.Command) {
	namespaceFlag(cmd, &f.namespace)
	userinput.NonEmptyVar(cmd.Flags(), &f.workflow, "workflow", "", "only jobs of this workflow or task")
	userinput.NonEmptyVar(cmd.Flags(), &f.queue, "queue", "", "only jobs that failed in this queue")
	userinput.NonEmptyVar(cmd.Flags(), &f.errorType, "error-type", "", "only jobs with an error of this type")
	userinput.NonEmptyVar(cmd.Flags(), &f.fingerprint, "fingerprint", "", "only jobs in this error group (see fanfold dead groups)")
	userinput.NonEmptyVar(cmd.Flags(), &f.since, "since", "", "only jobs that failed since this time (2026-01-02T15:04:05Z, 2026-01-02) or this long ago (24h, 7d)")
	userinput.NonEmptyVar(cmd.Flags(), &f.until, "until", "", "only jobs that failed before this time (same formats as --since)")
}

func (f *deadFlags) empty() bool {
	return f.workflow == "" && f.queue == "" && f.errorType == "" && f.fingerprint == "" && f.since == "" && f.until == ""
}

func (f *deadFlags) filter() (*apiv1.DeadFilter, error) {
	out := &apiv1.DeadFilter{Workflow: f.workflow, Queue: f.queue, ErrorType: f.errorType, Fingerprint: f.fingerprint}
	var err error
	if out.SinceMs, err = deadTime("--since", f.since); err != nil {
		return nil, err
	}
	out.UntilMs, err = deadTime("--until", f.until)
	return out, err
}

// ParsePast parses the value of a flag such as --since, which is a time or a duration before now,
// into Unix milliseconds. It returns 0 for "".
func deadTime(flag, text string) (int64, error) {
	if text == "" {
		return 0, nil
	}
	if d, err := userinput.ParseDuration(text); err == nil {
		return time.Now().Add(-d.Abs()).UnixMilli(), nil // -24h and 24h both mean 24 hours ago
	}
	t, err := userinput.ParseTime(text, time.Now(), time.Local)
	if err != nil {
		return 0, exit.Usagef("invalid %s %q: expected a time (2026-01-02T15:04:05Z, 2026-01-02) or a duration (24h, 7d)", flag, text)
	}
	return t.UnixMilli(), nil
}

func (a *app) deadList() *cobra.Command {
	var f deadFlags
	var request apiv1.ListDeadRequest
	cmd := &cobra.Command{
		Use: "list", Short: "List jobs in the dead-letter queue, newest first", Args: arguments(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			client, err := a.client()
			if err != nil {
				return err
			}
			request.Namespace = f.namespace
			if request.Filter, err = f.filter(); err != nil {
				return err
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListDead, &request)
			if err != nil {
				return err
			}
			a.noteNextPage(answer.GetNextPageToken())
			return a.printer().Message(answer, func(rows *output.Rows) {
				rows.Add("JOB", "DIED", "WORKFLOW", "STEP", "QUEUE", "GROUP", "ERROR")
				for _, j := range answer.GetJobs() {
					rows.Add(j.GetId(), ago(j.GetFinishedMs()), j.GetWorkflow(), j.GetStep(), j.GetQueue(), j.GetFingerprint(), j.GetErrorType()+": "+j.GetMessage())
				}
			})
		},
	}
	f.add(cmd)
	userinput.CountVar(cmd.Flags(), &request.PageSize, "limit", 100, "omit the flag for the default of 100", "maximum number of jobs to list")
	cmd.Flags().StringVar(&request.PageToken, "after", "", "page token printed by the previous call")
	return cmd
}

func ago(ms int64) string {
	return output.Duration(time.Since(time.UnixMilli(ms))) + " ago"
}

func (a *app) deadGroups() *cobra.Command {
	var f deadFlags
	cmd := &cobra.Command{
		Use: "groups", Short: "Group dead jobs by error, largest group first", Args: arguments(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := a.client()
			if err != nil {
				return err
			}
			filter, err := f.filter()
			if err != nil {
				return err
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListDeadGroups, &apiv1.ListDeadGroupsRequest{Namespace: f.namespace, Filter: filter})
			if err != nil {
				return err
			}
			if answer.GetPartial() {
				fmt.Fprintln(a.err, "results cover only the newest 100,000 dead jobs and the largest 1,000 groups: filter "+
					"with --since or --workflow")
			}
			return a.printer().Message(answer, func(rows *output.Rows) {
				rows.Add("GROUP", "JOBS", "FIRST", "LAST", "WORKFLOWS", "NEWEST", "ERROR")
				for _, g := range answer.GetGroups() {
					rows.Add(g.GetFingerprint(), g.GetJobs(), ago(g.GetFirstMs()), ago(g.GetLastMs()), strings.Join(g.GetWorkflows(), ","),
						g.GetNewest().GetId(), g.GetNewest().GetErrorType()+": "+g.GetNewest().GetMessage())
				}
			})
		},
	}
	f.add(cmd)
	return cmd
}

func (a *app) deadRetry() *cobra.Command {
	var f deadFlags
	var all bool
	var rate, reason string
	cmd := &cobra.Command{
		Use: "retry [ID] [--all | FILTER] [--rate N/s]", Short: "Retry (redrive) one dead job, or all that match a filter",
		Long: "Retries dead jobs from the steps that failed. With an ID, that job is retried immediately.\n" +
			"With a filter or --all, the cluster starts a redrive, which retries the matching jobs in the\n" +
			"background, oldest first, at --rate. The command prints the redrive's ID; see `fanfold dead " +
			"redrives`\n" +
			"and `fanfold dead stop`.",
		Args: arguments(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			client, err := a.client()
			if err != nil {
				return err
			}
			if len(args) == 1 {
				if err := onlyID(cmd, f, all); err != nil {
					return err
				}
				id, err := jobID(cmd.Context(), client, f.namespace, args[0])
				if err != nil {
					return err
				}
				answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.RetryJob, &apiv1.RetryJobRequest{Id: id, Namespace: f.namespace})
				if err != nil {
					return err
				}
				return a.printer().Message(answer, func(rows *output.Rows) { rows.Add(answer.GetState()) })
			}
			return a.redrive(cmd, client, f, all, rate, &apiv1.StartRedriveRequest{Reason: reason})
		},
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "select all dead jobs in the namespace")
	cmd.Flags().BoolVar(&f.wait, "wait", false, "with a filter or --all, wait until every matching job has been processed")
	cmd.Flags().StringVar(&rate, "rate", "100/s", "maximum rate, in jobs per second, minute or hour: 100/s, 10/m, 5/h")
	cmd.Flags().StringVar(&reason, "reason", "", "reason to record on the redrive")
	return cmd
}

// onlyID rejects an ID combined with a filter, --all or --rate, because it would be unclear which
// jobs are meant.
func onlyID(cmd *cobra.Command, f deadFlags, all bool) error {
	if all || !f.empty() || cmd.Flags().Changed("rate") {
		return exit.Usagef("%s takes either an ID, filter flags or --all; --rate cannot be used with an ID", cmd.CommandPath())
	}
	return nil
}

// startRedrive starts a redrive of the jobs that the flags select.
func (a *app) redrive(cmd *cobra.Command, client *apiclient.Client, f deadFlags, all bool, rate string, q *apiv1.StartRedriveRequest) (err error) {
	if all != f.empty() {
		return exit.Usagef("%s takes either an ID, filter flags or --all", cmd.CommandPath())
	}
	q.Id, q.Namespace = ulid.Make().String(), f.namespace
	if q.Filter, err = f.filter(); err != nil {
		return err
	}
	if q.Jobs, q.PeriodMs, err = redriveRate(rate); err != nil {
		return err
	}
	jobs := uint64(0)
	if f.wait {
		jobs = deadJobs(cmd.Context(), client, f.namespace, q.Filter)
	}
	answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.StartRedrive, q)
	if err != nil {
		return err
	}
	if err := a.printer().Message(answer, func(rows *output.Rows) { rows.Add(answer.GetId()) }); err != nil || !f.wait {
		return err
	}
	return a.followRedrive(cmd.Context(), client, f.namespace, answer.GetId(), jobs)
}

// parseRedriveRate parses a rate such as 100/s, 10/m or 5/h.
func redriveRate(text string) (jobs uint32, periodMS int64, err error) {
	n, unit, _ := strings.Cut(text, "/")
	count, err := strconv.ParseUint(n, 10, 32)
	period, ok := map[string]int64{"s": 1000, "m": 60_000, "h": 3_600_000}[unit]
	if err != nil || !ok || count == 0 || count > 1000 {
		return 0, 0, exit.Usagef("invalid --rate %q: expected 1 to 1000 jobs per second, minute or hour, such as 100/s, 10/m or 5/h", text)
	}
	return uint32(count), period, nil
}

func (a *app) deadDiscard() *cobra.Command {
	var f deadFlags
	var all bool
	var rate, reason string
	cmd := &cobra.Command{
		Use: "discard [ID] [--all | FILTER] --reason TEXT", Short: "Permanently delete one dead job, or all that match a filter",
		Args: arguments(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := required(cmd, "reason"); err != nil {
				return err
			}
			client, err := a.client()
			if err != nil {
				return err
			}
			if len(args) == 1 {
				if err := onlyID(cmd, f, all); err != nil {
					return err
				}
				id, err := jobID(cmd.Context(), client, f.namespace, args[0])
				if err != nil {
					return err
				}
				answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.DiscardJob, &apiv1.DiscardJobRequest{Id: id, Namespace: f.namespace, Reason: reason})
				if err != nil {
					return err
				}
				return a.printer().Message(answer, func(rows *output.Rows) { rows.Add("discarded") })
			}
			return a.redrive(cmd, client, f, all, rate, &apiv1.StartRedriveRequest{Discard: true, Reason: reason})
		},
	}
	f.add(cmd)
	cmd.Flags().BoolVar(&all, "all", false, "select all dead jobs in the namespace")
	cmd.Flags().BoolVar(&f.wait, "wait", false, "with a filter or --all, wait until every matching job has been processed")
	cmd.Flags().StringVar(&rate, "rate", "1000/s", "maximum rate, in jobs per second, minute or hour: 100/s, 10/m, 5/h")
	cmd.Flags().StringVar(&reason, "reason", "", "reason for discarding the jobs (required)")
	return cmd
}

func (a *app) deadRedrives() *cobra.Command {
	var namespace string
	cmd := &cobra.Command{
		Use: "redrives", Short: "List running redrives and the last 100 finished ones", Args: arguments(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := a.client()
			if err != nil {
				return err
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ListRedrives, &apiv1.ListRedrivesRequest{Namespace: namespace})
			if err != nil {
				return err
			}
			return a.printer().Message(answer, func(rows *output.Rows) {
				rows.Add("REDRIVE", "STATE", "ACTION", "DONE", "REJECTED", "STARTED", "REASON", "LAST REJECTION")
				for _, r := range answer.GetRedrives() {
					does := "retry"
					if r.GetDiscard() {
						does = "discard"
					}
					rows.Add(r.GetId(), r.GetState(), does, r.GetDone(), r.GetRefused(), ago(r.GetStartedMs()), output.Dash(r.GetReason()), output.Dash(r.GetRefusal()))
				}
			})
		},
	}
	namespaceFlag(cmd, &namespace)
	return cmd
}

func (a *app) deadStop() *cobra.Command {
	return a.onID("stop REDRIVE", "Stop a running redrive", cobra.NoFileCompletions, func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
		answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.StopRedrive, &apiv1.StopRedriveRequest{Id: id, Namespace: namespace})
		if err != nil {
			return err
		}
		return a.printer().Message(answer, func(rows *output.Rows) {
			if answer.GetEnded() {
				rows.Add("the redrive had already finished; see `fanfold dead redrives`")
			} else {
				rows.Add("stopped")
			}
		})
	})
}
