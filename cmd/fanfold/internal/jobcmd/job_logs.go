package jobcmd

import (
	"context"
	"fmt"
	"log/slog"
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

// logWaitMS is the long-poll timeout of --follow.
const logWaitMS = 2000

func jobLogsCmd(a *cli.App) *cobra.Command {
	var request apiv1.ListLogsRequest
	var follow bool
	var shard userinput.ShardFlag
	var level string
	cmd := onJob(a, "logs ID", "Print the logs of a job's tasks",
		func(cmd *cobra.Command, client *apiclient.Client, namespace, id string) error {
			request.Id, request.Namespace = id, namespace
			request.Shard = shard.Shard
			if level != "" {
				var l slog.Level
				if err := l.UnmarshalText([]byte(level)); err != nil {
					return exit.Usagef("invalid --level %q: use debug, info, warn or error", level)
				}
				request.MinLevel = new(int32(l))
			}
			if follow {
				request.WaitMs = logWaitMS
			}
			return printLogs(cmd.Context(), a, client, &request, follow)
		})
	cmd.Example = cli.Examples("fanfold job logs 01M84AC5 --follow --level warn")
	cmd.Annotations = cli.DashboardControl("page task")
	cmd.Flags().StringVar(&request.Step, "step", "", "only log lines of this step")
	shard.Register(cmd, "only log lines of this task")
	cmd.Flags().StringVar(&level, "level", "", "minimum level: debug, info, warn or error")
	cmd.Flags().BoolVarP(&follow, "follow", "f", false, "stream new lines until the job finishes")
	return cmd
}

func printLogs(ctx context.Context, a *cli.App, client *apiclient.Client, request *apiv1.ListLogsRequest, follow bool) error {
	for {
		page, err := apiclient.Call(ctx, client, apiv1connect.FanfoldClient.ListLogs, request)
		if err != nil {
			return err
		}
		for _, e := range page.GetEntries() {
			if err := printLogLine(a, e); err != nil {
				return err
			}
		}
		request.After = page.GetNext()
		if page.GetMore() || (follow && !page.GetEnded()) {
			continue
		}
		if n := page.GetDropped(); n > 0 {
			fmt.Fprintf(a.Err,
				"note: %d log lines were dropped: only the last 64 KiB per task and 4 MiB per job are kept\n", n)
		}
		return nil
	}
}

func printLogLine(a *cli.App, e *apiv1.TaskLogEntry) error {
	if !output.Format(a.Format).IsTable() {
		a.Printer().Part()
		return a.Printer().Message(e, nil)
	}
	at := time.UnixMilli(e.GetLine().GetTimeMs()).UTC().Format("2006-01-02T15:04:05.000Z")
	name := statusview.TaskName(e.GetStep(), e.GetShard())
	if e.GetRun() > 0 {
		name = fmt.Sprintf("run%d/%s", e.GetRun()+1, name)
	}
	_, err := fmt.Fprintf(a.Out, "%s %-5s %s#%d %s\n", at, slog.Level(e.GetLine().GetLevel()), name, e.GetAttempt(),
		output.Indented(e.GetLine().GetText()))
	return err
}
