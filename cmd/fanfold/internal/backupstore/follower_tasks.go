package backupstore

import (
	"context"
	"errors"
	"time"

	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
)

// checkEvery is how often a Follower checks its chain.
const checkEvery = time.Minute

// task is a full backup, a check of the chain, or pruning. Each can take minutes, so one at a time runs
// beside the copying of changes. It must leave the Follower's position to its result, which Run
// calls.
type task func(context.Context) (result func() error)

// chainState is what a Follower knows about its chain.
type chainState int

const (
	unchecked chainState = iota
	intact
	broken
)

// covered reports whether the last full backup and the segments were written without a gap up to
// f.at. Only a check can tell whether they are still there.
func (f *Follower) covered() bool { return f.base.Cluster == f.cluster && f.base.Index >= f.from }

// claim returns what the cluster is told about the entries up to f.at.
func (f *Follower) claim() Claim {
	switch {
	case f.vanished || f.state == broken || !f.covered():
		return Claim{Broken: true}
	case f.state == unchecked || !f.checked:
		return Claim{Kept: true}
	case f.Repository.Files != nil:
		return Claim{Kept: true, Checked: f.filesAt.Load()}
	}
	return Claim{Kept: true, Checked: f.at}
}

// watchVolume notices, sooner than the next check, that the directory has vanished or was emptied.
func (f *Follower) watchVolume() error {
	err := f.Repository.volume.check()
	f.vanished = err != nil
	if f.vanished {
		f.checkAt = time.Time{}
	}
	if f.state == intact && (f.vanished || f.Repository.volume.emptied()) {
		f.state = unchecked
		f.checkAt = time.Time{}
	}
	return err
}

// nextTask returns the task that is due, or nil.
func (f *Follower) nextTask() task {
	now := time.Now()
	// A backup that is dated in the future must not delay the next until then.
	old := now.Sub(f.base.Taken).Abs() >= f.Every
	// Repairs delete nothing, so frequent ones must not delay the backups that do.
	unpruned := f.state == intact && !f.unprunedSince.IsZero() && now.Sub(f.unprunedSince) >= f.Every
	regular := (old || unpruned) && f.at > f.base.Index
	large := f.bytes > max(minReplayBytes, f.base.Bytes/2)
	repair := f.state == broken && now.Sub(f.base.Taken).Abs() >= f.repairDelay
	// The previous secret is about to be discarded, and the chain must not depend on it by then.
	rekey := f.base.Secret != f.Repository.Key.ID()
	switch {
	case f.covered() && !now.Before(f.checkAt):
		return f.checkTask()
	case now.Before(f.retryAt):
	case !f.covered(), regular, large, repair, rekey:
		return f.backupTask()
	}
	return nil
}

// writeFailures is a run of failed writes of one kind. Small ones may succeed while large ones fail.
type writeFailures struct {
	since time.Time // zero after a success
}

// noteWrite records the outcome of a write. File systems and buckets report a lack of room in too
// many ways to tell it from their other errors, so any failure of the repository counts if it lasts.
// A brief one must not delete the older backups that a repair has kept.
func (f *Follower) noteWrite(failures *writeFailures, err error) {
	switch {
	case err == nil:
		failures.since = time.Time{}
	case !errors.Is(err, errStore):
	case failures.since.IsZero():
		failures.since = time.Now()
	case time.Since(failures.since) >= backupRetryDelay:
		f.needsRoom = true
	}
}

// roomTask returns a task that applies Keep when writes keep failing, or nil. Old backups are
// otherwise deleted only after a new one was written, so a full destination would stay full even
// with a lower Keep.
//
// It verifies only the newest full backup. The changes after it may have a gap by now, which no older
// backup could bridge either.
func (f *Follower) roomTask() task {
	needed := f.needsRoom
	f.needsRoom = false
	if !needed || f.base.Name == "" || f.base.Name == f.roomMadeFor {
		return nil
	}
	if f.state == broken {
		f.roomMadeFor = f.base.Name
		f.Repository.Note("nothing is deleted while the backup is damaged; %s", makeRoomAdvice)
		return nil
	}
	base := f.base
	return func(ctx context.Context) func() error {
		err := f.chain.checkBase(ctx, base.Cluster)
		if err == nil {
			err = f.Repository.removeOld(ctx, f.chain.base, f.Keep, f.chain.damaged)
		}
		return func() error {
			if transient(err) {
				return nil // the next failed write tries again
			}
			f.roomMadeFor = base.Name
			if err != nil {
				f.Repository.Note("could not delete old backups: %v; %s", err, makeRoomAdvice)
				return nil
			}
			f.Repository.Note("writes keep failing, so --keep %d was applied early; if the destination is still full, "+
				"enlarge it, or restart with a lower --keep", f.Keep)
			return nil
		}
	}
}

func (f *Follower) checkTask() task {
	cluster := f.cluster
	upTo := f.at
	f.checkAt = time.Now().Add(checkEvery)
	return func(ctx context.Context) func() error {
		err := f.chain.check(ctx, cluster, upTo)
		return func() error {
			f.recordCheck(err)
			return nil
		}
	}
}

func (f *Follower) recordCheck(err error) {
	switch {
	case err == nil:
		if f.state == broken {
			f.Repository.Note("the backup can be restored again")
		}
		f.state = intact
		f.repairDelay = 0
	case transient(err) || errors.Is(err, errNoDestination):
		f.Repository.Note("cannot check the backup; retrying in %v: %v", backupRetryDelay, err)
		f.checkAt = time.Now().Add(backupRetryDelay)
		if f.state == intact {
			f.state = unchecked
		}
	case f.repairDelay > 0:
		f.Repository.Note("warning: the backup cannot be restored, and a full backup has not helped: %v", err)
	default:
		f.recordBreak(err)
	}
}

func (f *Follower) recordBreak(err error) {
	f.Repository.Note("warning: the backup cannot be restored; taking a full backup, and deleting nothing: %v", err)
	f.state = broken
}

func (f *Follower) backupTask() task {
	// Beside a broken chain, the older backups may be all that can be restored of the past.
	repair := f.state == broken
	// If the nodes have truncated their logs, this backup comes before the first check.
	unknown := f.state == unchecked && f.base.Name != "" && !f.covered()
	f.bytes = 0
	return func(ctx context.Context) func() error {
		written, err := f.takeBackup(ctx, !repair && !unknown)
		return func() error {
			f.noteWrite(&f.backupWrites, err)
			switch {
			case err == nil:
				f.recordBackup(written, repair)
			// A restart would create a vanished directory again.
			case f.base.Cluster == "" && !transient(err) && f.Repository.volume.check() == nil:
				return err
			default:
				f.Repository.Note("backup failed; retrying in %v: %v", backupRetryDelay, err)
				f.retryAt = time.Now().Add(backupRetryDelay)
			}
			return nil
		}
	}
}

func (f *Follower) recordBackup(written Backup, repair bool) {
	f.base = written
	f.checkAt = time.Time{}
	if !repair {
		f.unprunedSince = time.Time{}
		return
	}
	// If a full backup does not help, one every minute would only fill the disk.
	f.repairDelay = min(max(checkEvery, 2*f.repairDelay), f.Every)
	if f.unprunedSince.IsZero() {
		f.unprunedSince = time.Now()
	}
}

func (f *Follower) takeBackup(ctx context.Context, prune bool) (Backup, error) {
	written, err := f.Repository.Take(ctx, f.From, "")
	if err != nil {
		return Backup{}, err
	}
	f.chain.wroteBackup(written)
	f.Repository.Note("%s: %s, from node %s; backing up changes every %v",
		f.Repository.Path(written.Name), output.Bytes(written.Bytes), written.Node, FollowEvery)
	if !prune {
		return written, nil
	}
	if err := f.Repository.removeOld(ctx, written, f.Keep, f.chain.damaged); err != nil && ctx.Err() == nil {
		f.Repository.Note("could not delete old backups: %v", err)
	}
	return written, nil
}
