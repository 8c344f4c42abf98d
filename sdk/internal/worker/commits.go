package worker

import (
	"context"
	"fmt"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/internal/replay"
	"github.com/fanfold/fanfold/sdk/internal/sdkerr"
	"github.com/fanfold/fanfold/sdk/internal/txtracker"
)

// clusterIdentity names the cluster that has opened a session.
type clusterIdentity struct {
	session   uint64
	cluster   string
	namespace string
}

// Committer describes the task or step that is about to run a database transaction. The error is
// permanent if ctx has no idempotency key of its own. It may contact the cluster.
func (a *Attempt) Committer(ctx context.Context) (txtracker.Task, error) {
	state := &a.commits
	if a.function.Load() != nil {
		step, own := replay.StepOf(ctx)
		if !own {
			return txtracker.Task{}, a.Worker().Errors.Permanent(fmt.Errorf(
				"%w: in a durable function, call it inside durable.Step, with that step's context", sdkerr.ErrInvalid))
		}
		state = &step.Commits
	}
	id, err := a.identity(ctx)
	if err != nil {
		return txtracker.Task{}, err
	}
	if id.cluster == "" { // each use of an sdktest.Context stands for a new attempt
		state = new(txtracker.Lazy)
	}
	return txtracker.Task{Key: a.KeyIn(ctx), Cluster: id.cluster, Namespace: id.namespace, Attempt: state.Get()}, nil
}

// identity asks the cluster for its ID once per session, because a worker may outlive a restore.
// The ID is empty if the worker has never connected.
func (a *Attempt) identity(ctx context.Context) (*clusterIdentity, error) {
	s := a.session
	s.mu.Lock()
	current := s.id
	connected := s.handshake.hellos > 0
	s.mu.Unlock()
	if !connected {
		return &clusterIdentity{namespace: s.client.Namespace()}, nil
	}
	if id := s.knownIdentity.Load(); id != nil && id.session == current {
		return id, nil
	}
	known, err := s.client.KnownJobs(ctx, &apiv1.KnownJobsRequest{})
	if err != nil {
		return nil, err
	}
	id := &clusterIdentity{session: current, cluster: known.ClusterId, namespace: known.Namespace}
	s.knownIdentity.Store(id)
	return id, nil
}

// KnowsJob reports whether a job exists. It asks with the worker's token, which always may.
func KnowsJob(ctx context.Context, id string) (bool, error) {
	known, err := AttemptOf(ctx, "KnowsJob").session.client.KnownJobs(ctx, &apiv1.KnownJobsRequest{Ids: []string{id}})
	return len(known.GetJobs()) > 0, err
}

// Seal applies the worker's codec to a document.
func Seal(ctx context.Context, doc []byte) ([]byte, error) {
	return AttemptOf(ctx, "Seal").session.client.Seal(doc)
}
