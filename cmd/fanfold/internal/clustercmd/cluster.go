package clustercmd

import (
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cluster/statusview"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/cli"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func clusterCmd(a *cli.App) *cobra.Command {
	cmd := cli.Group("cluster", "Inspect the cluster and manage its membership", clusterStatusCmd(a),
		clusterHashCmd(a), clusterAddCmd(a),
		clusterRemoveCmd(a), clusterReplaceCmd(a), clusterTransferCmd(a), clusterBudgetCmd(a), clusterUpgradeCmd(a),
		clusterResumeCmd(a))
	cmd.Example = cli.Examples(
		"fanfold cluster status",
		"fanfold cluster replace n3 --by n4",
	)
	return cmd
}

func clusterStatusCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:     "status",
		Short:   "Show the nodes, leader and log position; -o wide adds the counters",
		Example: cli.Examples("fanfold cluster status --watch"),
		Args:    cli.Args(cobra.NoArgs),
		RunE: a.WithClient(func(cmd *cobra.Command, client *apiclient.Client, _ []string) error {
			status, err := client.Status(cmd.Context())
			if err != nil {
				return err
			}
			return a.Printer().Message(status, func(rows *output.Rows) { StatusTable(rows, status) })
		}),
	}
}

// StatusTable writes the table of `fanfold cluster status`.
func StatusTable(rows *output.Rows, s *apiv1.ClusterStatusResponse) {
	rows.Add("cluster", output.Dash(s.GetClusterId()))
	rows.Add("answered by", s.GetNodeId())
	rows.Add("leader", output.Dash(s.GetLeaderId()))
	if why := s.GetSafeguards().GetBlocked(); why != "" {
		rows.Add("blocked", why)
	}
	if s.GetRestorePaused() {
		rows.Add("paused", "since it was restored from a backup: see `fanfold doctor`")
	}
	if absent := s.GetAbsentFounders(); len(absent) > 0 {
		rows.Add("bootstrap", "waiting for "+strings.Join(absent, ", "))
	}
	rows.Add("term", s.GetTerm())
	rows.Add("applied index", s.GetAppliedIndex())
	rows.Add("log", s.GetFirstLogIndex(), "to", s.GetLastLogIndex())
	quorum, backup := statusview.Protection(s)
	rows.Add(quorum.About, quorum.Says)
	rows.Add(backup.About, backup.Says)
	if line := upgradeLine(s); line != "" {
		rows.Add("upgrade", line)
	}
	for _, node := range s.GetNodes() {
		if skew := statusview.ClockSkew(node); skew != "" {
			rows.Add("clock", node.GetId()+" is "+skew+
				": synchronize it with NTP (cluster time follows the majority of the nodes)")
		}
	}
	if s.GetLeaderId() != s.GetNodeId() {
		rows.Add("view", "this is what "+s.GetNodeId()+" sees, which does not lead; other nodes may see more")
	}
	rows.Add()
	rows.Add("NODE", "ROLE", "REACHABLE", "APPLIED", "BEHIND", "API", "RAFT")
	for _, node := range s.GetNodes() {
		rows.Add(node.GetId(), role(node), node.GetReachable(), indexText(node, node.GetAppliedIndex()),
			indexText(node, node.GetBehind()), node.GetApiAddress(), node.GetRaftAddress())
	}
	if rows.Wrapped { // the counters would push the nodes off a terminal's screen
		return
	}
	rows.Add()
	countersTable(rows, s.GetCounters())
}

// countersTable prints every counter, grouped by topic.
func countersTable(rows *output.Rows, c *apiv1.Counters) {
	rows.Add("JOBS", "submitted", c.GetJobsSubmitted(), "succeeded", c.GetJobsSucceeded(), "failed", c.GetJobsFailed(),
		"canceled", c.GetJobsCanceled())
	rows.Add("", "expired", c.GetJobsExpired(), "purged", c.GetJobsPurged(), "discarded", c.GetJobsDiscarded())
	rows.Add("ATTEMPTS", "started", c.GetGrants(), "accepted", c.GetCompletions(), "failed",
		c.GetFailures(), "lost", c.GetCrashes())
	rows.Add("REPORTS", "stale", c.GetStale(), "repeated", c.GetDuplicates(), "released",
		c.GetReleases(), "dead", c.GetDead())
	rows.Add("", "snoozed", c.GetSnoozes(), "rate limited", c.GetRateLimited(), "discarded",
		c.GetDiscards(), "saves", c.GetSaves())
	rows.Add("LOG LINES", "stored", c.GetLogLines(), "dropped", c.GetLogLinesDropped())
	rows.Add("WORKERS", "opened", c.GetSessionsOpened(), "lost", c.GetSessionsLost())
	rows.Add("UNIQUE", "deduplicated", c.GetDeduplicated(), "replaced", c.GetReplaced())
	rows.Add("BATCHES", "created", c.GetBatchesCreated(), "callbacks", c.GetBatchCallbacks())
	rows.Add("SCHEDULES", "created", c.GetSchedulesCreated(), "deleted", c.GetSchedulesDeleted())
	rows.Add("SCHEDULES", "fired", c.GetTicksFired(), "skipped", c.GetTicksSkipped(), "missed", c.GetTicksMissed(),
		"rejected", c.GetTicksRefused())
	rows.Add("WEBHOOKS", "delivered", c.GetDeliveries(), "failed", c.GetDeliveryFailures())
	rows.Add("TIMERS", "fired", c.GetTimersFired())
}

func role(node *apiv1.Node) string {
	switch {
	case node.GetLeader():
		return "leader"
	case node.GetVoter():
		return "follower"
	}
	return "learner"
}

// indexText formats a log position, or returns "-" if the node has not recently reported its
// applied index.
func indexText(node *apiv1.Node, index uint64) string {
	if node.GetAppliedIndex() == 0 {
		return "-"
	}
	return strconv.FormatUint(index, 10)
}

func clusterBudgetCmd(a *cli.App) *cobra.Command {
	return &cobra.Command{
		Use:   "budget [jobs=N][,bytes=SIZE] | none",
		Short: "Show or set the cluster-wide quota on jobs and bytes",
		Example: cli.Examples(
			"fanfold cluster budget",
			"fanfold cluster budget jobs=10000000,bytes=100GB",
		),
		Args: cli.Args(cobra.MaximumNArgs(1)),
		Long: `Without an argument, shows the quota (budget) and its usage: the number of unfinished jobs, and
the size of the inputs and results of all jobs, including finished ones. Submissions over the
quota are rejected with OVER_BUDGET. A limit that you omit is unchanged; jobs=none or bytes=none
removes one.`,
		RunE: a.WithClient(func(cmd *cobra.Command, client *apiclient.Client, args []string) error {
			if len(args) == 1 {
				if _, err := cli.MergeBudget(nil, args[0]); err != nil { // a mistake needs no node
					return err
				}
				old, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.GetBudget,
					&apiv1.GetBudgetRequest{})
				if err != nil {
					return err
				}
				budget, _ := cli.MergeBudget(old.GetBudget(), args[0])
				_, err = apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.SetBudget,
					&apiv1.SetBudgetRequest{Budget: budget})
				return a.Done(err, "cluster quota set to %s", cli.BudgetText(budget))
			}
			answer, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.GetBudget,
				&apiv1.GetBudgetRequest{})
			if err != nil {
				return err
			}
			return a.Printer().Message(answer, func(rows *output.Rows) {
				rows.Add("budget", cli.BudgetText(answer.GetBudget()))
				rows.Add("unfinished jobs", answer.GetUsed().GetJobs())
				rows.Add("bytes of all jobs", output.Bytes(int64(answer.GetUsed().GetBytes())))
			})
		}),
	}
}
