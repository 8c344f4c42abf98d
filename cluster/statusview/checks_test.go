package statusview

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestChecks_ComparesDiskUseWithStoredJobs(t *testing.T) {
	for _, c := range []struct {
		name   string
		status *apiv1.ClusterStatusResponse
		want   string
	}{
		{"no response", nil, ""},
		{"an older binary", &apiv1.ClusterStatusResponse{}, ""},
		{"within the limit", &apiv1.ClusterStatusResponse{
			Disk: &apiv1.NodeDisk{StateBytes: 812 << 20, KeptBytes: 100 << 20},
		}, Pass},
		{"above it", &apiv1.ClusterStatusResponse{
			Disk: &apiv1.NodeDisk{StateBytes: 813 << 20, KeptBytes: 100 << 20},
		}, Warn},
		{"one full disk", &apiv1.ClusterStatusResponse{DiskFull: true, Disk: &apiv1.NodeDisk{}}, Warn},
		{"rejected jobs",
			&apiv1.ClusterStatusResponse{DiskFull: true, Disk: &apiv1.NodeDisk{Rejecting: "low on disk space"}},
			Warn + Fail},
	} {
		got := ""
		for _, f := range append(nodeDisk(c.status), intake(c.status)...) {
			got += f.Result
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestChecks_ReportsRecentIncidents(t *testing.T) {
	now := time.Date(2026, 3, 9, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) int64 { return now.Add(-d).UnixMilli() }
	var got []string
	for _, f := range incidents(&apiv1.ClusterStatusResponse{
		WallMs: now.UnixMilli(),
		InternalErrors: []*apiv1.InternalError{
			{Index: 3, AtMs: ago(8 * 24 * time.Hour), Action: "quarantined", Operation: "dispatch", Subject: "job OLD"},
			{Index: 7, AtMs: ago(time.Hour), Action: "quarantined", Operation: "CompleteTask", Subject: "job A"},
			{Index: 9, AtMs: ago(0), Action: "rejected", Operation: "SetQueue"},
		},
		ReleasedTasks: []*apiv1.ReleasedTask{{Job: "OLD", Step: "s", AtMs: ago(time.Hour)},
			{Job: "B", Step: "s", AtMs: ago(time.Second)}},
	}) {
		got = append(got, f.Result+": "+f.Says)
	}
	want := []string{
		"warn: job A was quarantined at 2026-03-09T11:00:00Z (CompleteTask, log entry 7)",
		"warn: a command for the cluster was rejected at 2026-03-09T12:00:00Z (SetQueue, log entry 9)",
		"warn: workers keep releasing step s of job B without running it to the end",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}
}

func TestChecks_NamesTheNodeWithASlowDisk(t *testing.T) {
	for _, c := range []struct {
		leader string
		disk   *apiv1.NodeDisk
		want   string
	}{
		{"n1", nil, ""},
		{"n1", &apiv1.NodeDisk{SyncMicros: 1200}, "ok fsync of n1 median 1.2ms "},
		{"n1", &apiv1.NodeDisk{SyncMicros: 500_000, Slow: true}, "warn fsync of n1 median 500ms it leads"},
		{"n2", &apiv1.NodeDisk{SyncMicros: 500_000, Slow: true}, "warn fsync of n1 median 500ms this slow disk"},
	} {
		got := ""
		for _, f := range nodeSync(&apiv1.ClusterStatusResponse{NodeId: "n1", LeaderId: c.leader, Disk: c.disk}) {
			got += strings.Join([]string{f.Result, f.About, f.Says, f.Next}, " ")
		}
		if !strings.HasPrefix(got, c.want) || (c.want == "" && got != "") {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestChecks_WarnsBeforeASharedLimitIsReached(t *testing.T) {
	all := sharedLimits(&apiv1.ClusterStatusResponse{SharedLimits: []*apiv1.SharedLimit{
		{Name: "queues", Used: 79, Limit: 100}, {Name: "task names", Used: 80, Limit: 100, Namespace: "eu"},
	}})
	if len(all) != 1 || all[0].Result != Warn || all[0].Says != "the cluster has 80, and the limit is 100; namespace eu has the most" {
		t.Errorf("%+v", all)
	}
}

func TestWithProblems_KeepsTheSevereOnesFirst(t *testing.T) {
	s := &apiv1.ClusterStatusResponse{NodeId: "n1", LeaderId: "n1", Nodes: []*apiv1.Node{
		{Id: "n1", Reachable: true}, {Id: "n2", Reachable: true, ClockAheadMs: -2000}, {Id: "n3"},
	}}
	var got []string
	for _, p := range WithProblems(s, []*apiv1.Problem{{Title: "severe", Severe: true}, {Title: "mild"}}) {
		got = append(got, p.GetTitle())
	}
	if diff := cmp.Diff([]string{"Node n3 is unreachable", "severe", "The clock of node n2 is off", "mild"}, got); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestChecks_ReportsWhoStartsASecondCluster(t *testing.T) {
	for _, c := range []struct {
		members int
		node    *apiv1.NodeSafeguards
		want    string
	}{
		{members: 1, node: &apiv1.NodeSafeguards{BootstrapsAlone: true}},
		{members: 3, node: &apiv1.NodeSafeguards{}},
		{members: 3, node: &apiv1.NodeSafeguards{BootstrapsAlone: true}, want: Warn},
		{members: 1, node: &apiv1.NodeSafeguards{ClaimedBy: "ab"}, want: Fail},
		{members: 1, node: &apiv1.NodeSafeguards{Blocked: "why"}, want: Fail},
	} {
		got := ""
		status := &apiv1.ClusterStatusResponse{Safeguards: c.node, Nodes: make([]*apiv1.Node, c.members)}
		for _, f := range NodeChecks(status) {
			got += f.Result
		}
		if got != c.want {
			t.Errorf("%d members, %v: got %q, want %q", c.members, c.node, got, c.want)
		}
	}
}

func TestWithProblems_AnUnfinishedUpgradeComesFirst(t *testing.T) {
	for version, want := range map[uint32]bool{10: true, 11: false} {
		status := &apiv1.ClusterStatusResponse{LeaderId: "n1", ClusterVersion: version}
		first := WithProblems(status, []*apiv1.Problem{{Title: "another", Severe: true}})[0]
		if got := first.Severe && strings.Contains(first.Advice, "upgrade finish"); got != want {
			t.Errorf("at version %d, the first problem is %v", version, first)
		}
	}
}
