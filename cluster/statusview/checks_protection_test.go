package statusview

import (
	"fmt"
	"strings"
	"testing"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
)

func TestProtection_CountsTheFailuresTolerated(t *testing.T) {
	// V is an available voter, v an unreachable one, s a lagging one, and N and n are non-voters.
	for members, want := range map[string]string{
		"V": "0 ok", "VV": "0 warn", "VVV": "1 ok", "VVv": "0 warn", "VVs": "0 warn", "Vvv": "0 ", "VVN": "0 warn",
		"Vss": "0 warn", "VVVn": "1 ok", "VVVV": "1 ok", "VVVv": "0 warn", "VVVVV": "2 ok", "VVVVv": "1 ok",
		"VVVvv": "0 warn",
	} {
		s := &apiv1.ClusterStatusResponse{LeaderId: "n1"}
		for _, m := range members {
			n := &apiv1.Node{Voter: strings.ContainsRune("Vvs", m), Reachable: strings.ContainsRune("VsN", m)}
			if m == 's' {
				n.StalledMs = MaxLag.Milliseconds()
			}
			s.Nodes = append(s.Nodes, n)
		}
		c, _ := Protection(s)
		if got := fmt.Sprint(FailuresTolerated(s), " ", c.Result); got != want || c.Says[0] != want[0] {
			t.Errorf("%s: got %q (%s), want %q", members, got, c.Says, want)
		}
		s.LeaderId = ""
		if got := FailuresTolerated(s); got != 0 {
			t.Errorf("%s without a leader tolerates %d failures", members, got)
		}
	}
}

func TestProtection_NamesTheFollowerThatSeesAWeakerCluster(t *testing.T) {
	for leader, want := range map[string]string{
		"n2": "0 failures tolerated: 1 of 3 voters are available",
		"n1": "0 failures tolerated: 1 of 3 voters are available as far as n2 can tell",
		"":   "0 failures tolerated as far as n2 can tell: it knows no leader",
	} {
		s := &apiv1.ClusterStatusResponse{NodeId: "n2", LeaderId: leader, Nodes: []*apiv1.Node{
			{Id: "n1", Voter: true}, {Id: "n2", Voter: true, Reachable: true}, {Id: "n3", Voter: true},
		}}
		if c, _ := Protection(s); c.Says != want {
			t.Errorf("with the leader %q: got %q, want %q", leader, c.Says, want)
		}
	}
}

func TestProtection_JudgesTheContinuousBackup(t *testing.T) {
	for want, p := range map[string]*apiv1.Protection{
		": unknown: this node": nil,
		": unknown: none":      {},
		"warn: unprotected":    {BackupBrokenMs: 99_000},

		"ok: restorable until 1970-01-01T00:01:38Z (2 s ago)": {RestorableUntilMs: 98_000},
		"warn: restorable until 1970-01-01T00:00:39Z":         {RestorableUntilMs: 39_000},
	} {
		s := &apiv1.ClusterStatusResponse{LeaderId: "n1", WallMs: 100_000, Protection: p}
		_, c := Protection(s)
		if got := c.Result + ": " + c.Says; !strings.HasPrefix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
		if problems := WithProblems(s, nil); (len(problems) > 0) != (c.Result == Warn) {
			t.Errorf("%s: the problems are %v", want, problems)
		}
	}
}
