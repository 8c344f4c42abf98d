package export

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/fanfold/fanfold/sdk/data/internal/claim"
	"github.com/fanfold/fanfold/sdk/data/internal/fieldloss"
	"github.com/fanfold/fanfold/sdk/data/internal/store"
)

// A request can reach a bucket after its sender has died or has given up on it, and by then a later
// export may have finished. So each attempt keeps a claim.Intent while it changes files, and the
// last step of an export looks for intents that remain. If it finds any, it withdraws the multipart
// uploads. Nothing can withdraw a single request, so it also reports a notice.
//
// A complete fix needs file names that no other export uses, but programs rely on part-00000.csv.
// A multipart upload for every part would change the ETags and the bucket's events. A conditional
// upload misses a part whose old content the later export restores, and a part that it lacks.

const (
	// optionalTimeout limits the requests that an export can do without, which would otherwise wait
	// for five minutes each.
	optionalTimeout = time.Minute
	// closeGrace is how long the removal of an intent may outlast a cancellation.
	closeGrace = 3 * time.Second
)

// isBucket reports whether changes are requests, which can arrive late.
func (d Destination) isBucket() bool {
	_, ok := d.Store.(store.ConditionalStore)
	return ok
}

// TrackRequests sets d.Sender, which keeps an intent from the first Mark or Change until done is
// called. The changes must be made with the returned context. It does nothing if d.Sender is set.
func (d *Destination) TrackRequests(ctx context.Context, scope claim.Scope) (_ context.Context, done func()) {
	if d.Sender != nil {
		return ctx, func() {}
	}
	return d.track(ctx, scope, false)
}

// sendMarks calls change, which places markers or removes _SUCCESS, if the export still has its
// turn. Those requests get a brief intent of their own, so that the loss of a task that only writes
// parts causes no notice for its own export.
func (d Destination) sendMarks(ctx context.Context, scope claim.Scope, change func(context.Context) error) error {
	ctx, done := d.track(ctx, scope, true)
	defer done()
	if err := d.Sender.Announce(ctx); err != nil {
		return err
	}
	if err := d.CheckTurn(ctx); err != nil {
		return err
	}
	return d.Sender.Send(func() error { return change(ctx) })
}

// track replaces d.Sender. marks is claim.Intent.Marks.
func (d *Destination) track(ctx context.Context, scope claim.Scope, marks bool) (_ context.Context, done func()) {
	if !d.isBucket() {
		return ctx, func() {}
	}
	// Only jobs write the history. The data store of a process may be its own, or it may create
	// directories there that the workers cannot write to.
	var copies *claim.History
	if history, ok := d.history(); ok && d.Claim.Owner.IsJob() {
		copies = &history
	}
	ctx, d.Sender = d.Claim.NewSender(ctx, scope, marks, copies)
	return ctx, func() { d.closeSender(ctx) }
}

func (d Destination) closeSender(ctx context.Context) {
	// An intent that an outage has left behind would cause a false notice of late requests.
	closeLater := func(ctx context.Context) { d.Sender.Close(ctx) }
	if store.CleanUpIfReleased(ctx, closeLater) {
		return
	}
	defer store.CleanUpIfReleased(ctx, closeLater) // the removal itself may release the task
	ctx, cancel := withGrace(store.WithoutRecheck(ctx), closeGrace)
	defer cancel()
	ctx, cancel = context.WithTimeout(ctx, optionalTimeout)
	defer cancel()
	intent, needsWarning := d.Sender.Close(ctx)
	if intent.Marks { // the last step may not find this intent, or may be this attempt
		noticeMarks(ctx, intent)
	} else if needsWarning {
		noticeOwn(ctx, intent)
	}
}

// noticeOwn is for an intent of this export that the next export will not find.
func noticeOwn(ctx context.Context, intent claim.Intent) {
	const text = "a request got no answer, and may still arrive: do not export other rows here before %s"
	fieldloss.In(ctx).At("output").Add(fmt.Sprintf(text, safeTime(intent)), 0)
}

// copiedIntents returns the intents in the history, if the export can read that.
func (d Destination) copiedIntents(ctx context.Context) []claim.Intent {
	history, ok := d.history()
	if !ok {
		return nil
	}
	optional, cancel := context.WithTimeout(ctx, optionalTimeout)
	defer cancel()
	intents, err := history.Intents(optional)
	if err != nil && !errors.Is(err, fs.ErrPermission) && ctx.Err() == nil {
		fieldloss.In(ctx).At("output").Add("exports/ in the data store could not be read, "+
			"so a late request of an earlier export would go unnoticed", 0)
	}
	return intents
}

// findIntents returns the intents that other attempts have left in the destination, and the threats
// to a scope: those of them and of the history that overlap it. It reports a notice for an intent
// of this export that has no copy.
func (d Destination) findIntents(ctx context.Context, scope claim.Scope) (left, threats []claim.Intent, _ error) {
	if !d.isBucket() {
		return nil, nil, nil
	}
	var listing errgroup.Group
	listing.Go(func() (err error) {
		left, err = d.Claim.Intents(ctx, scope)
		return err
	})
	copied := d.copiedIntents(ctx)
	if err := listing.Wait(); err != nil {
		return nil, nil, err
	}
	left = slices.DeleteFunc(left, d.Sender.Owns)
	for _, intent := range left {
		// An intent that could not be read has the time of its listing, so the times may differ.
		isCopy := func(c claim.Intent) bool {
			return c.Export == intent.Export && c.Written.Sub(intent.Written) > -time.Minute
		}
		if intent.Export == d.Claim.Owner.ID && !intent.IsExpired() && !slices.ContainsFunc(copied, isCopy) {
			noticeOwn(ctx, intent)
		}
	}
	isElsewhere := func(intent claim.Intent) bool { return !intent.Scope.Overlaps(scope) }
	return left, slices.DeleteFunc(slices.Concat(left, copied), isElsewhere), nil
}

// NoticeLateRequests reports the notice of SettleLateRequests, and changes nothing.
func (d Destination) NoticeLateRequests(ctx context.Context, scope claim.Scope) error {
	_, threats, err := d.findIntents(ctx, scope)
	d.noticeThreats(ctx, threats)
	return err
}

// SettleLateRequests deals with the requests that interrupted attempts may have left on their way
// to a scope. The export must have written all its parts.
func (d Destination) SettleLateRequests(ctx context.Context, scope claim.Scope) error {
	left, threats, err := d.findIntents(ctx, scope)
	if err != nil {
		return err
	}
	d.noticeThreats(ctx, threats)
	if err := d.withdrawUploads(ctx, scope, threats); err != nil {
		return err
	}
	// A complete destination has only its output. But the exports of other directories still need
	// the intents for those.
	return store.Concurrently(len(left), func(i int) error {
		if !scope.Covers(left[i].Scope) && !left[i].IsExpired() {
			return nil
		}
		if err := d.Store.Remove(ctx, left[i].Name); !errors.Is(err, fs.ErrPermission) {
			return err
		}
		return nil
	})
}

// withdrawUploads aborts the open uploads of the parts in a threatened scope. An attempt opens its
// upload before it checks its turn, so not even a frozen one can complete an upload afterward.
func (d Destination) withdrawUploads(ctx context.Context, scope claim.Scope, threats []claim.Intent) error {
	bucket, ok := d.Store.(store.Withdrawer)
	// Two calls of Write may write the same table at once.
	isOfProcess := func(intent claim.Intent) bool { return intent.Job == "" }
	if !ok || len(threats) == 0 || (d.Turn == "" && slices.ContainsFunc(threats, isOfProcess)) {
		return nil
	}
	optional, cancel := context.WithTimeout(ctx, optionalTimeout)
	defer cancel()
	uploads, listErr := bucket.Uploads(optional)
	// If this attempt was suspended before the listing, the uploads may be those of a later export.
	if err := d.CheckTurn(ctx); err != nil {
		return err
	}
	uploads = slices.DeleteFunc(uploads, func(upload store.Upload) bool {
		dir, extension := SplitPart(upload.Name)
		return !isInScope(dir, scope) || !d.Layout.Replaces(extension)
	})
	abortErr := store.Concurrently(len(uploads), func(i int) error { return bucket.Withdraw(optional, uploads[i]) })
	// The export continues, because a policy for release 0.7 need not allow those requests.
	isRecent := func(intent claim.Intent) bool { return !intent.IsExpired() }
	if cmp.Or(listErr, abortErr) != nil && ctx.Err() == nil && slices.ContainsFunc(threats, isRecent) {
		fieldloss.In(ctx).At("output").Add("the uploads of interrupted tasks could not be aborted: "+
			"check that the policy allows s3:ListBucketMultipartUploads and s3:AbortMultipartUpload", 0)
	}
	return context.Cause(ctx)
}

// noticeThreats reports the requests that can arrive last. A late request of this export cannot
// make its rows wrong, but it can make them look incomplete.
func (d Destination) noticeThreats(ctx context.Context, threats []claim.Intent) {
	var last, own claim.Intent
	for _, intent := range threats {
		isOwn := intent.Export == d.Claim.Owner.ID
		if !isOwn && intent.Written.After(last.Written) {
			last = intent
		}
		if isOwn && intent.Marks && intent.Written.After(own.Written) {
			own = intent
		}
	}
	if !own.IsExpired() {
		noticeMarks(ctx, own)
	}
	if last.IsExpired() {
		return
	}
	sender := "another export"
	if last.Job != "" {
		sender = "job " + last.Job
	}
	const text = "%s was writing here at %s, and a late request of it may still change these files: " +
		"export again after %s, or to a new destination"
	fieldloss.In(ctx).At("output").Add(fmt.Sprintf(text, sender, formatTime(last.Written), safeTime(last)), 0)
}

// noticeMarks is for an intent of this export that has Marks.
func noticeMarks(ctx context.Context, intent claim.Intent) {
	const text = "a late request of this export may remove _SUCCESS or place a marker until %s: " +
		"if readers then find the output incomplete, export again"
	fieldloss.In(ctx).At("output").Add(fmt.Sprintf(text, safeTime(intent)), 0)
}

// safeTime returns the expiry of an intent, rounded up to a minute.
func safeTime(intent claim.Intent) string { return formatTime(intent.Expiry().Add(time.Minute)) }

func formatTime(t time.Time) string { return t.UTC().Format("2006-01-02 15:04 MST") }
