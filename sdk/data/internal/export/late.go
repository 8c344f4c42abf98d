package export

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/notice"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// A request can reach a bucket after its sender has died or has given up on it, and by then a later
// export may have finished. So each attempt keeps a claim.Intent while it changes files, and the last
// step of an export looks for intents that remain. If it finds any, it withdraws the multipart
// uploads. Nothing can withdraw a single request, so it also reports a notice.
//
// A complete fix needs file names that no other export uses, but programs rely on part-00000.csv.
// A multipart upload for every part would change the ETags and the bucket's events. A conditional
// upload misses a part whose old content the later export restores, and a part that it lacks.

// closeTimeout limits the removal of an intent, so that a failed or canceled attempt ends soon even
// if the store is down.
const closeTimeout = 5 * time.Second

// isBucket reports whether changes are requests, which can arrive late.
func (d Destination) isBucket() bool {
	_, ok := d.Store.(store.ConditionalStore)
	return ok
}

// TrackRequests makes the attempt keep an intent from its first change of a scope until done is
// called. The attempt must make its changes with the returned context.
func (d *Destination) TrackRequests(ctx context.Context, scope claim.Scope) (_ context.Context, done func()) {
	if !d.isBucket() {
		return ctx, func() {}
	}
	ctx, d.sender = d.Claim.NewSender(ctx, scope)
	return ctx, func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(store.WithoutRecheck(ctx)), closeTimeout)
		defer cancel()
		// The history must have it too: the last step has released the claim with its intents by now,
		// and after a cancellation the user may empty the destination.
		if intent, unanswered := d.sender.Close(ctx); unanswered {
			_ = d.keepIntent(ctx, intent)
		}
	}
}

// keepIntent adds an intent to the history, if the export can write that.
func (d Destination) keepIntent(ctx context.Context, intent claim.Intent) error {
	history, ok := d.history()
	if !ok || intent.IsExpired() {
		return nil
	}
	err := history.AddIntent(ctx, intent)
	// A program that only calls Write may have the data store on a read-only disk.
	if errors.Is(err, fs.ErrPermission) || !d.Claim.Owner.IsJob() {
		return nil
	}
	return err
}

// keptIntents returns the intents in the history, if the export can read that.
func (d Destination) keptIntents(ctx context.Context) ([]claim.Intent, error) {
	history, ok := d.history()
	if !ok {
		return nil, nil
	}
	intents, err := history.Intents(ctx)
	if errors.Is(err, fs.ErrPermission) {
		return nil, nil
	}
	return intents, err
}

// SettleLateRequests deals with the requests that interrupted attempts may have left on their way to
// a scope. The export must have written all its parts.
func (d Destination) SettleLateRequests(ctx context.Context, scope claim.Scope) error {
	if !d.isBucket() {
		return nil
	}
	left, err := d.Claim.Intents(ctx, scope)
	if err != nil {
		return err
	}
	kept, err := d.keptIntents(ctx)
	if err != nil {
		return err
	}
	isElsewhere := func(intent claim.Intent) bool { return !intent.Scope.Overlaps(scope) }
	threats := slices.DeleteFunc(slices.Concat(left, kept), isElsewhere)
	if len(threats) > 0 {
		if err := d.withdrawUploads(ctx, scope); err != nil {
			return err
		}
		d.noticeIntents(ctx, threats)
	}
	// A complete destination has only its output. An intent elsewhere may be of a running export.
	return store.Concurrently(len(left), func(i int) error {
		if isElsewhere(left[i]) && !left[i].IsExpired() {
			return nil
		}
		if err := d.keepIntent(ctx, left[i]); err != nil {
			return err
		}
		return d.Store.Remove(ctx, left[i].Name)
	})
}

// withdrawUploads aborts the open uploads of the parts in a scope. An attempt opens its upload before
// it checks its turn, so not even a frozen one can complete an upload afterward.
func (d Destination) withdrawUploads(ctx context.Context, scope claim.Scope) error {
	bucket, ok := d.Store.(store.Withdrawer)
	if !ok || d.Turn == "" { // without a turn, they may be those of a concurrent Write
		return nil
	}
	uploads, err := bucket.Uploads(ctx)
	if err != nil {
		return skipWithdrawal(ctx, err)
	}
	// If this attempt was suspended before the listing, the uploads may be those of a later export.
	if err := d.CheckTurn(ctx); err != nil {
		return err
	}
	uploads = slices.DeleteFunc(uploads, func(upload store.Upload) bool {
		dir, extension := SplitPart(upload.Name)
		return !isInScope(dir, scope) || !d.Layout.Replaces(extension)
	})
	err = store.Concurrently(len(uploads), func(i int) error { return bucket.Withdraw(ctx, uploads[i]) })
	if err != nil {
		return skipWithdrawal(ctx, err)
	}
	return nil
}

// skipWithdrawal lets the export continue. A policy for release 0.7 need not allow those requests.
func skipWithdrawal(ctx context.Context, cause error) error {
	if ctx.Err() == nil {
		sdk.Log(ctx).Warn("the uploads of interrupted attempts stay open: "+
			"workers need permission to list and abort multipart uploads", "error", cause.Error())
	}
	return context.Cause(ctx)
}

// noticeIntents reports the other export whose requests can arrive last. The requests of this export's
// own attempts do it no harm, because they have the same rows.
func (d Destination) noticeIntents(ctx context.Context, intents []claim.Intent) {
	var last claim.Intent
	for _, intent := range intents {
		if intent.Export != d.Claim.Owner.ID && intent.Written.After(last.Written) {
			last = intent
		}
	}
	if last.IsExpired() {
		return
	}
	sender := "another process"
	if last.Job != "" {
		sender = "job " + last.Job
	}
	const text = "%s was writing here at %s, and a late request of it may still change these files: " +
		"export again after %s, or to a new destination"
	safe := last.Expiry().Add(time.Minute) // rounds up
	notice.In(ctx).At("output").Add(fmt.Sprintf(text, sender, clock(last.Written), clock(safe)), 0)
}

func clock(t time.Time) string { return t.UTC().Format("15:04 MST") }
