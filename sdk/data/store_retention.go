package data

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"weak"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// A job's files are retained for as long as some job holds them. A hold is an empty file in the
// job's directory; package mapreduce has the layout.
//
// Deleting the files of every job that the cluster does not know would be simpler, but would delete
// the files of other clusters and namespaces that share the store. A hold therefore names the
// cluster and namespace that can tell whether its job is gone. The cost is that the holds of a
// decommissioned cluster remain until Forget is called.

// maxNesting exceeds the greatest possible depth of child jobs, which is 32.
const maxNesting = 64

// holdOf returns a job's hold. known is the KnownJobs response that names its cluster and
// namespace.
func holdOf(known *sdk.KnownJobs, job string) mapreduce.Hold {
	sum := sha256.Sum256([]byte(known.Namespace))
	return mapreduce.Hold{Cluster: known.ClusterId, Namespace: hex.EncodeToString(sum[:8]), Job: job}
}

// holdFor records that job holds the files of owner. Its ancestors get holds too, because they
// receive its result and may outlive it.
func holdFor(ctx context.Context, c *sdk.Client, blobs Store, owner, job string) error {
	for depth := 0; job != "" && depth < maxNesting; depth++ {
		known, err := c.KnownJobs(ctx, job)
		switch {
		case err != nil:
			return err
		case len(known.Jobs) == 0 && depth == 0:
			return fmt.Errorf("job %s in namespace %s: %w", job, known.Namespace, sdk.ErrNotFound)
		case len(known.Jobs) == 0:
			return nil
		}
		name := holdOf(known, job).On(owner)
		if err = exists(ctx, blobs, name); errors.Is(err, fs.ErrNotExist) {
			err = store.WriteFile(ctx, blobs, name, nil, true)
		}
		if err != nil {
			return err
		}
		job = known.Jobs[0].PartOf
	}
	return nil
}

func exists(ctx context.Context, store Store, name string) error {
	file, err := store.Read(ctx, name, 0, -1)
	if err != nil {
		return err
	}
	_, _ = io.CopyN(io.Discard, file, 1<<10) // only a finished response frees its connection for reuse
	return file.Close()
}

// hold records that the current task's job holds the workspace's files. It is not an error if the
// cluster is too old to support KnownJobs: the first sweep after an upgrade adds the hold.
func (w workspace) hold(ctx context.Context, store Store) error {
	err := holdFor(ctx, sdk.ClientOf(ctx), store, mapreduce.OwnerOf(w.Dir), sdk.Info(ctx).Job)
	if errors.Is(err, errors.ErrUnsupported) {
		sdk.Log(ctx).Warn("the job's files are not yet registered with it", "error", err.Error())
		err = nil
	}
	if err == nil {
		recentHolds.add(w.holdKey(ctx))
	}
	return err
}

// holdOnce is hold for the tasks after the plan. Their job normally has the plan's hold, but in a
// restored cluster that hold is the original's. To save requests, a worker checks once per plan.
//
// A failure is only logged, because these tasks may run with a token that cannot ask the cluster.
// The next sweep adds the hold.
func (w workspace) holdOnce(ctx context.Context, store Store) {
	key := w.holdKey(ctx)
	if recentHolds.has(key) {
		return
	}
	if err := w.hold(ctx, store); err != nil && ctx.Err() == nil {
		sdk.Log(ctx).Warn("the job's files may not be registered with it", "error", err.Error())
		recentHolds.add(key)
	}
}

// holdKey includes the client, because a process may have workers of several clusters.
type holdKey struct {
	client   weak.Pointer[sdk.Client]
	job, dir string
}

func (w workspace) holdKey(ctx context.Context) holdKey {
	return holdKey{client: weak.Make(sdk.ClientOf(ctx)), job: sdk.Info(ctx).Job, dir: w.Dir}
}

// holdSet remembers the holds that this process has checked. It is safe for concurrent use.
type holdSet struct {
	mu   sync.Mutex
	keys map[holdKey]bool
}

const maxRecentHolds = 4096

var recentHolds holdSet

func (s *holdSet) has(key holdKey) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.keys[key]
}

func (s *holdSet) add(key holdKey) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.keys == nil || len(s.keys) == maxRecentHolds {
		s.keys = map[holdKey]bool{}
	}
	s.keys[key] = true
}

// taskCluster returns the ID of the cluster that runs the current task, or "" if the cluster does
// not answer. It is a mapreduce.Caller.
func taskCluster(ctx context.Context) string {
	known, err := sdk.ClientOf(ctx).KnownJobs(ctx)
	if err != nil {
		return ""
	}
	return known.ClusterId
}

// KeepFor keeps the table for as long as the given job, in the client's namespace, exists. It
// implements [sdk.External], so the SDK calls it for a job that is submitted with the table, or
// whose tasks receive or return it. Call it yourself if a job gets the table another way, such as
// in a signal, and waits before reading it.
func (t Stored) KeepFor(ctx context.Context, c *sdk.Client, job string) error {
	owner := mapreduce.OwnerOf(t.Dir)
	if owner == "" || owner == job || len(t.Parts) == 0 {
		return nil
	}
	store, err := Open(t.Store)
	if err == nil {
		err = exists(ctx, store, t.Parts[0].Name)
	}
	if err == nil {
		err = holdFor(ctx, c, store, owner, job)
	}
	if err != nil {
		return fmt.Errorf("keep the table of job %s: %w", owner, err)
	}
	return nil
}
