package nemesis

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"connectrpc.com/connect"

	"github.com/fanfold/fanfold/jepsen-lite/child"
	"github.com/fanfold/fanfold/jepsen-lite/internal/canaryclient"
	"github.com/fanfold/fanfold/jepsen-lite/internal/testcluster"
	"github.com/fanfold/fanfold/jepsen-lite/internal/wait"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// These faults are aimed at the long-lived clients of invariant L7. Each is over only when the
// clients' waits are judged.

func init() {
	register(Nemesis{
		Name: "transfer-idle", About: "transfer leadership while the streams of long-lived clients are idle",
		Observed: true, Reachable: true, Strike: transferIdle,
	})
	register(Nemesis{
		Name: "silence-one", About: "drop all data on the connection of a waiting call, while other connections work",
		Observed: true, Reachable: true, Strike: silenceOne,
	})
	register(Nemesis{
		Name: "remove-node", About: "remove a running node under TLS, and add it again with an empty disk",
		Observed: true, Secure: true, Strike: removeNode,
	})
}

const (
	// judgeTimeout limits one fault. It leaves time to find hung waits in several rounds.
	judgeTimeout = 6 * canaryclient.HungAfter
	// idleFor keeps the streams idle until the followers have given up the old leader.
	idleFor = 1500 * time.Millisecond
)

type healFunc = func(context.Context) (string, error)

// whilePaused returns a heal function that runs a fault while the clients start no rounds of their
// own. The fault cannot run in Strike, whose timeout is too short to judge a hung wait.
func whilePaused(s *testcluster.Site, fault healFunc) healFunc {
	return func(ctx context.Context) (string, error) {
		ctx, cancel := context.WithTimeout(ctx, judgeTimeout)
		defer cancel()
		resume, ok := s.Observer.Pause(ctx)
		if !ok {
			return "", nil // a route is down, so the fault could show nothing
		}
		defer resume()
		return fault(ctx)
	}
}

func transferIdle(_ context.Context, s *testcluster.Site, r *rand.Rand) (string, healFunc, error) {
	return "the leader", whilePaused(s, func(ctx context.Context) (string, error) {
		s.Observer.Round(ctx) // earlier faults may have closed the streams
		_, awaitLeader, err := transfer(ctx, s, r)
		if err != nil {
			return "", err
		}
		effect, err := awaitLeader(ctx)
		if err != nil {
			return "", err
		}
		wait.Sleep(ctx, idleFor)
		s.Observer.Round(ctx)
		return effect, nil
	}), nil
}

// silenceOne heals nothing: the connections stay silent until the clients close them.
func silenceOne(_ context.Context, s *testcluster.Site, _ *rand.Rand) (string, healFunc, error) {
	return "each long-lived client", whilePaused(s, func(ctx context.Context) (string, error) {
		if n := s.Observer.Silence(ctx); n > 0 {
			return fmt.Sprintf("%d connections lost their data", n), nil
		}
		return "", nil
	}), nil
}

// removeNode has the clients call in quick succession, because a removed node forwards calls for
// only about a second before it exits.
func removeNode(ctx context.Context, s *testcluster.Site, r *rand.Rand) (string, healFunc, error) {
	if len(s.Nodes) < 2 {
		return "", nil, errors.New("it needs at least two nodes")
	}
	n := s.Nodes[r.IntN(len(s.Nodes))]
	for _, other := range s.Nodes { // a removal that would lose the quorum is rejected
		if err := awaitMember(ctx, s, other); err != nil {
			return "", nil, err
		}
	}
	return n.ID, whilePaused(s, func(ctx context.Context) (string, error) {
		busy, calm := context.WithCancel(ctx)
		var clients sync.WaitGroup
		clients.Go(func() { s.Observer.Repeat(ctx, busy) })
		defer clients.Wait()
		defer calm()
		if err := remove(ctx, s, n); err != nil {
			return "", err
		}
		calm()
		effect := fmt.Sprintf("it exited with code %d, and was added again", n.Process.ExitCode())
		return effect, addAgain(ctx, s, n)
	}), nil
}

// remove removes a running node from the cluster, and waits until it has exited.
func remove(ctx context.Context, s *testcluster.Site, n *testcluster.Node) error {
	n.Process.Expect(true)
	err := askLeader(ctx, s, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		_, err := api.RemoveNode(ctx, &apiv1.RemoveNodeRequest{Id: n.ID})
		if connect.CodeOf(err) == connect.CodeNotFound { // an earlier try has succeeded
			return nil
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("remove node %s: %w", n.ID, err)
	}
	select {
	case <-n.Process.Done():
		return nil
	case <-ctx.Done():
		return fmt.Errorf("node %s has not exited after its removal: see %s", n.ID, n.Log)
	}
}

// addAgain starts a removed node with an empty disk. Its certificate is revoked until it is added.
func addAgain(ctx context.Context, s *testcluster.Site, n *testcluster.Node) error {
	if err := s.ReplaceDisk(n); err != nil {
		return err
	}
	if err := s.StartNode(n); err != nil {
		return err
	}
	err := askLeader(ctx, s, func(ctx context.Context, api apiv1connect.FanfoldClient) error {
		request := &apiv1.AddNodeRequest{Id: n.ID, RaftAddress: n.Raft, ApiAddress: n.API}
		_, err := api.AddNode(ctx, request)
		return err
	})
	if err != nil {
		return fmt.Errorf("add node %s: %w", n.ID, err)
	}
	return awaitMember(ctx, s, n)
}

// askLeader repeats a call to the current leader until it succeeds or ctx is done.
func askLeader(ctx context.Context, s *testcluster.Site, call func(context.Context, apiv1connect.FanfoldClient) error) error {
	try := func() error {
		ctx, cancel := context.WithTimeout(ctx, gracefulTimeout)
		defer cancel()
		leader, err := s.AwaitLeader(ctx)
		if err != nil {
			return err
		}
		api, err := s.API(leader)
		if err != nil {
			return err
		}
		return call(ctx, api)
	}
	var err error
	child.Poll(ctx, func() bool {
		err = try()
		return err == nil
	})
	return err
}
