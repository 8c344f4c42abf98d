package main

import (
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	"github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

func (a *app) cluster() *cobra.Command {
	return group("cluster", "Inspect the cluster and manage its membership", a.clusterStatus(), a.clusterHash(), a.clusterAdd(),
		a.clusterRemove(), a.clusterReplace(), a.clusterTransfer(), a.clusterBudget(), a.clusterUpgrade())
}

func (a *app) clusterStatus() *cobra.Command {
	return &cobra.Command{
		Use: "status", Short: "Show the nodes, leader, log position and counters", Args: arguments(cobra.NoArgs),
		RunE: func(cmd *cobra.Command, _ []string) error {
			client, err := a.client()
			if err != nil {
				return err
			}
			status, err := apiclient.Call(cmd.Context(), client, apiv1connect.FanfoldClient.ClusterStatus, &apiv1.ClusterStatusRequest{})
			if err != nil {
				return err
			}
			return a.printer().Message(status, func(rows *output.Rows) { clusterTable(rows, status) })
		},
	}
}

// StatusTable writes the table of `fanfold cluster status`.
func clusterTable(rows *output.Rows, s *apiv1.ClusterStatusResponse) {
	rows.Add("cluster", output.Dash(s.GetClusterId()))
	rows.Add("answered by", s.GetNodeId())
	rows.Add("leader", output.Dash(s.GetLeaderId()))
	if absent := s.GetAbsentFounders(); len(absent) > 0 {
		rows.Add("bootstrap", "waiting for "+strings.Join(absent, ", "))
	}
	rows.Add("term", s.GetTerm())
	rows.Add("applied index", s.GetAppliedIndex())
	rows.Add("log", s.GetFirstLogIndex(), "to", s.GetLastLogIndex())
	if line := upgradeLine(s); line != "" {
		rows.Add("upgrade", line)
	}
	for _, node := range s.GetNodes() {
		if ahead := node.GetClockAheadMs(); ahead > clockTolerance || ahead < -clockTolerance {
			rows.Add("clock", node.GetId()+" is "+aheadOrBehind(ahead)+": synchronize it with NTP (cluster time follows the majority of the nodes)")
		}
	}
	rows.Add()
	rows.Add("NODE", "ROLE", "REACHABLE", "APPLIED", "BEHIND", "API", "RAFT")
	for _, node := range s.GetNodes() {
		rows.Add(node.GetId(), role(node), node.GetReachable(), heard(node, node.GetAppliedIndex()), heard(node, node.GetBehind()), node.GetApiAddress(), node.GetRaftAddress())
	}
	rows.Add()
	countersTable(rows, s.GetCounters())
}

// clockToleranceMS is the clock skew above which a node is reported.
const clockTolerance = 1000

func aheadOrBehind(ms int64) string {
	if ms < 0 {
		return (time.Duration(-ms) * time.Millisecond).Round(100*time.Millisecond).String() + " behind"
	}
	return (time.Duration(ms) * time.Millisecond).Round(100*time.Millisecond).String() + " ahead"
}

// countersTable prints every counter, grouped by topic.
func countersTable(rows *output.Rows, c *apiv1.Counters) {
	rows.Add("JOBS", "submitted", c.GetJobsSubmitted(), "succeeded", c.GetJobsSucceeded(), "failed", c.GetJobsFailed(), "canceled", c.GetJobsCanceled())
	rows.Add("", "expired", c.GetJobsExpired(), "purged", c.GetJobsPurged(), "discarded", c.GetJobsDiscarded())
	rows.Add("ATTEMPTS", "started", c.GetGrants(), "accepted", c.GetCompletions(), "failed", c.GetFailures(), "lost", c.GetCrashes())
	rows.Add("REPORTS", "stale", c.GetStale(), "repeated", c.GetDuplicates(), "released", c.GetReleases(), "dead", c.GetDead())
	rows.Add("", "snoozed", c.GetSnoozes(), "rate limited", c.GetRateLimited(), "discarded", c.GetDiscards(), "saves", c.GetSaves())
	rows.Add("LOG LINES", "stored", c.GetLogLines(), "dropped", c.GetLogLinesDropped())
	rows.Add("WORKERS", "opened", c.GetSessionsOpened(), "lost", c.GetSessionsLost())
	rows.Add("UNIQUE", "deduplicated", c.GetDeduplicated(), "replaced", c.GetReplaced())
	rows.Add("BATCHES", "created", c.GetBatchesCreated(), "callbacks", c.GetBatchCallbacks())
	rows.Add("SCHEDULES", "created", c.GetSchedulesCreated(), "deleted", c.GetSchedulesDeleted())
	rows.Add("SCHEDULES", "fired", c.GetTicksFired(), "skipped", c.GetTicksSkipped(), "missed", c.GetTicksMissed(), "rejected", c.GetTicksRefused())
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
func heard(node *apiv1.Node, index uint64) string {
	if node.GetAppliedIndex() == 0 {
		return "-"
	}
	return strconv.FormatUint(index, 10)
}
