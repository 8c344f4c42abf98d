package export

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// maxClockOffset is how far a destination's clock may be off for the times of its files to count.
const maxClockOffset = time.Minute

// history returns the destination's history. It is kept with the tables.
func (d Destination) history() (claim.History, error) { return claim.OpenHistory(d.Tables, d.Folder) }

// admitJob adds a job's export to the destination's history, unless it is an outdated retry. A retried
// ancestor counts too, because it may pass on the tables of its first run.
func (d Destination) admitJob(ctx context.Context, scope claim.Scope) error {
	jobs, err := d.Claim.Owner.Lineage(ctx)
	if err != nil || len(jobs) == 0 {
		return err
	}
	history, err := d.history()
	if err != nil {
		return err
	}
	if i := slices.IndexFunc(jobs, (*apiv1.KnownJob).GetRetried); i >= 0 {
		err = d.checkRetry(ctx, history, jobs[i], scope)
	}
	if err == nil {
		err = history.Add(ctx, jobs, scope)
	}
	if errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("to keep a retry from replacing a later export, "+
			"workers need permission to list, read and write exports/ in the data store: %w", err)
	}
	return err
}

// checkRetry fails permanently if a retried job would replace a later export. It must be called as
// the export takes its turn.
//
// The history has only the jobs of one data store. Any other export, such as a Table.Write, shows as
// parts that are newer than the job and that the history does not explain.
func (d Destination) checkRetry(ctx context.Context, h claim.History, job *apiv1.KnownJob, scope claim.Scope) error {
	offset, err := d.Claim.ClockOffset(ctx)
	if err != nil {
		return err
	}
	found, err := d.contents(ctx, scope)
	if err != nil {
		return err
	}
	later := map[string]time.Time{}
	for _, part := range found.parts {
		if dir, _ := path.Split(part.Name); !part.Changed.Before(later[dir]) {
			later[dir] = part.Changed
		}
	}
	for _, marker := range found.markers { // an incomplete directory needs the repair
		dir, _ := path.Split(marker)
		delete(later, dir)
	}
	clocksAgree := offset.Abs() <= maxClockOffset
	if clocksAgree {
		startedMS := job.GetStartedMs() + offset.Milliseconds()
		maps.DeleteFunc(later, func(_ string, newest time.Time) bool { return newest.UnixMilli() <= startedMS })
	}
	if err := h.CheckRetry(ctx, job, scope, later); err != nil || len(later) == 0 {
		return err
	}
	newest := slices.MaxFunc(slices.Sorted(maps.Keys(later)), func(a, b string) int {
		return later[a].Compare(later[b])
	})
	dir := store.PathIn(d.Folder, newest)
	// A negative offset may be only the rounding of a file's time, and the request's duration.
	dependsOnOffset := later[newest].UnixMilli() <= job.GetStartedMs()
	if !clocksAgree || dependsOnOffset {
		return sdk.Permanent(fmt.Errorf("the retry may replace a later export in %s, which cannot be ruled out "+
			"because the destination's clock differs from the worker's: submit a new job", dir))
	}
	return claim.Outdated("which has written to " + dir + " since the job was created")
}
