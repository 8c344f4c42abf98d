package data

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

const (
	// unheldKeep is how long files stay that have no hold, and whose job is not known: nobody can say whose they are.
	unheldKeep = 7 * 24 * time.Hour
	// freshKeep is how long workers leave all files alone, so that the table of a job that is purged at its end can be read.
	freshKeep = 10 * time.Minute
	// askedMax is about how many jobs the cluster is asked at once.
	askedMax = 500
)

// Sweeping is the chore that runs [Sweep] on every worker with a MapReduce, at startup and every
// five minutes. It spares a job's files until ten minutes after the last was written.
var Sweeping = &sdk.Chore{Name: "sweep the store", Every: 5 * time.Minute, Do: func(ctx context.Context, c *sdk.Client) error {
	return sweep(ctx, c, freshKeep)
}}

// Sweep collects garbage in the store at [Address]. It deletes the files of jobs that were purged
// from the client's namespace, unless another job holds them (see [Stored.KeepFor]). Files that
// other namespaces or clusters hold are kept. Workers do this automatically within minutes.
func Sweep(ctx context.Context, c *sdk.Client) error { return sweep(ctx, c, 0) }

func sweep(ctx context.Context, c *sdk.Client, fresh time.Duration) error {
	address, err := Address()
	if err != nil {
		return err
	}
	store, err := openStore(address)
	if err == nil {
		err = (&sweeper{client: c, store: store, fresh: fresh}).all(ctx)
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
	address, err := Address()
	if err != nil {
		return err
	}
	store, err := openStore(address)
	if err != nil {
		return err
	}
	for f, err := range listJobs(ctx, store, jobsFolder) {
		for _, h := range f.holds {
			if h.cluster == cluster && err == nil {
				err = store.Remove(ctx, h.on(f.owner))
			}
		}
		if err != nil {
			return fmt.Errorf("forget cluster %s in %s: %w", cluster, address, err)
		}
	}
	return nil
}

// jobFiles is what a listing says of the folder of a job.
type jobFiles struct {
	owner   string
	holds   []hold
	changed time.Time // when the last file was written that is no hold
}

// listJobs yields the folders of jobs that begin with prefix.
func listJobs(ctx context.Context, store Store, prefix string) iter.Seq2[jobFiles, error] {
	return func(yield func(jobFiles, error) bool) {
		var f jobFiles
		for e, err := range store.List(ctx, prefix) {
			if err = cmp.Or(err, context.Cause(ctx)); err != nil {
				yield(jobFiles{}, err)
				return
			}
			owner, rest := ownerOf(e.Name)
			if owner != f.owner {
				if f.owner != "" && !yield(f, nil) {
					return
				}
				f = jobFiles{owner: owner}
			}
			name, held := strings.CutPrefix(rest, heldFolder)
			if h, ok := parseHold(name); held && ok {
				f.holds = append(f.holds, h)
			} else if e.Changed.After(f.changed) {
				f.changed = e.Changed
			}
		}
		if f.owner != "" {
			yield(f, nil)
		}
	}
}

// sweeper goes over a store once. Any number of them may do so at the same time.
type sweeper struct {
	client *sdk.Client
	store  Store
	fresh  time.Duration
	failed error // the first about a single folder, which does not keep the others from their turn
}

func (s *sweeper) all(ctx context.Context) error {
	var some []jobFiles
	for f, err := range listJobs(ctx, s.store, jobsFolder) {
		if err != nil {
			return err
		}
		if some = append(some, f); len(some) == askedMax {
			if err := s.some(ctx, some); err != nil {
				return err
			}
			some = some[:0]
		}
	}
	err := s.some(ctx, some)
	return cmp.Or(err, s.failed)
}

// verdict is what the cluster has said of a job.
type verdict struct {
	hold  hold // that the job has, or had, if it is one of those who answered
	known bool
}

// some asks after it has listed: a hold is written for a job that is there, so one that is unknown then is gone.
func (s *sweeper) some(ctx context.Context, folders []jobFiles) error {
	var jobs []string
	for _, f := range folders {
		jobs = append(jobs, f.jobs()...)
	}
	slices.Sort(jobs)
	said := map[string]verdict{}
	for asked := range slices.Chunk(slices.Compact(jobs), askedMax) {
		known, err := s.client.KnownJobs(ctx, asked...)
		if err != nil {
			return err
		}
		for _, job := range asked {
			said[job] = verdict{hold: holdOf(known, job)}
		}
		for _, job := range known.Jobs {
			said[job.Id] = verdict{holdOf(known, job.Id), true}
		}
	}
	for _, f := range folders {
		s.failed = cmp.Or(s.failed, s.one(ctx, f, said))
	}
	return nil
}

// jobs are those that may need the files.
func (f *jobFiles) jobs() []string {
	all := []string{f.owner}
	for _, h := range f.holds {
		all = append(all, h.job)
	}
	return all
}

func (s *sweeper) one(ctx context.Context, f jobFiles, said map[string]verdict) error {
	for _, job := range f.jobs() { // that came by a restore, or whose files were written without a hold
		if v := said[job]; v.known && !slices.Contains(f.holds, v.hold) {
			if err := holdFor(ctx, s.client, s.store, f.owner, job); err != nil {
				return err
			}
			f.holds = append(f.holds, v.hold)
		}
	}
	ended := slices.DeleteFunc(slices.Clone(f.holds), func(h hold) bool { return said[h.job] != verdict{hold: h} })
	switch age := max(0, time.Since(f.changed)); {
	case age < s.fresh, len(f.holds) == 0 && age < unheldKeep:
		return nil
	case len(ended) == len(f.holds):
		return s.remove(ctx, f)
	}
	for _, h := range ended {
		if err := s.store.Remove(ctx, h.on(f.owner)); err != nil {
			return err
		}
	}
	return nil
}

// remove removes a folder, unless something has come since it was listed.
func (s *sweeper) remove(ctx context.Context, f jobFiles) error {
	dir := jobsFolder + f.owner + "/"
	for now, err := range listJobs(ctx, s.store, dir) {
		if err != nil || now.changed.After(f.changed) || !slices.Equal(now.holds, f.holds) {
			return err
		}
	}
	return s.store.Remove(ctx, dir)
}
