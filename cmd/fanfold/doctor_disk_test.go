package main

import (
	"testing"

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
		{"within the limit", &apiv1.ClusterStatusResponse{Disk: &apiv1.NodeDisk{StateBytes: 812 << 20, KeptBytes: 100 << 20}}, fine},
		{"above it", &apiv1.ClusterStatusResponse{Disk: &apiv1.NodeDisk{StateBytes: 813 << 20, KeptBytes: 100 << 20}}, doubtful},
		{"one full disk", &apiv1.ClusterStatusResponse{DiskFull: true, Disk: &apiv1.NodeDisk{}}, doubtful},
		{"rejected jobs", &apiv1.ClusterStatusResponse{DiskFull: true, Disk: &apiv1.NodeDisk{Rejecting: "low on disk space"}}, doubtful + bad},
	} {
		got := ""
		for _, f := range append(examineNodeDisk(c.status), examineIntake(c.status)...) {
			got += f.Result
		}
		if got != c.want {
			t.Errorf("%s: got %q, want %q", c.name, got, c.want)
		}
	}
}
