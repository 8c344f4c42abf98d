package main

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/clustercmd"
	"github.com/fanfold/fanfold/sdk/api/v1"
)

func TestDoctor_ComparesDiskUseWithStoredJobs(t *testing.T) {
	for _, c := range []struct {
		name   string
		status *apiv1.ClusterStatusResponse
		want   string
	}{
		{"no response", nil, ""},
		{"an older binary", &apiv1.ClusterStatusResponse{}, ""},
		{"within the limit", &apiv1.ClusterStatusResponse{
			Disk: &apiv1.NodeDisk{StateBytes: 812 << 20, KeptBytes: 100 << 20},
		}, clustercmd.Pass},
		{"above it", &apiv1.ClusterStatusResponse{
			Disk: &apiv1.NodeDisk{StateBytes: 813 << 20, KeptBytes: 100 << 20},
		}, clustercmd.Warn},
		{"one full disk", &apiv1.ClusterStatusResponse{DiskFull: true, Disk: &apiv1.NodeDisk{}}, clustercmd.Warn},
		{"rejected jobs",
			&apiv1.ClusterStatusResponse{DiskFull: true, Disk: &apiv1.NodeDisk{Rejecting: "low on disk space"}},
			clustercmd.Warn + clustercmd.Fail},
	} {
		got := ""
		for _, f := range append(clustercmd.CheckNodeDisk(c.status), clustercmd.CheckIntake(c.status)...) {
			got += f.Result
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}

func TestDoctor_NamesQueuesThatIsolateTasks(t *testing.T) {
	queues := []*apiv1.Queue{{Name: "mail", Namespace: "default", Pending: 9}, {Name: "video", Namespace: "media", Pending: 9, Isolated: 4}}
	if found := clustercmd.CheckIsolation(queues[:1]); len(found) > 0 {
		t.Errorf("without isolated tasks: %v", found)
	}
	found := clustercmd.CheckIsolation(queues)
	if len(found) != 1 || found[0].Result != clustercmd.Warn || !strings.HasSuffix(found[0].Says, "in queue video in namespace media (4 waiting)") {
		t.Errorf("with isolated tasks: %v", found)
	}
}

func TestDoctor_ReportsRecentIncidents(t *testing.T) {
	now := time.Date(2026, 3, 9, 12, 0, 0, 0, time.UTC)
	ago := func(d time.Duration) int64 { return now.Add(-d).UnixMilli() }
	var got []string
	for _, f := range clustercmd.CheckIncidents(&apiv1.ClusterStatusResponse{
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

func TestDoctor_NamesTheNodeWithASlowDisk(t *testing.T) {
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
		for _, f := range clustercmd.CheckNodeSync(&apiv1.ClusterStatusResponse{NodeId: "n1", LeaderId: c.leader, Disk: c.disk}) {
			got += strings.Join([]string{f.Result, f.About, f.Says, f.Next}, " ")
		}
		if !strings.HasPrefix(got, c.want) || c.want == "" && got != "" {
			t.Errorf("got %q, want %q", got, c.want)
		}
	}
}

func TestDoctor_WarnsWhenOneMoreFailureLosesTheQuorum(t *testing.T) {
	// V is a reachable voter, v an unreachable one, and n an unreachable non-voter.
	for members, warns := range map[string]bool{"V": false, "VVV": false, "VVv": true, "Vvv": false, "VVVVv": false, "VVVvv": true, "VVVn": false} {
		s := new(apiv1.ClusterStatusResponse)
		for _, m := range members {
			s.Nodes = append(s.Nodes, &apiv1.Node{Voter: m != 'n', Reachable: m == 'V'})
		}
		if got := clustercmd.CheckQuorum(s); (len(got) > 0) != warns {
			t.Errorf("%s: %v", members, got)
		}
	}
}
