package export

import (
	"context"
	"fmt"
	"path"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk/api/mapreduce"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// Succeed ends the export, and writes _SUCCESS unless another export has left a marker. If several
// exports end together, the last one to remove its markers finds none, and writes _SUCCESS.
//
// Under release 0.6, a failed export in another layout did not withhold _SUCCESS, which was right
// for the readers of this layout. So unless this export is stated, a marker of another layout
// causes only a notice.
func (d Destination) Succeed(ctx context.Context, hasDirectories bool) error {
	isComplete := func(ctx context.Context) (bool, error) { return d.isComplete(ctx, hasDirectories) }
	if err := d.Sender.Announce(ctx); err != nil {
		return err
	}
	return d.Claim.Finish(ctx, func() error {
		if complete, err := isComplete(ctx); !complete {
			return err
		}
		err := d.Sender.Send(func() error {
			return store.WriteFile(store.WithRecheck(ctx, isComplete), d.Store, SuccessMarker, nil, true)
		})
		if err != nil {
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
func (d Destination) isComplete(ctx context.Context, hasDirectories bool) (bool, error) {
	files := d.Store.List(ctx, mapreduce.TempPrefix)
	if hasDirectories {
		files = d.dataSet(ctx)
	}
	others := map[string]string{} // a marker of each other layout
	for e, err := range files {
		if err != nil {
			return false, err
		}
		if !isMarker(e.Name) {
			continue
		}
		extension := HiddenExtension(e.Name)
		if d.Stated || d.Layout.Replaces(extension) {
			_, err := d.noticeMarker(ctx, e.Name, "_SUCCESS is not written, because")
			return false, err
		}
		others[extension] = e.Name
	}
	for _, marker := range others {
		if noticed, err := d.noticeMarker(ctx, marker, "_SUCCESS covers only this layout, because"); !noticed {
			return false, err
		}
	}
	return true, nil
}

// noticeMarker adds a notice that another export's marker has the given consequence. It adds none
// if the marker is gone, or if that export is still publishing and will write _SUCCESS itself.
func (d Destination) noticeMarker(ctx context.Context, marker, consequence string) (noticed bool, _ error) {
	layout := Layout(strings.TrimPrefix(HiddenExtension(marker), "."))
	if publishing, err := d.Claim.IsPublishing(ctx, layout.Beside(marker)); publishing || err != nil {
		return false, err
	}
	if found, err := store.HasFile(ctx, d.Store, marker); !found { // it has ended since
		return false, err
	}
	const text = "%s an export of %s to %s is running or has failed"
	dir, _ := path.Split(marker)
	fieldloss.In(ctx).At("output").Add(fmt.Sprintf(text, consequence, layout, store.PathIn(d.Folder, dir)), 0)
	return true, nil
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
	history, ok := d.history()
	if !ok || !d.Claim.Owner.IsJob() {
		return history, written, false
	}
	for e, err := range d.Store.List(ctx, SuccessMarker) {
		return history, e.Changed, err == nil && e.Name == SuccessMarker
	}
	return history, written, false
}
