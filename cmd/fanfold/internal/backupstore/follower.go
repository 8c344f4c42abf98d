package backupstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/api"
	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/output"
)

const (
	// FollowEvery is how often changes are fetched.
	FollowEvery = 2 * time.Second
	// backupRetryDelay is the delay after a failed full backup. Each attempt reads a node's whole
	// disk.
	backupRetryDelay = 30 * time.Second
	// minReplayBytes is the volume of changes below which size alone never triggers a full backup.
	// Above it, one is due when the changes exceed half the size of the last backup, because
	// replaying changes is much slower than loading a state.
	minReplayBytes = 64 << 20
	// writeTimeout is the timeout for writing one segment.
	writeTimeout = time.Minute
	// idleScanEvery is how often the data store is listed while the log is idle. A file matters
	// only once a log entry refers to it, so this is just a safety net.
	idleScanEvery = time.Minute
)

// Follower keeps a repository within seconds of its cluster. It copies new log entries continuously
// and takes a full backup periodically. Full backups run concurrently with the copying, because the
// nodes may truncate their logs in the meantime.
type Follower struct {
	Repository *Repository
	From       Source
	Every      time.Duration // maximum interval between full backups while the log grows
	Keep       int           // number of full backups to keep; at least 1

	owner    string       // ID of the cluster that the repository belongs to
	cluster  string       // equal to owner once a log position is known, and "" before
	from, at uint64       // the repository has the log entries in (from, at]
	bytes    int64        // size of the segments written since the last full backup started
	base     backupResult // the last successful full backup
	retryAt  time.Time
	seen     bool          // a node has said which cluster it belongs to
	changed  chan struct{} // signals copyFiles that the log has advanced

	last    backup.Change // the last entry of the segments, without its data
	checked bool          // checkHistory has passed, and the cluster has responded ever since
}

// backupResult is the outcome of a full backup.
type backupResult struct {
	Backup
	failure error
}

// Run backs up the cluster until ctx is done, and then returns nil. It fails if the cluster denies
// access or is not the repository's cluster, or on a permanent error before the first backup. Other
// errors are logged and retried.
func (f *Follower) Run(ctx context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := f.start(ctx); ctx.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	f.changed = make(chan struct{}, 1)
	background.Go(func() { f.copyFiles(ctx) })
	var taking chan backupResult
	failures := failureLog{what: "changes", note: f.Repository.Note}
	for {
		more, err := f.fetch(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if code, _ := exit.Of(err); code == exit.Denied || code == exit.Conflict || err != nil && f.cluster == "" {
			return err
		}
		failures.report(err)
		if err == nil && taking == nil && f.backupDue() {
			done := make(chan backupResult, 1)
			taking, f.bytes = done, 0
			background.Go(func() { done <- f.takeBackup(ctx) })
		}
		pause := FollowEvery
		if more {
			pause = 0
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		case t := <-taking:
			taking = nil
			switch {
			case t.failure == nil:
				f.base = t
			case ctx.Err() != nil:
			case f.base.Cluster == "" && !transient(t.failure):
				return t.failure
			default:
				f.Repository.Note("backup failed; retrying in %v: %v", backupRetryDelay, t.failure)
				f.retryAt = time.Now().Add(backupRetryDelay)
			}
		}
	}
}

// start loads the position in the repository, retrying while the bucket is temporarily unavailable.
func (f *Follower) start(ctx context.Context) error {
	failures := failureLog{what: "changes", note: f.Repository.Note}
	for {
		// This request tells a node that backups are expected, so that its alert fires even if none
		// is ever stored. Errors can be ignored here, because fetch gets them again.
		now, _, _ := f.From.Changes(ctx, "", 0, false)
		f.seen = now.Cluster != ""
		err := f.resume(ctx, now.Cluster)
		// When resuming, changes are fetched first: the log could be truncated while files are
		// copied. A cluster that fetch is going to reject must not write tombstones.
		rejected := f.seen && f.owner != "" && f.owner != now.Cluster
		if err == nil && f.cluster == "" && !rejected {
			err = f.Repository.CopyFiles(ctx)
		}
		if !transient(err) {
			return err
		}
		failures.report(err)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(FollowEvery):
		}
	}
}

// resume continues from a cluster's newest backup and the segments that follow it, provided that
// the backup uses the current key. If the repository has none of that cluster, or cluster is ""
// because no node has responded yet, the cluster of the newest backup owns the repository.
func (f *Follower) resume(ctx context.Context, cluster string) error {
	all, err := f.Repository.catalog(ctx)
	if err != nil {
		return err
	}
	owner := ownerOf(all, cluster)
	base, err := f.resumable(ctx, all, owner)
	if err != nil {
		return err
	}
	if base.Name == "" || cluster != "" && cluster != owner {
		f.base = backupResult{}
		f.owner, f.cluster = owner, ""
		return nil // Run takes a new full backup, or rejects the cluster
	}
	segments, err := f.Repository.segments(ctx, base.Cluster)
	if err != nil {
		return err
	}
	f.base = backupResult{Backup: base}
	f.owner, f.cluster = owner, owner
	f.from, f.at = base.Index, base.Index
	var newest segment
	for _, p := range segments {
		if p.first <= f.at+1 && p.last >= f.at {
			f.at = p.last
			newest = p
		}
	}
	if newest.last > 0 {
		changes, _, err := f.Repository.readChanges(ctx, newest, base.Header)
		if transient(err) {
			return err
		}
		if err == nil { // a restore reports an unreadable segment
			f.setLast(changes)
		}
	}
	f.Repository.Note("resuming after %s and its changes up to entry %d", f.Repository.Path(base.Name), f.at)
	return nil
}

func (f *Follower) setLast(changes []backup.Change) {
	f.last = changes[len(changes)-1]
	f.last.Data = nil
}

// resumable returns the cluster's newest backup, or the zero Backup if a new one is needed.
func (f *Follower) resumable(ctx context.Context, all []Backup, cluster string) (base Backup, err error) {
	newer := all
	for i, b := range all {
		if b.err == nil && !b.stopped && b.Cluster == cluster {
			base = b
			newer = all[i+1:]
		}
	}
	// A restore would stop at a newer backup that is unreadable.
	if base.Index == 0 || slices.ContainsFunc(newer, func(b Backup) bool { return b.err != nil }) {
		return Backup{}, storeFailure(newer)
	}
	if err = f.Repository.verifyKey(ctx, base.Name, backup.State); corrupt(err) {
		return Backup{}, nil
	}
	return base, err
}

// ownerOf returns the cluster that may be followed into a repository, or "" if any may. That is the
// case after a backup of a stopped node's disk, which is the last of its cluster.
func ownerOf(all []Backup, cluster string) string {
	owner := ""
	for _, b := range all {
		switch {
		case b.err != nil:
		case b.stopped:
			owner = ""
		case b.Cluster == cluster:
			return cluster
		default:
			owner = b.Cluster
		}
	}
	return owner
}

// restorable reports whether the last full backup and the segments cover the log up to f.at without
// a gap.
func (f *Follower) restorable() bool { return f.base.Cluster == f.cluster && f.base.Index >= f.from }

// backupDue reports whether a full backup should start.
func (f *Follower) backupDue() bool {
	// A backup that is dated in the future must not put off the next until then.
	old := f.at > f.base.Index && time.Since(f.base.Taken).Abs() >= f.Every
	return !time.Now().Before(f.retryAt) && (!f.restorable() || old || f.bytes > max(minReplayBytes, f.base.Bytes/2))
}

// fetch stores the next log entries, and reports whether more are available.
func (f *Follower) fetch(ctx context.Context) (more bool, err error) {
	now, all, err := f.From.Changes(ctx, f.cluster, f.at, f.restorable())
	cut := errors.Is(err, api.ErrLogCut)
	if cut {
		f.Repository.Note("the nodes no longer have entry %d: "+
			"later changes are not protected until the next full backup completes", f.at+1)
		now, _, err = f.From.Changes(ctx, "", 0, false)
	}
	if err != nil {
		f.checked = false
		return false, err
	}
	if !f.seen && f.owner != "" && now.Cluster != f.owner { // start had to guess the cluster
		if err := f.resume(ctx, now.Cluster); err != nil {
			return false, err
		}
		f.seen = true
		return f.fetch(ctx)
	}
	f.seen = true
	// Nodes that have all lost their disks bootstrap a new, empty cluster. Its backups must not
	// displace the ones that are needed for recovery.
	if f.owner != "" && now.Cluster != f.owner {
		return false, exit.With(exit.Conflict, "if its nodes have lost their data, recover with `fanfold restore`; a "+
			"new or restored cluster needs its own backup directory",
			fmt.Errorf("%s contains backups of cluster %s, but the nodes belong to cluster %s",
				f.Repository.Path(""), f.owner, now.Cluster))
	}
	if cut || f.cluster == "" {
		f.owner, f.cluster = now.Cluster, now.Cluster
		f.from, f.at = now.Index, now.Index
		return false, nil
	}
	if now.Index < f.at {
		f.checked = false
		return false, f.confirmRollback(ctx)
	}
	if len(all) == 0 {
		return false, nil
	}
	if !f.checked || all[0].Term != f.last.Term { // the nodes may have restarted
		if err := f.checkHistory(ctx); err != nil {
			return false, err
		}
		f.checked = true
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	size, err := f.Repository.writeChanges(ctx, f.cluster, all)
	if err != nil {
		return false, err
	}
	f.at, f.bytes = all[len(all)-1].Index, f.bytes+size
	f.setLast(all)
	select {
	case f.changed <- struct{}{}:
	default:
	}
	return f.at < now.Index, nil
}

// takeBackup takes a full backup and then deletes old ones.
func (f *Follower) takeBackup(ctx context.Context) (t backupResult) {
	t.Backup, t.failure = f.Repository.Take(ctx, f.From, "")
	if t.failure != nil {
		return t
	}
	f.Repository.Note("%s: %s, from node %s; backing up changes every %v",
		f.Repository.Path(t.Name), output.Bytes(t.Bytes), t.Node, FollowEvery)
	if err := f.Repository.RemoveOld(ctx, t.Backup, f.Keep); err != nil && ctx.Err() == nil {
		f.Repository.Note("could not delete old backups: %v", err)
	}
	return t
}

// copyFiles copies the jobs' files until ctx is done. It runs in its own goroutine, so that a large
// file does not delay log entries.
func (f *Follower) copyFiles(ctx context.Context) {
	failures := failureLog{what: "files", note: f.Repository.Note}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(FollowEvery):
		}
		err := f.Repository.syncFiles(ctx, false)
		if ctx.Err() != nil {
			return
		}
		failures.report(err)
		if err != nil {
			continue
		}
		select {
		case <-ctx.Done():
		case <-f.changed:
		case <-time.After(idleScanEvery):
		}
	}
}

// failureLog logs a persistent failure at most once a minute, and logs the recovery from it.
type failureLog struct {
	what     string
	note     func(format string, args ...any)
	loggedAt time.Time
}

func (t *failureLog) report(err error) {
	switch {
	case err == nil && !t.loggedAt.IsZero():
		t.note("%s are being backed up again", t.what)
		t.loggedAt = time.Time{}
	case err != nil && time.Since(t.loggedAt) >= time.Minute:
		t.note("%s are not being backed up; retrying: %v", t.what, err)
		t.loggedAt = time.Now()
	}
}
