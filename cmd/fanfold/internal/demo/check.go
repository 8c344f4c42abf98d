package demo

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/localcluster"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/api/v1/apiv1connect"
)

// catchUpTimeout is how long a restarted node may take to catch up with the others.
const catchUpTimeout = 60 * time.Second

// check compares the jobs' results with those of a sequential run and of a shell pipeline.
func (r *run) check(ctx context.Context, counts map[string]uint64, index map[string][]int) error {
	if err := r.compareSequential(counts, index); err != nil {
		return err
	}
	return r.compareShell(ctx, counts)
}

// compareNodes compares the state hashes of all nodes at one index.
func (r *run) compareNodes(ctx context.Context) error {
	marker, hash, err := r.writeMarker(ctx)
	if err != nil {
		return err
	}
	for _, node := range r.cluster.Nodes {
		got, err := r.hashOf(ctx, node, marker)
		if err != nil {
			return err
		}
		if got != hash {
			return fmt.Errorf("the state of node %s differs at log index %d: hash %s, the leader has %s; the data is kept in %s",
				node.ID, marker, got, hash, r.Dir)
		}
	}
	r.note("  equal: the state hash of all %d node(s) at log index %d is %s", len(r.cluster.Nodes), marker, shortHash(hash))
	return nil
}

// writeMarker appends a marker to the log, and returns its index and the leader's state hash at
// that index.
func (r *run) writeMarker(ctx context.Context) (uint64, string, error) {
	answer, err := apiclient.Call(ctx, r.cluster.Remote(), apiv1connect.FanfoldClient.HashState, &apiv1.HashStateRequest{})
	if err != nil {
		return 0, "", fmt.Errorf("hash the state: %w", err)
	}
	if answer.GetHash() == "" {
		return 0, "", errors.New("hash the state: the cluster answered without a hash")
	}
	return answer.GetIndex(), answer.GetHash(), nil
}

// hashOf polls a node until it has applied index, and returns its state hash at that index.
func (r *run) hashOf(ctx context.Context, node *localcluster.Node, index uint64) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	ticker := time.NewTicker(100 * time.Millisecond)
	defer ticker.Stop()
	for {
		answer, err := r.cluster.Remote().At(node.API).NodeHash(ctx,
			&apiv1.NodeHashRequest{Index: index, WaitMs: time.Second.Milliseconds()})
		if err == nil && answer.GetKnown() {
			return answer.GetHash(), nil
		}
		select {
		case <-ctx.Done():
			if err == nil {
				err = errors.New("the node has not reached that index, or has no hash for it")
			}
			return "", fmt.Errorf("the state hash of node %s at log index %d: %w; its log is %s", node.ID, index, err, node.Process.Log)
		case <-ticker.C:
		}
	}
}

// finish stops all processes, replays a random node's log, and checks the resulting state hash.
func (r *run) finish(ctx context.Context) error {
	marker, hash, err := r.writeMarker(ctx)
	if err != nil {
		return errors.Join(err, r.stop())
	}
	node := r.cluster.Nodes[r.random.IntN(len(r.cluster.Nodes))]
	if _, err := r.hashOf(ctx, node, marker); err != nil { // its log must reach the marker
		return errors.Join(err, r.stop())
	}
	if err := r.stop(); err != nil {
		return err
	}
	started := time.Now()
	got, err := r.Replay(ctx, node.Data, marker)
	if err != nil {
		return fmt.Errorf("replay the log of node %s: %w", node.ID, err)
	}
	if got != hash {
		return fmt.Errorf("a replay of the log of node %s gives the state hash %s at index %d, the cluster had %s; the data is kept in %s",
			node.ID, got, marker, hash, r.Dir)
	}
	r.note("  equal: a replay of %s's log into an empty state gives the state hash of the cluster at index %d, %s (%s)",
		node.ID, marker, shortHash(hash), output.Duration(time.Since(started)))
	return nil
}

// shortHash abbreviates a hash for display.
func shortHash(hash string) string { return hash[:min(len(hash), 16)] }
