package main

import (
	"context"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// versionedLeader answers as a leader whose binary and cluster are at the same version. Its follower
// supports followerVersion.
type versionedLeader struct {
	apiv1connect.UnimplementedFanfoldHandler
	version, followerVersion uint32
	retried                  atomic.Bool
}

func (l *versionedLeader) ClusterStatus(
	context.Context, *apiv1.ClusterStatusRequest,
) (*apiv1.ClusterStatusResponse, error) {
	return &apiv1.ClusterStatusResponse{
		NodeId: "n1", LeaderId: "n1", AppliedIndex: 9, ClusterVersion: l.version, NewestVersion: l.version,
		Nodes: []*apiv1.Node{
			{Id: "n1", Leader: true, Reachable: true, AppliedIndex: 9, NewestVersion: l.version},
			{Id: "n2", Voter: true, Reachable: true, AppliedIndex: 9, NewestVersion: l.followerVersion},
		},
	}, nil
}

func (l *versionedLeader) FinishUpgrade(
	context.Context, *apiv1.FinishUpgradeRequest,
) (*apiv1.FinishUpgradeResponse, error) {
	return &apiv1.FinishUpgradeResponse{Version: l.version}, nil
}

func (l *versionedLeader) RetryJob(context.Context, *apiv1.RetryJobRequest) (*apiv1.RetryJobResponse, error) {
	l.retried.Store(true)
	return &apiv1.RetryJobResponse{State: "RUNNING", FromEntry: 1}, nil
}

func TestUpgrade_CommandsNoticeAnOlderLeader(t *testing.T) {
	const (
		finish = "cluster upgrade finish"
		resend = "job retry 01ARZ3NDEKTSV4RRFFQ69G5FAV --from price --resend"
	)
	for _, test := range []struct {
		command          string
		leader, follower uint32
		code             int
		output           string
		retried          bool
	}{
		{command: finish, leader: 11, follower: 12, code: 6, output: "the leader runs an older version"},
		{command: finish, leader: 11, follower: 11, output: "the cluster is at version 11"},
		{command: resend, leader: 10, follower: 10, code: 6, output: "n1 runs a release before 0.9"},
		{command: resend, leader: 11, follower: 11, output: "is RUNNING", retried: true},
		{command: "cluster status", leader: 10, follower: 11, output: "an older binary runs on n1"},
	} {
		leader := &versionedLeader{version: test.leader, followerVersion: test.follower}
		_, handler := apiv1connect.NewFanfoldHandler(leader)
		node := httptest.NewServer(handler)
		args := append(strings.Fields(test.command), "--address", node.Listener.Addr().String())
		var output strings.Builder
		code := run(t.Context(), args, nil, &output, &output)
		node.Close()
		matches := strings.Contains(output.String(), test.output)
		if retried := leader.retried.Load(); int(code) != test.code || !matches || retried != test.retried {
			t.Errorf("%+v: exit code %d, retried %t:\n%s", test, code, retried, &output)
		}
	}
}
