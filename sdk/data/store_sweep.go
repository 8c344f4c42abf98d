package data

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
)

const (
	// unheldKeep is how long files are kept if they have no hold and their job is unknown. They may
	// belong to another cluster or namespace.
	unheldKeep = 7 * 24 * time.Hour
	// freshKeep is how long workers spare newly written files, so that a table can be read even if
	// its job is purged as soon as it finishes.
	freshKeep = 10 * time.Minute
	// sweepBatch is the maximum number of jobs in one KnownJobs request.
	sweepBatch = 500
)

// Sweeping is the chore that runs [Sweep] on every worker with a MapReduce, at startup and every
// five minutes. It spares a job's files until ten minutes after the last was written.
var Sweeping = &sdk.Chore{Name: "sweep the store", Every: 5 * time.Minute, Do: func(ctx context.Context, c *sdk.Client) error {
	return sweep(ctx, c, freshKeep)
}}

// Sweep collects garbage in the store at [Address]. It deletes the files of jobs that were purged
// from the client's namespace, unless another job holds them (see [Stored.KeepFor]). Files that
// other namespaces or clusters hold are kept, and so is every file with a name that Fanfold does
// not write. Workers do this automatically within minutes.
func Sweep(ctx context.Context, c *sdk.Client) error { return sweep(ctx, c, 0) }

func sweep(ctx context.Context, c *sdk.Client, fresh time.Duration) error {
	address, err := locateStore()
	if err != nil {
		return err
	}
	store, err := Open(address)
	if err == nil {
		err = (&sweeper{client: c, store: store, fresh: fresh}).all(ctx)
	}
	if err == nil {
		err = claim.SweepHistory(ctx, store)
	}
	if err != nil {
		return fmt.Errorf("sweep %s: %w", address, err)
	}
	return nil
}

// Forget declares that the cluster with the given ID is permanently gone, so its jobs no longer
// hold files in the store at [Address]. Files that no other job holds are deleted a week after they
// were written. After a restore, call it once the workers of all namespaces have started.
func Forget(ctx context.Context, cluster string) error {
	address, err := locateStore()
	if err != nil {
		return err
	}
	store, err := Open(address)
	if err != nil {
		return err
	}
	for f, err := range listJobs(ctx, store) {
		for _, h := range f.holds {
			if h.Cluster == cluster && err == nil {
				err = store.Remove(ctx, h.On(f.owner))
			}
		}
		if err != nil {
			return fmt.Errorf("forget cluster %s in %s: %w", cluster, address, err)
		}
	}
	return nil
}

// jobFiles summarizes Fanfold's files in one job's directory.
type jobFiles struct {
	owner string
	holds []mapreduce.Hold
	// changed is when the newest file, other than a hold, was written.
	changed time.Time
}

// add includes a file in the summary.
func (f *jobFiles) add(e Entry) {
	if h, ok := mapreduce.ParseHold(e.Name); ok {
		f.holds = append(f.holds, h)
	} else if e.Changed.After(f.changed) {
		f.changed = e.Changed
	}
}

// listJobs yields a summary of each job directory. It skips those that have only the user's files,
// so that they get no hold.
func listJobs(ctx context.Context, store Store) iter.Seq2[jobFiles, error] {
	return func(yield func(jobFiles, error) bool) {
		var f jobFiles
		for e, err := range store.List(ctx, mapreduce.JobsDir) {
			if err = cmp.Or(err, context.Cause(ctx)); err != nil {
				yield(jobFiles{}, err)
				return
			}
			if !mapreduce.IsOwnFile(e.Name) {
				continue
			}
			owner := mapreduce.OwnerOf(e.Name)
			if owner != f.owner {
				if f.owner != "" && !yield(f, nil) {
					return
				}
				f = jobFiles{owner: owner}
			}
			f.add(e)
		}
		if f.owner != "" {
			yield(f, nil)
		}
	}
}

// sweeper makes one garbage collection pass over a store. Any number of sweepers may run
// concurrently.
type sweeper struct {
	client *sdk.Client
	store  Store
	fresh  time.Duration
	// failed is the first error in a single directory. Such an error does not stop the pass.
	failed error
}

func (s *sweeper) all(ctx context.Context) error {
	var some []jobFiles
	for f, err := range listJobs(ctx, s.store) {
		if err != nil {
			return err
		}
		some = append(some, f)
		if len(some) == sweepBatch {
			if err := s.sweepDirs(ctx, some); err != nil {
				return err
			}
			some = some[:0]
		}
	}
	err := s.sweepDirs(ctx, some)
	return cmp.Or(err, s.failed)
}

// jobStatus is the cluster's answer about one job.
type jobStatus struct {
	// hold is the hold that the job would have if it belonged to the sweeper's cluster and
	// namespace.
	hold  mapreduce.Hold
	known bool
}

// sweepDirs sweeps a batch of directories. They must be listed before the cluster is asked: a hold
// is written only for a job that exists, so a holder that is unknown afterwards has been purged.
func (s *sweeper) sweepDirs(ctx context.Context, folders []jobFiles) error {
	var jobs []string
	for _, f := range folders {
		jobs = append(jobs, f.jobs()...)
	}
	slices.Sort(jobs)
	said := map[string]jobStatus{}
	for asked := range slices.Chunk(slices.Compact(jobs), sweepBatch) {
		known, err := s.client.KnownJobs(ctx, asked...)
		if err != nil {
			return err
		}
		for _, job := range asked {
			said[job] = jobStatus{hold: holdOf(known, job)}
		}
		for _, job := range known.Jobs {
			said[job.Id] = jobStatus{holdOf(known, job.Id), true}
		}
	}
	for _, f := range folders {
		s.failed = cmp.Or(s.failed, s.sweepDir(ctx, f, said))
	}
	return nil
}

// jobs returns the jobs that may need the files: the owner and all holders.
func (f *jobFiles) jobs() []string {
	all := []string{f.owner}
	for _, h := range f.holds {
		all = append(all, h.Job)
	}
	return all
}

// sweepDir adds missing holds to a directory, removes the holds of purged jobs, and deletes the
// job's files if no hold remains.
func (s *sweeper) sweepDir(ctx context.Context, f jobFiles, said map[string]jobStatus) error {
	// A live job lacks a hold if it was restored into this cluster, or if its files were written
	// without one.
	for _, job := range f.jobs() {
		if v := said[job]; v.known && !slices.Contains(f.holds, v.hold) {
			if err := holdFor(ctx, s.client, s.store, f.owner, job); err != nil {
				return err
			}
			f.holds = append(f.holds, v.hold)
		}
	}
	ended := slices.DeleteFunc(slices.Clone(f.holds), func(h mapreduce.Hold) bool {
		return said[h.Job] != jobStatus{hold: h}
	})
	switch age := max(0, time.Since(f.changed)); {
	case age < s.fresh, len(f.holds) == 0 && age < unheldKeep:
		return nil
	case len(ended) == len(f.holds):
		return s.remove(ctx, f)
	}
	for _, h := range ended {
		if err := s.store.Remove(ctx, h.On(f.owner)); err != nil {
			return err
		}
	}
	return nil
}

// remove deletes a job's files and holds, unless they have changed since they were listed.
func (s *sweeper) remove(ctx context.Context, f jobFiles) error {
	dir := mapreduce.JobDir(f.owner)
	var now jobFiles
	var names []string
	for e, err := range s.store.List(ctx, dir) {
		if err != nil {
			return err
		}
		if mapreduce.IsOwnFile(e.Name) {
			now.add(e)
			names = append(names, e.Name)
		}
	}
	if now.changed.After(f.changed) || !slices.Equal(now.holds, f.holds) {
		return nil
	}
	return mapreduce.RemoveFiles(ctx, s.store, dir, names)
}
