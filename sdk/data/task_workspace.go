package data

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/spill"
)

// workspace is passed to every task of a MapReduce. It says where the job's files are and how keys
// are partitioned.
type workspace struct {
	Store   string `json:"store"`
	Dir     string `json:"dir"`
	Buckets int    `json:"buckets"`
	// ParamsHash stands for Params in the keys of the cache, if it is set; see planner.hashParams.
	ParamsHash string `json:"params_hash,omitempty" fanfold:"shapeless"`
	// Bounds holds the range boundaries of a Sort.
	Bounds  storedValue  `json:"bounds,omitzero"`
	Bad     BadRecords   `json:"bad,omitzero"`
	Skipped recordCounts `json:"skipped,omitzero"`  // known once all splits are mapped
	Params  storedValue  `json:"params,omitzero"`   // paramValues
	Scanned bool         `json:"scanned,omitempty"` // scanDir may have files
	// Order is planInput.Order, if the worker that listed the input lacked that order.
	Order string `json:"order,omitempty" fanfold:"shapeless"`

	// Carried describes a temporary copy of the bad records of the tables that the job reads.
	Carried recordCounts `json:"carried,omitzero" fanfold:"shapeless"`
	// Gaps are those of map tasks of release 0.9. Only the first partition has them; see formerGate.
	Gaps map[string]string `json:"gaps,omitempty" fanfold:"shapeless"`
}

// marker is a file that the plan task writes. Other tasks look for it to verify that they reach the
// same store.
const marker = "job"

// dirOf returns a directory of the current MapReduce. A workflow may contain several of them.
func dirOf(ctx context.Context, suffix string) string {
	info := sdk.Info(ctx)
	name := "only"
	if scope, _, found := strings.CutLast(info.Step, "/"); found {
		name = fmt.Sprintf("%08x", crc32.Checksum([]byte(scope), castagnoli))
	}
	return mapreduce.JobDir(info.Job) + name + "-" + suffix + "/"
}

// planDir returns the directory for one execution of the plan task. Its attempts share it, but the
// next run of a loop, or of a retried job, has another idempotency key. A restored cluster has the
// keys of its original, but may plan with other inputs, so the name depends on the cluster too.
func planDir(ctx context.Context) string {
	return dirOf(ctx, fmt.Sprintf("%x", xxhash.Sum64String(sdk.Key(ctx)+taskCluster(ctx))))
}

// open opens the store, and verifies that it is the one that the plan task used.
func (w workspace) open(ctx context.Context) (Store, error) {
	store, err := Open(w.Store)
	if err != nil {
		return nil, err
	}
	if err := exists(ctx, store, w.temporary(marker)); err != nil {
		return nil, w.unreachable(ctx, err)
	}
	// A forked job continues with the files of the original job, and must hold them.
	if mapreduce.OwnerOf(w.Dir) != sdk.Info(ctx).Job {
		return store, w.hold(ctx, store)
	}
	w.holdOnce(ctx, store)
	return store, nil
}

// unreachable explains why the marker cannot be read. The error is not permanent, because only this
// worker may be misconfigured. The advice comes first, since explanations shorten errors.
func (w workspace) unreachable(ctx context.Context, err error) error {
	worker, store := sdk.Info(ctx).Worker, cmp.Or(w.Store, "?")
	if errors.Is(err, fs.ErrNotExist) || (errors.Is(err, fs.ErrPermission) && !strings.Contains(w.Store, "://")) {
		return fmt.Errorf("%s to a folder or bucket that they share, and submit the job again (a retry keeps its store): "+
			"worker %s cannot find this job's data in the store %s: %w", mapreduce.StoreAdvice, worker, store, err)
	}
	return fmt.Errorf("%w (worker %s, store %s)", err, worker, store)
}

// temporary returns the name of a file that is deleted when the MapReduce finishes.
func (w workspace) temporary(format string, args ...any) string {
	return w.Dir + "tmp/" + fmt.Sprintf(format, args...)
}

// partitioner returns the job's assignment of keys to buckets.
func (w workspace) partitioner(ctx context.Context, store Store) (spill.Partitioner, error) {
	d := spill.Partitioner{Buckets: w.Buckets}
	if w.Bounds.isSet() {
		if err := w.Bounds.read(ctx, store, &d.Bounds); err != nil {
			return d, err
		}
	}
	return d, nil
}
