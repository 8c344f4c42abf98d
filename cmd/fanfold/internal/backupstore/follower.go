package backupstore

import (
	"context"
	"errors"
	"fmt"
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
	Vault *Vault
	From  Source
	Every time.Duration // maximum interval between full backups while the log grows
	Keep  int           // number of full backups to keep; at least 1

	owner    string       // ID of the cluster that the repository belongs to
	cluster  string       // equal to owner once a log position is known, and "" before
	from, at uint64       // the repository has the log entries in (from, at]
	bytes    int64        // size of the segments written since the last full backup started
	base     backupResult // the last successful full backup
	retryAt  time.Time
	changed  chan struct{} // signals copyFiles that the log has advanced
}

// backupResult is the outcome of a full backup.
type backupResult struct {
	backup.Header
	size int64
	err  error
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
	failures := failureLog{what: "changes", note: f.Vault.Note}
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
			case t.err == nil:
				f.base = t
			case ctx.Err() != nil:
			case f.base.Cluster == "" && !transient(t.err):
				return t.err
			default:
				f.Vault.Note("backup failed; retrying in %v: %v", backupRetryDelay, t.err)
				f.retryAt = time.Now().Add(backupRetryDelay)
			}
		}
	}
}

// start loads the position in the repository, retrying while the bucket is temporarily unavailable.
func (f *Follower) start(ctx context.Context) error {
	failures := failureLog{what: "changes", note: f.Vault.Note}
	for {
		// This request tells a node that backups are expected, so that its alert fires even if none
		// is ever stored. Errors can be ignored here, because fetch gets them again.
		_, _, _ = f.From.Changes(ctx, "", 0, false)
		err := f.resume(ctx)
		// When resuming, changes are fetched first: the log could be truncated while files are
		// copied.
		if err == nil && f.cluster == "" {
			err = f.Vault.CopyFiles(ctx)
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

// resume continues from the newest backup and the segments that follow it, provided that the backup
// uses the current key.
func (f *Follower) resume(ctx context.Context) error {
	all, err := f.Vault.Backups(ctx)
	if err != nil || len(all) == 0 {
		return err
	}
	name := all[len(all)-1]
	h, err := f.Vault.header(ctx, name, backup.State)
	if corrupt(err) {
		return exit.With(exit.Failure, "delete that file", err)
	} else if archived(err) {
		return nil // Run takes a new full backup, and never deletes an archived one
	} else if err != nil {
		return err
	}
	f.owner = h.Cluster
	if err := f.Vault.verifyKey(ctx, name, backup.State); err != nil && !corrupt(err) {
		return err
	} else if err != nil || h.Index == 0 {
		return nil // Run takes a new full backup
	}
	f.base = backupResult{Header: h}
	f.cluster = h.Cluster
	f.from, f.at = h.Index, h.Index
	for file, err := range f.Vault.store.List(ctx, name) {
		if err != nil {
			return err
		}
		f.base.size = max(f.base.size, file.Size)
	}
	segments, err := f.Vault.segments(ctx, h.Cluster)
	for _, p := range segments {
		if p.first <= f.at+1 {
			f.at = max(f.at, p.last)
		}
	}
	f.Vault.Note("resuming after %s and its changes up to entry %d", f.Vault.Path(name), f.at)
	return err
}

// restorable reports whether the last full backup and the segments cover the log up to f.at without
// a gap.
func (f *Follower) restorable() bool { return f.base.Cluster == f.cluster && f.base.Index >= f.from }

// backupDue reports whether a full backup should start.
func (f *Follower) backupDue() bool {
	old := f.at > f.base.Index && time.Since(f.base.Taken) >= f.Every
	return !time.Now().Before(f.retryAt) && (!f.restorable() || old || f.bytes > max(minReplayBytes, f.base.size/2))
}

// fetch stores the next log entries, and reports whether more are available.
func (f *Follower) fetch(ctx context.Context) (more bool, err error) {
	now, all, err := f.From.Changes(ctx, f.cluster, f.at, f.restorable())
	cut := errors.Is(err, api.ErrLogCut)
	if cut {
		f.Vault.Note("the nodes no longer have entry %d: later changes are not protected until the next full backup completes", f.at+1)
		now, _, err = f.From.Changes(ctx, "", 0, false)
	}
	if err != nil {
		return false, err
	}
	// Nodes that have all lost their disks bootstrap a new, empty cluster. Its backups must not
	// displace the ones that are needed for recovery.
	if f.owner != "" && now.Cluster != f.owner {
		return false, exit.With(exit.Conflict, "if its nodes have lost their data, recover with `fanfold restore`; a "+
			"new or restored cluster needs its own backup directory",
			fmt.Errorf("%s contains backups of cluster %s, but the nodes belong to cluster %s", f.Vault.Path(""), f.owner, now.Cluster))
	}
	if cut || f.cluster == "" {
		f.owner, f.cluster = now.Cluster, now.Cluster
		f.from, f.at = now.Index, now.Index
		return false, nil
	}
	if len(all) == 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	size, err := f.Vault.writeChanges(ctx, f.cluster, all)
	if err != nil {
		return false, err
	}
	f.at, f.bytes = all[len(all)-1].Index, f.bytes+size
	select {
	case f.changed <- struct{}{}:
	default:
	}
	return f.at < now.Index, nil
}

// takeBackup takes a full backup and then deletes old ones.
func (f *Follower) takeBackup(ctx context.Context) (t backupResult) {
	name := Dated()
	t.Header, t.size, t.err = f.Vault.Take(ctx, f.From, name)
	if t.err != nil {
		return t
	}
	f.Vault.Note("%s: %s, from node %s; backing up changes every %v", f.Vault.Path(name), output.Bytes(t.size), t.Node, FollowEvery)
	if err := f.Vault.RemoveOld(ctx, f.Keep); err != nil && ctx.Err() == nil {
		f.Vault.Note("could not delete old backups: %v", err)
	}
	return t
}

// copyFiles copies the jobs' files until ctx is done. It runs in its own goroutine, so that a large
// file does not delay log entries.
func (f *Follower) copyFiles(ctx context.Context) {
	failures := failureLog{what: "files", note: f.Vault.Note}
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(FollowEvery):
		}
		err := f.Vault.syncFiles(ctx, false)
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
