package sdk

import (
	"context"
	"fmt"
	"reflect"

	"github.com/fanfold/fanfold/sdk/internal/dbcommit"
	"github.com/fanfold/fanfold/sdk/internal/replay"
)

// This file implements the part of link.Attempts that package outbox uses.

// clusterIdentity names the cluster that has opened a session.
type clusterIdentity struct {
	session   uint64
	cluster   string
	namespace string
}

func (linkedAttempts) Committer(ctx context.Context) (dbcommit.Task, error) {
	a, ok := ctx.Value(attemptKey{}).(*attempt)
	if !ok {
		return dbcommit.Task{}, Permanent(fmt.Errorf("%w: the context is not that of a task", ErrInvalid))
	}
	state := &a.commits
	if a.function.Load() != nil {
		step, own := replay.StepOf(ctx)
		if !own {
			return dbcommit.Task{}, Permanent(fmt.Errorf(
				"%w: in a durable function, call it inside durable.Step, with that step's context", ErrInvalid))
		}
		state = &step.Commits
	}
	id, err := a.session.identity(ctx)
	if err != nil {
		return dbcommit.Task{}, err
	}
	if id.cluster == "" { // each use of an sdktest.Context stands for a new attempt
		state = new(dbcommit.Lazy)
	}
	return dbcommit.Task{Key: a.keyIn(ctx), Cluster: id.cluster, Namespace: id.namespace, Attempt: state.Get()}, nil
}

// identity asks the cluster for its ID once per session, because a worker may outlive a restore.
// The ID is empty if the worker has never connected.
func (s *session) identity(ctx context.Context) (*clusterIdentity, error) {
	s.mu.Lock()
	current := s.id
	connected := s.hellos > 0
	s.mu.Unlock()
	if !connected {
		return &clusterIdentity{namespace: s.worker.client.cfg.Namespace}, nil
	}
	if id := s.knownIdentity.Load(); id != nil && id.session == current {
		return id, nil
	}
	known, err := s.worker.client.KnownJobs(ctx)
	if err != nil {
		return nil, err
	}
	id := &clusterIdentity{session: current, cluster: known.ClusterId, namespace: known.Namespace}
	s.knownIdentity.Store(id)
	return id, nil
}

func (linkedAttempts) KnowsJob(ctx context.Context, id string) (bool, error) {
	known, err := attemptOf(ctx, "KnowsJob").session.worker.client.KnownJobs(ctx, id)
	return len(known.GetJobs()) > 0, err
}

func (linkedAttempts) Seal(ctx context.Context, doc []byte) ([]byte, error) {
	return attemptOf(ctx, "Seal").session.worker.client.seal(doc)
}

func (linkedAttempts) HasExternal(t reflect.Type) bool { return hasExternal(t) }
