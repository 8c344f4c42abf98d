package export

import (
	"context"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"time"

	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// maxClockOffset is how far a destination's clock may be off for the times of its files to count.
const maxClockOffset = time.Minute

// history returns the destination's history, if its data store is known.
func (d Destination) history() (_ claim.History, ok bool) {
	if d.Tables == "" {
		return claim.History{}, false
	}
	history, err := claim.OpenHistory(d.Tables, d.Folder)
	return history, err == nil
}

// LacksHistory reports whether err, which came from reading or writing the history, lets the export
// continue without it. That is so for a denied permission, unless the export is stated: an access
// policy that was written for release 0.6 may allow only the prefixes which that release used.
func (d Destination) LacksHistory(err error) bool {
	return !d.Stated && errors.Is(err, fs.ErrPermission)
}

// CheckRetry fails permanently if a retried job would replace a later export. It must be called as
// the export takes its turn.
//
// The history has only the jobs of one data store. Any other export, such as a Table.Write, shows as
// parts that are newer than the job and that the history does not explain.
func (d Destination) CheckRetry(ctx context.Context, h claim.History, job *apiv1.KnownJob, scope claim.Scope) error {
	offset, err := d.Claim.ClockOffset(ctx)
	if err != nil {
		return err
	}
	found, err := d.Contents(ctx, scope)
	if err != nil {
		return err
	}
	later := found.changed
	for _, marker := range found.markers { // an incomplete directory needs the repair
		dir, _ := path.Split(marker)
		delete(later, dir)
	}
	clocksAgree := offset.Abs() <= maxClockOffset
	if clocksAgree {
		startedMS := job.GetStartedMs() + offset.Milliseconds()
		maps.DeleteFunc(later, func(_ string, newest time.Time) bool { return newest.UnixMilli() <= startedMS })
	}
	err = h.CheckRetry(ctx, job, scope, later)
	if err != nil && !d.LacksHistory(err) {
		return err
	}
	if len(later) == 0 {
		return nil
	}
	newest := slices.MaxFunc(slices.Sorted(maps.Keys(later)), func(a, b string) int {
		return later[a].Compare(later[b])
	})
	dir := store.PathIn(d.Folder, newest)
	// A negative offset may be only the rounding of a file's time, and the request's duration.
	dependsOnOffset := later[newest].UnixMilli() <= job.GetStartedMs()
	var cause string
	switch {
	case err != nil:
		cause = "workers may not read exports/ in the data store"
	case !clocksAgree, dependsOnOffset:
		cause = "the destination's clock differs from the worker's"
	default:
		return claim.Outdated("which has written to " + dir + " since the job was created")
	}
	fieldloss.In(ctx).At("output").Add("the retry may have replaced a later export, because "+cause+": check "+dir, 0)
	return nil
}
