package workload

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/fanfold/fanfold/jepsen-lite/internal/evidence"
	"github.com/fanfold/fanfold/jepsen-lite/internal/history"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// The membership workload adds and removes nodes, while the initial nodes stay and take the faults.
// Each added node joins with a new ID and disk, becomes a voter, and is removed. It may be alive,
// dead or the leader at that point.
func init() {
	register(Workload{
		Name:   "membership",
		About:  "nodes join, are promoted, leave and are replaced while clients submit jobs",
		Moves:  true,
		Spares: 2,
		Units:  submitUnits, // for runSubmit
		Run:    runMembership,
		Settle: settleMembership,
		Check:  checkMembership,
		Weak:   weakMembership,
	})
}

// changeTimeout limits one membership change, which may never complete under faults.
const changeTimeout = 15 * time.Second

func runMembership(ctx context.Context, l *Load) error {
	done := make(chan error, 1)
	go func() { done <- runSubmit(ctx, l) }()
	r := rand.New(rand.NewPCG(l.Seed, 5<<32))
	var errs []error
	for n := 0; ctx.Err() == nil; n++ {
		p := l.Site.Spares[n%len(l.Site.Spares)]
		if p.Process != nil {
			errs = append(errs, leave(ctx, l, p, r.IntN(3) == 0))
		}
		if ctx.Err() == nil {
			errs = append(errs, join(ctx, l, p))
			stay(ctx, l, p, time.Duration(r.IntN(1500))*time.Millisecond, r.IntN(2) == 0)
		}
	}
	return errors.Join(append(errs, <-done)...)
}

// join starts a node and waits until the leader counts it among the voters.
func join(ctx context.Context, l *Load, p *testcluster.Spare) error {
	if err := l.Site.Join(p); err != nil {
		return err
	}
	_, _ = l.Do("members", "join", p.ID, "", func() (string, error) {
		ctx, cancel := context.WithTimeout(ctx, changeTimeout)
		defer cancel()
		for {
			st := leaderStatus(ctx, l)
			if st != nil && slices.ContainsFunc(st.GetNodes(), func(n *apiv1.Node) bool { return n.GetId() == p.ID && n.GetVoter() }) {
				return "", nil
			}
			if !wait.Sleep(ctx, 30*time.Millisecond) {
				return "", ctx.Err()
			}
		}
	})
	return nil
}

// leaderStatus returns the status of the leader, which may be a spare, or nil if there is none.
func leaderStatus(ctx context.Context, l *Load) *apiv1.ClusterStatusResponse {
	for _, address := range places(l) {
		st := statusAt(ctx, l, address)
		if st != nil && st.GetLeaderId() == st.GetNodeId() {
			return st
		}
	}
	return nil
}

func places(l *Load) []string {
	all := l.Site.Addresses()
	for _, p := range l.Site.Spares {
		if p.Process != nil {
			all = append(all, p.API)
		}
	}
	return all
}

// statusAt returns a node's status, bypassing network faults, or nil if it does not answer.
func statusAt(ctx context.Context, l *Load, address string) *apiv1.ClusterStatusResponse {
	ctx, cancel := context.WithTimeout(ctx, 300*time.Millisecond)
	defer cancel()
	api, err := l.Site.API(&testcluster.Node{API: address})
	if err != nil {
		return nil
	}
	answer, err := api.ClusterStatus(ctx, &apiv1.ClusterStatusRequest{})
	if err != nil {
		return nil
	}
	return answer
}

// stay leaves a node in the cluster for d. If handOn is set and the node becomes the leader, it
// transfers leadership, because nemeses wait for one of the initial nodes to lead.
func stay(ctx context.Context, l *Load, p *testcluster.Spare, d time.Duration, handOn bool) {
	for end := time.Now().Add(d); time.Now().Before(end) && ctx.Err() == nil; wait.Sleep(ctx, 50*time.Millisecond) {
		if st := statusAt(ctx, l, p.API); handOn && st != nil && st.GetLeaderId() == p.ID {
			if api, err := l.Site.API(&testcluster.Node{API: p.API}); err == nil {
				call, cancel := context.WithTimeout(ctx, opTimeout)
				_, _ = api.TransferLeadership(call, &apiv1.TransferLeadershipRequest{To: l.Site.Nodes[0].ID})
				cancel()
			}
		}
	}
}

// leave removes a node from the cluster and stops it. If dead is set, it kills the node first.
func leave(ctx context.Context, l *Load, p *testcluster.Spare, dead bool) error {
	applied := uint64(0)
	if st := statusAt(ctx, l, p.API); st != nil {
		applied = st.GetAppliedIndex()
	}
	if dead {
		p.Process.Kill()
	}
	for {
		_, err := l.Do("members", "leave", p.ID, "", func() (string, error) {
			call, cancel := context.WithTimeout(ctx, changeTimeout)
			defer cancel()
			return "", l.Client.Call(call, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
				_, err := api.RemoveNode(ctx, &apiv1.RemoveNodeRequest{Id: p.ID})
				return err
			})
		})
		if err == nil || errors.Is(err, sdk.ErrNotFound) {
			break
		}
		if ctx.Err() != nil {
			return nil // settleMembership removes it after healing
		}
		wait.Sleep(ctx, 100*time.Millisecond)
	}
	stopping, cancel := context.WithTimeout(context.WithoutCancel(ctx), changeTimeout)
	defer cancel()
	return l.Site.Leave(stopping, p, applied)
}

func settleMembership(ctx context.Context, l *Load) error {
	for _, p := range l.Site.Spares {
		if p.Process == nil {
			continue
		}
		if err := leave(ctx, l, p, false); err != nil {
			return err
		}
		if p.Process != nil {
			return fmt.Errorf("cannot remove node %s after the faults were healed", p.ID)
		}
	}
	return settleSubmit(ctx, l)
}

func checkMembership(e *evidence.Evidence) []evidence.Verdict {
	return append(checkSubmit(e), changes(e)...)
}

// changes checks the configuration changes in the log.
func changes(e *evidence.Evidence) []evidence.Verdict {
	overlap := evidence.Verdict{ID: "X6", Rule: "a membership change adds or removes at most one voter, so that majorities overlap"}
	inside := evidence.Verdict{ID: "X6", Rule: "the leader of a term is a voter when the term starts; a removed node commits nothing"}
	told := evidence.Verdict{ID: "X6", Rule: "a node is no longer a member once its removal is acknowledged"}
	voters := []string(nil)                                 // voters in the latest configuration
	began, seen := map[uint64][]string{}, map[uint64]bool{} // voters at the start of each term
	for _, entry := range e.Ledger.Entries {
		if !seen[entry.Term] {
			began[entry.Term], seen[entry.Term] = voters, true
		}
		if entry.Members == nil {
			continue
		}
		overlap.Count++
		if changed := difference(voters, entry.Voters); voters != nil && len(changed) > 1 {
			overlap.Violate(fmt.Sprintf("index %d: the voters change from %v to %v", entry.Index, voters, entry.Voters))
		}
		voters = entry.Voters
	}
	for _, s := range e.Samples {
		if v := began[s.Term]; s.Leader != "" && v != nil {
			inside.Count++
			if !slices.Contains(v, s.Leader) {
				inside.Violate(fmt.Sprintf("at %v node %s reports %s as the leader of term %d, which started with voters %v",
					s.At, s.Node, s.Leader, s.Term, v))
			}
		}
	}
	for _, op := range e.Ops {
		if op.Kind == "leave" && op.Outcome == history.OK {
			told.Count++
			if slices.Contains(voters, op.Key) {
				told.Violate(fmt.Sprintf("node %s, removed at %v, is among the final voters %v", op.Key, op.End, voters))
			}
		}
	}
	return []evidence.Verdict{overlap, inside, told}
}

// difference returns the symmetric difference of two lists.
func difference(a, b []string) (all []string) {
	for _, x := range a {
		if !slices.Contains(b, x) {
			all = append(all, x)
		}
	}
	for _, x := range b {
		if !slices.Contains(a, x) {
			all = append(all, x)
		}
	}
	return all
}

// weakMembership requires at least two joins and two removals.
func weakMembership(e *evidence.Evidence) []string {
	n := map[string]int{}
	for _, op := range e.Ops {
		if op.Outcome == history.OK {
			n[op.Kind]++
		}
	}
	if n["join"] < 2 || n["leave"] < 2 {
		return []string{"only " + strconv.Itoa(n["join"]) + " nodes joined, and " + strconv.Itoa(n["leave"]) + " left"}
	}
	return nil
}
