package export

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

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
	var copies *claim.History
	if history, ok := d.history(); ok {
		copies = &history
	}
	ctx, d.sender = d.Claim.NewSender(ctx, scope, copies)
	return ctx, func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(store.WithoutRecheck(ctx)), closeTimeout)
		defer cancel()
		if intent, unanswered := d.sender.Close(ctx); unanswered {
			_ = d.keepIntent(ctx, intent)
		}
	}
}

// keepIntent makes sure that the history has an intent, which will not stay in the destination. If
// the next export may not find it there, this export warns of its own request.
func (d Destination) keepIntent(ctx context.Context, intent claim.Intent) error {
	if intent.IsExpired() {
		return nil
	}
	err := fs.ErrPermission
	if history, ok := d.history(); ok {
		err = history.AddIntent(ctx, intent)
	}
	// The data store of a process may be its own, or on a read-only disk.
	isJob := d.Claim.Owner.IsJob()
	if intent.Export == d.Claim.Owner.ID && (err != nil || !isJob) {
		const text = "a request got no answer, and may still arrive: do not export other rows here before %s"
		notice.In(ctx).At("output").Add(fmt.Sprintf(text, safeTime(intent)), 0)
	}
	if errors.Is(err, fs.ErrPermission) || !isJob {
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

// findIntents returns all intents in the destination, and the threats to a scope: those of them and
// of the history that overlap it.
func (d Destination) findIntents(ctx context.Context, scope claim.Scope) (left, threats []claim.Intent, _ error) {
	if !d.isBucket() {
		return nil, nil, nil
	}
	left, err := d.Claim.Intents(ctx, scope)
	if err != nil {
		return nil, nil, err
	}
	kept, err := d.keptIntents(ctx)
	isElsewhere := func(intent claim.Intent) bool { return !intent.Scope.Overlaps(scope) }
	return left, slices.DeleteFunc(slices.Concat(left, kept), isElsewhere), err
}

// NoticeLateRequests reports the notice of SettleLateRequests, and changes nothing.
func (d Destination) NoticeLateRequests(ctx context.Context, scope claim.Scope) error {
	_, threats, err := d.findIntents(ctx, scope)
	d.noticeThreats(ctx, threats)
	return err
}

// SettleLateRequests deals with the requests that interrupted attempts may have left on their way to
// a scope. The export must have written all its parts.
func (d Destination) SettleLateRequests(ctx context.Context, scope claim.Scope, copySlow bool) error {
	left, threats, err := d.findIntents(ctx, scope)
	if err != nil {
		return err
	}
	d.noticeThreats(ctx, threats)
	if d.shouldWithdraw(threats, copySlow) {
		if err := d.withdrawUploads(ctx, scope, len(threats) > 0); err != nil {
			return err
		}
	}
	// A complete destination has only its output. An intent elsewhere may be of a running export.
	return store.Concurrently(len(left), func(i int) error {
		if !left[i].Scope.Overlaps(scope) && !left[i].IsExpired() {
			return nil
		}
		if err := d.keepIntent(ctx, left[i]); err != nil {
			return err
		}
		return d.Store.Remove(ctx, left[i].Name)
	})
}

// shouldWithdraw reports whether the export looks for open uploads. With CopySlow a job always does,
// so that it needs no intent to be safe. An export without a turn must not abort the uploads of a
// concurrent Write of the same table.
func (d Destination) shouldWithdraw(threats []claim.Intent, copySlow bool) bool {
	if d.Turn != "" {
		return len(threats) > 0 || copySlow
	}
	isOfProcess := func(intent claim.Intent) bool { return intent.Job == "" }
	return len(threats) > 0 && !slices.ContainsFunc(threats, isOfProcess)
}

// withdrawUploads aborts the open uploads of the parts in a scope. An attempt opens its upload before
// it checks its turn, so not even a frozen one can complete an upload afterward.
func (d Destination) withdrawUploads(ctx context.Context, scope claim.Scope, isThreatened bool) error {
	bucket, ok := d.Store.(store.Withdrawer)
	if !ok {
		return nil
	}
	uploads, failure := bucket.Uploads(ctx)
	// If this attempt was suspended before the listing, the uploads may be those of a later export.
	if err := d.CheckTurn(ctx); err != nil {
		return err
	}
	uploads = slices.DeleteFunc(uploads, func(upload store.Upload) bool {
		dir, extension := SplitPart(upload.Name)
		return !isInScope(dir, scope) || !d.Layout.Replaces(extension)
	})
	if failure == nil {
		failure = store.Concurrently(len(uploads), func(i int) error { return bucket.Withdraw(ctx, uploads[i]) })
	}
	// The export continues, because a policy for release 0.7 need not allow those requests.
	if failure != nil && isThreatened && ctx.Err() == nil {
		notice.In(ctx).At("output").Add("the uploads of interrupted tasks could not be aborted: "+
			"allow s3:ListBucketMultipartUploads and s3:AbortMultipartUpload", 0)
	}
	return context.Cause(ctx)
}

// noticeThreats reports the other export whose requests can arrive last. A late request of this export
// cannot make its rows wrong: at worst it removes _SUCCESS or places a marker, and readers then fail.
func (d Destination) noticeThreats(ctx context.Context, threats []claim.Intent) {
	var last claim.Intent
	for _, intent := range threats {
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
	notice.In(ctx).At("output").Add(fmt.Sprintf(text, sender, clock(last.Written), safeTime(last)), 0)
}

// safeTime returns the expiry of an intent, rounded up to a minute.
func safeTime(intent claim.Intent) string { return clock(intent.Expiry().Add(time.Minute)) }

func clock(t time.Time) string { return t.UTC().Format("15:04 MST") }
