package statusview

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/internal/humanize"
	"github.com/fanfold/fanfold/dag/wording"
	"github.com/fanfold/fanfold/engine"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

// unfinishedUpgrade reports a cluster whose version is too old to run jobs. Without a leader, a low
// version may only mean that the node has not received the log yet. It is not among ClusterChecks,
// because `fanfold doctor` has a more detailed check of versions.
func unfinishedUpgrade(s *apiv1.ClusterStatusResponse) []Check {
	version := s.GetClusterVersion()
	if version == 0 || version >= engine.MinVersion || s.GetLeaderId() == "" {
		return nil
	}
	return []Check{{
		About:  "upgrade",
		Result: Fail,
		Title:  "No jobs run until the upgrade is finished",
		Says:   fmt.Sprintf("the cluster is at version %d, and this release needs %d", version, engine.MinVersion),
		Next:   "follow docs/upgrade-older.md, and then run `fanfold cluster upgrade finish`",
	}}
}

// intake reports a cluster that rejects new jobs, or is paused, for lack of disk space.
func intake(s *apiv1.ClusterStatusResponse) (all []Check) {
	if why := s.GetDisk().GetRejecting(); why != "" {
		all = append(all, Check{"submissions", Fail, "The cluster rejects new jobs", why, "enlarge the disks, or " + freeSpace(s)})
	}
	if ms := s.GetDisk().GetPausedMs(); ms != 0 {
		all = append(all, Check{"dispatch", Fail, "The cluster is paused",
			"tasks, child jobs and scheduled runs are paused for lack of disk space, since " + time.UnixMilli(ms).UTC().Format(time.RFC3339),
			"enlarge the disks, or " + freeSpace(s)})
	}
	return all
}

// freeSpace says how to delete what takes the most space.
func freeSpace(s *apiv1.ClusterStatusResponse) string {
	d := s.GetLargest()
	what := fmt.Sprintf("(%s in queue %s) with `", humanize.Bytes(d.GetBytes()), d.GetQueue())
	keepOne := func(state string) string {
		return wording.CommandOn(d.GetNamespace(), d.GetQueue(), "queue", "set", "--keep", state+":count=1") + "`"
	}
	switch d.GetKind() {
	case "":
		return "delete jobs; see docs/alerts.md#fanfoldjobsrejected"
	case "replies":
		return "delete replies " + what +
			wording.CommandOn("default", d.GetNamespace(), "namespace", "purge-replies") + "`"
	case "unfinished": // queue purge only cancels
		return "give up the backlog " + what + keepOne("canceled") + " and `" +
			wording.CommandOn(d.GetNamespace(), d.GetQueue(), "queue", "purge") + "`"
	}
	return "delete the jobs that ended as " + d.GetKind() + " " + what + keepOne(d.GetKind()) +
		"; that keeps stuck compensations and uncollected detached children, which `" +
		wording.CommandOn("default", d.GetNamespace(), "namespace", "storage") + "` measures"
}

// rejoin is the procedure by which a node gets the leader's state on an empty disk.
// A leader that the others keep without the node proves that they have every committed entry.
const rejoin = "stop it and, only if the others still have a leader, empty its data directory and start it " +
	"with --peers or --join"

// MaxLag is the lag from which a node is not ready, and does not count as available. A node's lag,
// which a status has in stalled_ms, is how long ago another node applied an entry that it lacks.
const MaxLag = 5 * time.Second

func lags(n *apiv1.Node) bool { return n.GetStalledMs() >= MaxLag.Milliseconds() }

// members checks the leader and the other nodes.
func members(s *apiv1.ClusterStatusResponse, foreign []string) []Check {
	if s.GetSafeguards().GetBlocked() != "" {
		return nil // secondCluster reports it; the advice for a lost majority would mislead
	}
	all := []Check{{About: "leader", Result: Pass, Says: fmt.Sprintf("%s, term %d", s.GetLeaderId(), s.GetTerm())}}
	if s.GetLeaderId() == "" {
		all[0] = Check{"leader", Fail, "Node " + s.GetNodeId() + " knows no leader",
			"no leader is known to " + s.GetNodeId(),
			"a majority of the nodes must be running and connected: check the members; " +
				"if a majority of the disks is lost, see docs/backup.md#recovering-from-the-loss-of-a-majority"}
	}
	for _, n := range s.GetNodes() {
		about, node := "member "+n.GetId(), "Node "+n.GetId()
		switch {
		case slices.Contains(foreign, n.GetId()):
			continue
		case n.GetId() != s.GetNodeId() && !n.GetReachable():
			all = append(all, Check{about, Fail, node + " is unreachable", "is unreachable from " + s.GetNodeId(),
				"start the node, or check its --api and --raft ports; replace it only if its disk is lost; " +
					"if it was scaled away, run fanfold cluster remove " + n.GetId()})
			continue
		case !n.GetReachable():
			all = append(all, Check{about, Fail, node + " is unreachable", "leads, but no other voter can call its API",
				"check its --api port and its --api-advertise"})
		case lags(n):
			all = append(all, Check{about, Warn, node + " is not keeping up",
				fmt.Sprintf("%s and %d log entries behind", humanize.Millis(n.GetStalledMs()), n.GetBehind()),
				"check its network and its disk, and read its log: a large snapshot takes minutes; " +
					"if its disk has no room for one, then " + rejoin})
		case n.GetBehind() > MaxBehind:
			all = append(all, Check{about, Warn, node + " is lagging", fmt.Sprintf("%d log entries behind", n.GetBehind()),
				"it will catch up unless its disk is too slow: run fanfold doctor --data DIR on its machine"})
		}
		if skew := ClockSkew(n); skew != "" {
			all = append(all, Check{about, Warn, "The clock of node " + n.GetId() + " is off", "its clock is " + skew, "synchronize the clock with NTP"})
		}
	}
	return all
}

// clockTolerance is the clock skew above which a node is reported.
const clockTolerance = time.Second

// ClockSkew says how far a node's clock is ahead or behind, or returns "" if that is tolerable.
func ClockSkew(n *apiv1.Node) string {
	switch ahead := time.Duration(n.GetClockAheadMs()) * time.Millisecond; {
	case ahead > clockTolerance:
		return ahead.Round(100*time.Millisecond).String() + " ahead"
	case -ahead > clockTolerance:
		return (-ahead).Round(100*time.Millisecond).String() + " behind"
	}
	return ""
}

const (
	// An internal error is reported for as long as a failed job is kept by default.
	internalErrorsAge = 7 * 24 * time.Hour
	// A release loop repeats many times a second, so an older report means that it has ended.
	releasesAge = 10 * time.Minute
)

// incidentTexts describes, for each action, what happened to the subject of an internal error.
var incidentTexts = map[string]string{
	"quarantined": "%s was quarantined",
	"rejected":    "a command for %s was rejected",
	"dropped":     "a timer or queue entry of %s was dropped",
	"disabled":    "the timer of %s was disabled",
	"paused":      "%s was paused",
	"recounted":   "the jobs of %s were recounted",
}

// incidents reports recent internal errors, and tasks that are released repeatedly.
func incidents(s *apiv1.ClusterStatusResponse) (all []Check) {
	now := time.UnixMilli(cmp.Or(s.GetWallMs(), s.GetNowMs()))
	for _, e := range s.GetInternalErrors() {
		at := time.UnixMilli(e.GetAtMs())
		if now.Sub(at) > internalErrorsAge {
			continue
		}
		what := fmt.Sprintf(cmp.Or(incidentTexts[e.GetAction()], "%s was affected"), cmp.Or(e.GetSubject(), "the cluster"))
		all = append(all, Check{"internal error", Warn, "Fanfold had an internal error",
			fmt.Sprintf("%s at %s (%s, log entry %d)", what, at.UTC().Format(time.RFC3339), e.GetOperation(), e.GetIndex()),
			"report the bug with the node's log; see docs/alerts.md#fanfoldinternalerror"})
	}
	for _, r := range s.GetReleasedTasks() {
		if now.Sub(time.UnixMilli(r.GetAtMs())) > releasesAge {
			continue
		}
		all = append(all, Check{"repeated releases", Warn, "A task is released repeatedly",
			fmt.Sprintf("workers keep releasing step %s of job %s without running it to the end", r.GetStep(), r.GetJob()),
			"fanfold job attempts " + r.GetJob() + " names the workers; check their logs"})
	}
	return all
}

// limitWarningPercent is the use of a cluster-wide limit from which it is reported.
const limitWarningPercent = 80

// sharedLimits reports the cluster-wide limits that are reached or close.
func sharedLimits(s *apiv1.ClusterStatusResponse) (all []Check) {
	for _, l := range s.GetSharedLimits() {
		if l.GetUsed()*100 < l.GetLimit()*limitWarningPercent {
			continue
		}
		says := fmt.Sprintf("the cluster has %d, and the limit is %d", l.GetUsed(), l.GetLimit())
		if l.GetNamespace() != "" {
			says += "; namespace " + l.GetNamespace() + " has the most"
		}
		all = append(all, Check{l.GetName(), Warn, "The cluster is near its limit on " + l.GetName(), says,
			"find what creates them; see docs/reference/limits.md#shared-limits"})
	}
	return all
}

// certificateNotice is how long before its expiry a certificate is reported.
const certificateNotice = 30 * 24 * time.Hour

// expiry reports the credentials that will expire soon.
func expiry(s *apiv1.ClusterStatusResponse) (all []Check) {
	g := s.GetSafeguards()
	if left := g.GetCertificateExpiresMs() - s.GetNowMs(); g.GetCertificateExpiresMs() != 0 && left < certificateNotice.Milliseconds() {
		all = append(all, Check{"certificate of " + s.GetNodeId(), Warn, "The certificate of node " + s.GetNodeId() + " expires soon",
			"expires in " + humanize.Millis(max(left, 0)), "renew the certificates with fanfold tls renew"})
	}
	if n := g.GetExpiringTokens(); n > 0 {
		all = append(all, Check{"tokens", Warn, "A token expires soon",
			fmt.Sprintf("%s will expire within a week, the first in %s",
				humanize.Plural(uint64(n), "token"), humanize.Millis(g.GetTokenExpiresMs()-s.GetNowMs())),
			"replace those that applications use; fanfold token list shows them"})
	}
	return all
}
