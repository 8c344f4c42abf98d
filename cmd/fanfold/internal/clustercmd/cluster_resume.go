package clustercmd

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/userinput"
	"github.com/fanfold/fanfold/dag/wording"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func clusterResumeCmd(a *cli.App) *cobra.Command {
	var dataDir string
	var confirmed bool
	cmd := &cobra.Command{
		Use:   "resume [--data DIR]",
		Short: "Let a restored cluster accept and run jobs (irreversible)",
		Long: `A restored cluster starts paused. This lists its tokens, overdue timeouts, missed schedules and
pending webhooks, asks for confirmation, and resumes it. Retention then keeps the jobs that had
already ended for at least another day.

Resume only if the original cluster is stopped, and never in a drill: both clusters would run
the same jobs and send the same webhooks.`,
		Example: cli.Examples(
			"fanfold cluster resume --hosts a,b,c --secret-file /etc/fanfold/secret",
			"fanfold cluster resume --data /var/lib/app/jobs --yes",
		),
		Args: cli.Args(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) (err error) {
			ctx := cmd.Context()
			var outcome string
			confirm := func(pending *apiv1.ResumeClusterResponse) error {
				if !pending.GetPaused() { // the ID shows it if the original cluster has answered
					outcome = "cluster " + pending.GetClusterId() + " is not paused, so nothing was changed"
					return nil
				}
				outcome = "cluster " + pending.GetClusterId() + " is resumed"
				return confirmResume(ctx, a, pending, confirmed)
			}
			if dataDir != "" {
				err = resumeStopped(ctx, a, dataDir, confirm)
			} else {
				err = resumeRunning(ctx, a, confirm)
			}
			return a.Done(err, "%s", outcome)
		},
	}
	userinput.NonEmptyVar(cmd.Flags(), &dataDir, "data", "",
		"data directory of a stopped single or embedded node to resume")
	cmd.Flags().BoolVar(&confirmed, "yes", false, "do not ask for confirmation")
	return cmd
}

func resumeRunning(ctx context.Context, a *cli.App, confirm func(*apiv1.ResumeClusterResponse) error) error {
	client, err := a.Client()
	if err != nil {
		return err
	}
	resume := apiv1connect.FanfoldClient.ResumeCluster
	pending, err := apiclient.Call(ctx, client, resume, &apiv1.ResumeClusterRequest{DryRun: true})
	if err != nil {
		return err
	}
	if err := confirm(pending); err != nil || !pending.GetPaused() {
		return err
	}
	_, err = apiclient.Call(ctx, client, resume, &apiv1.ResumeClusterRequest{})
	return err
}

func resumeStopped(ctx context.Context, a *cli.App, dir string, confirm func(*apiv1.ResumeClusterResponse) error) error {
	logger, err := cli.NewLogger(a.Err, "warn")
	if err != nil {
		return err
	}
	var declined error
	err = cluster.ResumeStopped(ctx, dir, logger, func(pending *apiv1.ResumeClusterResponse) error {
		declined = confirm(pending)
		return declined
	})
	switch {
	case err == nil || declined != nil:
		return err
	case errors.Is(err, cluster.ErrSeveralMembers):
		return exit.With(exit.Conflict, "start the nodes, and give their addresses instead of --data", err)
	case errors.Is(err, cluster.ErrInUse):
		return exit.With(exit.Conflict, "give the running node's address instead of --data", err)
	}
	return cli.NodeError(err)
}

// confirmResume shows what resuming will do, while the operator can still prevent it.
func confirmResume(ctx context.Context, a *cli.App, pending *apiv1.ResumeClusterResponse, confirmed bool) error {
	from := time.UnixMilli(pending.GetRestoredFromMs()).UTC()
	a.Note("cluster %s is paused, with the state of %s", pending.GetClusterId(), from.Format(time.RFC3339))
	if len(pending.GetTokens()) > 0 {
		a.Note("%s", restoredTokens(pending.GetTokens(), from))
	}
	notePending(a, pending)
	if confirmed {
		return nil
	}
	const prompt = "if the original cluster is stopped, and this is no drill, type resume: "
	return a.Confirm(ctx, prompt, "resume", "the cluster stays paused")
}

// notePending lists what a restored cluster does as soon as it is resumed.
func notePending(a *cli.App, pending *apiv1.ResumeClusterResponse) {
	a.Note("due on resuming: timeouts: %d, schedules with missed runs: %d, webhook deliveries: %d",
		pending.GetOverdueTimeouts(), pending.GetOverdueSchedules(), pending.GetPendingDeliveries())
	if pending.GetOverdueTimeouts() == 0 {
		return
	}
	a.Note("warning: these can fail and compensate a job that the original cluster has finished. To prevent that, " +
		"cancel the job with --no-compensation first; a retry continues it later (docs/backup.md#resuming)")
	for _, t := range pending.GetTimeouts() {
		a.Note("  %s: %s", t.GetKind(), wording.Command(t.GetNamespace(), "job", "show", t.GetJob()))
	}
	if more := pending.GetOverdueTimeouts() - uint64(len(pending.GetTimeouts())); more > 0 {
		a.Note("  and %d more, which are listed once those are canceled", more)
	}
}
