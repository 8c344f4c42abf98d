package export

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// Staged files cost storage, and an open upload could still be completed by a late request. So an
// attempt that fails discards its own, an export that ends discards all of its attempts', and the next
// export discards whatever a crash has left. Only the last of these may not fail silently.

// cleanupGrace limits the requests that outlast the end of their task. They must not wait for minutes
// for a store that is down.
const cleanupGrace = 20 * time.Second

// withGrace returns a context that ends some time after ctx.
func withGrace(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	extended, cancel := context.WithCancel(context.WithoutCancel(ctx))
	stop := context.AfterFunc(ctx, func() { time.AfterFunc(grace, cancel) })
	return extended, func() {
		stop()
		cancel()
	}
}

// cleanUp calls clean, even if ctx has ended.
func cleanUp(ctx context.Context, clean func(context.Context)) {
	if store.CleanUpIfReleased(ctx, clean) {
		return
	}
	ctx, cancel := withGrace(store.WithoutRecheck(ctx), cleanupGrace)
	defer cancel()
	clean(ctx)
}

// unstage discards the files of one attempt.
func (d Destination) unstage(ctx context.Context, s Staged) {
	err := store.Concurrently(len(s.Files), func(i int) error {
		switch f := s.Files[i]; {
		case f.Hidden != "":
			return d.Store.Remove(ctx, f.Hidden)
		case f.isUpload():
			return d.Store.(store.Stager).AbortUpload(ctx, f.upload())
		}
		return nil
	})
	if err == nil && s.Record != "" {
		_ = d.Store.Remove(ctx, s.Record)
	}
}

// Discard removes what the export has staged in a scope, and its claim.
func (d Destination) Discard(ctx context.Context, scope claim.Scope) {
	cleanUp(ctx, func(ctx context.Context) {
		found, err := d.contents(ctx, scope)
		if err == nil && d.discardOwn(ctx, found, nil) == nil {
			_ = d.Claim.Release(ctx)
		}
	})
}

// DiscardStaging is Discard for a task that stages. That may be slow to stop, so that a retry of its
// job is publishing by then.
func (d Destination) DiscardStaging(ctx context.Context, scope claim.Scope) {
	cleanUp(ctx, func(ctx context.Context) {
		if errors.Is(d.Claim.Check(ctx), claim.ErrLost) {
			d.Discard(ctx, scope)
		}
	})
}

// discardOwn removes the export's staged files. completed has the IDs of uploads that need no abort.
func (d Destination) discardOwn(ctx context.Context, found contents, completed map[string]bool) error {
	records, err := d.uploadRecords(ctx)
	if err != nil {
		return err
	}
	isOthers := func(owner string) bool { return owner != d.Claim.Owner.ID }
	_, err = d.sweep(ctx, records, found.hidden, isOthers, completed)
	return err
}

// discardEnded removes the staged files of the exports that have ended or lost their turn, so that
// none of them can publish one from now on. It reports whether it has found any.
func (d Destination) discardEnded(ctx context.Context, found contents) (bool, error) {
	records, err := d.uploadRecords(ctx)
	if err != nil {
		return false, err
	}
	// A claim precedes its staged files, so the claims must be read after the listings.
	live, err := d.Claim.Live(ctx)
	if err != nil {
		return false, err
	}
	live[d.Claim.Owner.ID] = true
	return d.sweep(ctx, records, found.hidden, func(owner string) bool { return live[owner] }, nil)
}

// uploadRecords returns none for a directory, where their names are those of claims being written.
func (d Destination) uploadRecords(ctx context.Context) ([]claim.UploadRecord, error) {
	if _, ok := d.Store.(store.Stager); !ok {
		return nil, nil
	}
	return d.Claim.UploadRecords(ctx)
}

// sweep discards the records and hidden files, except those of the spared owners.
func (d Destination) sweep(ctx context.Context, records []claim.UploadRecord, hidden []string,
	isSpared func(owner string) bool, completed map[string]bool,
) (hasFound bool, _ error) {
	records = slices.DeleteFunc(records, func(r claim.UploadRecord) bool { return isSpared(r.Owner) })
	hidden = slices.DeleteFunc(slices.Clone(hidden), func(name string) bool { return isSpared(ownerOf(name)) })
	err := errors.Join(
		store.Concurrently(len(records), func(i int) error { return d.abortRecorded(ctx, records[i], completed) }),
		store.Concurrently(len(hidden), func(i int) error { return d.Store.Remove(ctx, hidden[i]) }))
	return len(records)+len(hidden) > 0, err
}

func (d Destination) abortRecorded(ctx context.Context, record claim.UploadRecord, completed map[string]bool) error {
	uploads, err := d.Claim.Uploads(ctx, record)
	if err != nil {
		return err
	}
	uploads = slices.DeleteFunc(uploads, func(upload store.Upload) bool { return completed[upload.ID] })
	err = store.Concurrently(len(uploads), func(i int) error {
		err := d.Store.(store.Stager).AbortUpload(ctx, uploads[i])
		if errors.Is(err, fs.ErrPermission) {
			return d.abortDenied(ctx, uploads[i], completed != nil, err)
		}
		return err
	})
	if err != nil {
		return err
	}
	return d.Store.Remove(ctx, record.Name)
}

// abortDenied decides whether an upload may stay open. It may unless its export had begun to publish,
// which a marker shows, and could have a request on its way that completes it. isSurplus is set for the
// uploads of the export that is publishing, which have the same rows as its parts.
func (d Destination) abortDenied(ctx context.Context, upload store.Upload, isSurplus bool, denied error) error {
	const advice = "allow s3:AbortMultipartUpload in the destination"
	if marker := MarkerOf(upload.Name); marker != "" && !isSurplus {
		if found, err := store.HasFile(ctx, d.Store, marker); err != nil {
			return err
		} else if found {
			return fmt.Errorf("an interrupted export could still replace %s: %s: %w", upload.Name, advice, denied)
		}
	}
	fieldloss.In(ctx).At("output").Add("abandoned uploads use storage, and could not be aborted: "+advice, 0)
	return nil
}
