package export

import (
	"context"
	"fmt"
	"path"
	"time"

	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// succeed ends the export, and writes _SUCCESS unless another export has left a marker. If several
// exports end together, the last one to remove its markers finds none, and writes _SUCCESS.
func (d Destination) succeed(ctx context.Context) error {
	return d.Claim.Finish(ctx, func() error {
		if complete, err := d.isComplete(ctx); !complete {
			return err
		}
		if err := store.WriteFile(store.WithRecheck(ctx, d.isComplete), d.Store, SuccessMarker, nil, true); err != nil {
			return err
		}
		// Without the record, a late attempt marks the output as damaged, which is safe.
		if history, written, ok := d.lastSuccess(ctx); ok {
			_ = history.AddSuccess(ctx, d.Claim.Owner, written)
		}
		return nil
	})
}

// isComplete reports whether no marker withholds _SUCCESS.
func (d Destination) isComplete(ctx context.Context) (bool, error) {
	for e, err := range d.dataSet(ctx) {
		if err != nil {
			return false, err
		}
		if dir, _ := path.Split(e.Name); isMarker(e.Name) && d.hasColumns(dir) {
			return false, d.noticeMarker(ctx, e.Name)
		}
	}
	return true, nil
}

// noticeMarker reports another export's marker, unless that export will write _SUCCESS itself.
func (d Destination) noticeMarker(ctx context.Context, marker string) error {
	if publishing, err := d.Claim.IsPublishing(ctx, d.Layout.Beside(marker)); publishing || err != nil {
		return err
	}
	if found, err := store.HasFile(ctx, d.Store, marker); !found { // it has ended since
		return err
	}
	const text = "_SUCCESS is not written, because an export to %s is running or has failed"
	dir, _ := path.Split(marker)
	fieldloss.In(ctx).At("output").Add(fmt.Sprintf(text, store.PathIn(d.Folder, dir)), 0)
	return nil
}

// isOwnSuccess reports whether this job's export has finished, and none has begun since. A worker
// that was suspended for longer than its lease then finds the turn gone, but has done no harm: its
// file has the same rows as that of the attempt which has replaced it.
func (d Destination) isOwnSuccess(ctx context.Context) bool {
	history, written, ok := d.lastSuccess(ctx)
	return ok && history.IsSuccessOf(ctx, d.Claim.Owner, written)
}

// lastSuccess returns the history, and when _SUCCESS was written. ok is false if one is missing.
func (d Destination) lastSuccess(ctx context.Context) (_ claim.History, written time.Time, ok bool) {
	history, err := d.history()
	if err != nil || !d.Claim.Owner.IsJob() {
		return history, written, false
	}
	for e, err := range d.Store.List(ctx, SuccessMarker) {
		return history, e.Changed, err == nil && e.Name == SuccessMarker
	}
	return history, written, false
}
