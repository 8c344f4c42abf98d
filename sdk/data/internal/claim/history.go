package claim

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"path/filepath"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

const (
	day = 24 * time.Hour
	// historyKeep is far longer than the week for which a failed job is retained by default.
	historyKeep = 90 * day
)

// History has the jobs that have exported to a destination. A retry resumes with the tables of its
// first run, so it must not replace what a later job has published.
//
// The records are in the data store, because a finished export leaves only its output in the
// destination, and the cluster forgets a successful job sooner than a failed one.
type History struct {
	store  store.Store
	folder string
}

// OpenHistory returns the history that a data store has of a destination.
func OpenHistory(address, folder string) (History, error) {
	if target, err := filepath.EvalSymlinks(folder); err == nil {
		folder = target
	}
	blobs, err := store.Open(address)
	return History{store: blobs, folder: folder}, err
}

type record struct {
	Jobs      []string `json:"jobs"` // the job, and then its ancestors
	StartedMS int64    `json:"started_ms"`
	Scope     Scope    `json:"scope"`
	// NewestPart, by the destination's clock, is set instead of the jobs for a complete export.
	NewestPart time.Time `json:"newest_part,omitzero"`
	// A record with only these says which export has written _SUCCESS, and when by that clock.
	Export    string    `json:"export,omitempty"`
	Succeeded time.Time `json:"succeeded,omitzero"`
}

// dayDir sorts by time, so that neither a retry nor a sweep lists the whole history.
func dayDir(t time.Time) string { return mapreduce.ExportsDir + t.UTC().Format(time.DateOnly) + "/" }

func (h History) prefix(started time.Time) string {
	return fmt.Sprintf("%s%016x-", dayDir(started), xxhash.Sum64String(path.Clean(h.folder)))
}

// Lineage is a job and then its ancestors. It is empty if the cluster does not tell.
type Lineage []*apiv1.KnownJob

// Lineage returns that of the running export, which is empty without a job.
func (o Owner) Lineage(ctx context.Context) (jobs Lineage, _ error) {
	for id := o.Job; id != ""; id = jobs[len(jobs)-1].GetPartOf() {
		known, err := ask(ctx, &apiv1.KnownJobsRequest{Ids: []string{id}})
		if len(known.GetJobs()) == 0 {
			return jobs, err
		}
		jobs = append(jobs, known.Jobs[0])
	}
	return jobs, nil
}

// Add records that the first of the jobs begins to replace a scope.
func (h History) Add(ctx context.Context, jobs Lineage, scope Scope) error {
	r := record{StartedMS: jobs[0].GetStartedMs(), Scope: scope}
	for _, job := range jobs {
		r.Jobs = append(r.Jobs, job.GetId())
	}
	name := fmt.Sprintf("%s%016x", h.prefix(time.UnixMilli(r.StartedMS)), xxhash.Sum64String(fmt.Sprint(scope)))
	return writeJSON(ctx, h.store, name, r, true)
}

// AddComplete records when the newest part of a job's complete export was written. Any newer part in
// its scope is of another export.
func (h History) AddComplete(ctx context.Context, scope Scope, newestPart time.Time) error {
	name := fmt.Sprintf("%s%016x", h.prefix(time.Now()), xxhash.Sum64String(fmt.Sprint("complete", scope)))
	return writeJSON(ctx, h.store, name, record{Scope: scope, NewestPart: newestPart}, false)
}

// successName is the same for all exports of a day, since only the last _SUCCESS matters.
func (h History) successName(written time.Time) string {
	return fmt.Sprintf("%s%016x", h.prefix(written), xxhash.Sum64String("success"))
}

// AddSuccess records that an export has written the _SUCCESS with the given modification time.
func (h History) AddSuccess(ctx context.Context, export Owner, written time.Time) error {
	return writeJSON(ctx, h.store, h.successName(written), record{Export: export.ID, Succeeded: written}, false)
}

// IsSuccessOf reports whether an export is known to have written the _SUCCESS with that time.
func (h History) IsSuccessOf(ctx context.Context, export Owner, written time.Time) bool {
	var r record
	err := readJSON(ctx, h.store, h.successName(written), &r)
	return err == nil && r.Export == export.ID && r.Succeeded.Equal(written)
}

// Outdated returns the error of a retry that would replace the described export.
func Outdated(later string) error {
	return sdk.Permanent(fmt.Errorf("the retry would replace a later export, %s: "+
		"to do that, submit a new job or trigger the schedule", later))
}

// CheckRetry fails permanently if a job that started after the retried one, and is not part of it,
// has replaced some of the scope. changed has the time of the newest part in some directories, and
// CheckRetry deletes those that a recorded job has written.
func (h History) CheckRetry(ctx context.Context, retried *apiv1.KnownJob, scope Scope,
	changed map[string]time.Time,
) error {
	oldest := time.UnixMilli(max(retried.GetStartedMs(), time.Now().Add(-historyKeep).UnixMilli()))
	for t := oldest; time.Until(t) < 2*day; t = t.Add(day) { // the cluster's clock may be ahead
		for file, err := range h.store.List(ctx, h.prefix(t)) {
			var r record
			if err == nil {
				err = readJSON(ctx, h.store, file.Name, &r)
			}
			if err != nil {
				return err
			}
			if !r.Scope.Overlaps(scope) {
				continue
			}
			isOther := len(r.Jobs) > 0 && !slices.Contains(r.Jobs, retried.GetId())
			if isOther && r.StartedMS > retried.GetStartedMs() {
				return Outdated(fmt.Sprintf("that of job %s to %s", r.Jobs[0], h.folder))
			}
			maps.DeleteFunc(changed, func(dir string, newest time.Time) bool {
				return r.Scope.Contains(dir) && !newest.After(r.NewestPart)
			})
		}
	}
	return nil
}

// SweepHistory deletes the expired records in a data store.
func SweepHistory(ctx context.Context, blobs store.Store) error {
	kept := dayDir(time.Now().Add(-historyKeep))
	for file, err := range blobs.List(ctx, mapreduce.ExportsDir) {
		if errors.Is(err, fs.ErrPermission) { // a policy for release 0.6 does not have the prefix
			return nil
		}
		if err != nil || file.Name >= kept {
			return err
		}
		if mapreduce.IsOwnFile(file.Name) {
			if err := blobs.Remove(ctx, file.Name); err != nil {
				return err
			}
		}
	}
	return nil
}
