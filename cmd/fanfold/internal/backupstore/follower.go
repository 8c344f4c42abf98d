package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/apiclient"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/sdk/api/wire"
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
// nodes may truncate their logs in the meantime. It tells the cluster that an entry can be restored
// only while checks of the repository confirm that.
type Follower struct {
	Repository *Repository
	From       Source
	Every      time.Duration // maximum interval between full backups while the log grows
	Keep       int           // number of full backups to keep; at least 1

	owner    string // ID of the cluster that the repository belongs to
	cluster  string // equal to owner once a log position is known, and "" before
	from, at uint64 // the repository has the log entries in (from, at]
	bytes    int64  // size of the segments written since the last full backup started
	base     Backup // the last successful full backup
	retryAt  time.Time
	seen     bool          // a node has said which cluster it belongs to
	changed  chan struct{} // signals copyFiles that the log has advanced

	last    backup.Change // the last entry of the segments, without its data
	checked bool          // checkHistory has passed, and the cluster has responded ever since

	chain         *chainChecker
	state         chainState
	checkAt       time.Time     // when the chain is checked next
	repairDelay   time.Duration // from base to the next repair; 0 if a check has passed since the last
	unprunedSince time.Time     // when the first of consecutive repairs was taken, or zero
	vanished      bool          // the directory is not there

	changeWrites writeFailures
	backupWrites writeFailures
	needsRoom    bool   // writes have kept failing since the last call of roomTask
	roomMadeFor  string // the name of base when roomTask last came to a result

	storedAt atomic.Uint64 // a copy of at, for copyFiles
	filesAt  atomic.Uint64 // the files that the entries up to here refer to have been copied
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
	f.chain = newChainChecker(f.Repository)
	var running chan func() error // receives the result of the task in progress
	failures := failureLog{what: "changes", note: f.Repository.Note}
	for {
		errVolume := f.watchVolume()
		more, err := f.fetch(ctx) // in any case, because it carries the claim
		if ctx.Err() != nil {
			return nil
		}
		if err != nil && f.isFatal(err) {
			return err
		}
		failures.report(cmp.Or(errVolume, err))
		f.wakeCopying()
		if errVolume == nil && running == nil {
			next := f.roomTask()
			if next == nil && err == nil {
				next = f.nextTask()
			}
			if next != nil {
				done := make(chan func() error, 1)
				running = done
				background.Go(func() { done <- next(ctx) })
			}
		}
		pause := FollowEvery
		if more {
			pause = 0
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		case result := <-running:
			running = nil
			if ctx.Err() != nil {
				return nil
			}
			if err := result(); err != nil {
				return err
			}
		}
	}
}

// isFatal reports whether an error of fetch needs an operator. Nodes that are down or have no leader
// do not: the backup is often started together with them.
func (f *Follower) isFatal(err error) bool {
	code, _ := exit.Of(err)
	switch {
	case code == exit.Denied || code == exit.Conflict:
		return true
	case !f.seen && errors.Is(err, wire.ErrNoTLS):
		return true
	case f.cluster != "":
		return false
	}
	return !transient(err) || apiclient.IsUntrusted(err)
}

// start loads the position in the repository, retrying while the bucket is temporarily unavailable.
func (f *Follower) start(ctx context.Context) error {
	failures := failureLog{what: "changes", note: f.Repository.Note}
	for {
		// This request tells a node that backups are expected, so that its alert fires even if none
		// is ever stored. Errors can be ignored here, because fetch gets them again.
		now, _, _ := f.From.Changes(ctx, "", 0, Claim{})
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
		_, _, _ = f.From.Changes(ctx, now.Cluster, now.Index, Claim{Broken: true})
		if apiclient.Sleep(ctx, FollowEvery) != nil {
			return nil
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
	if len(all) == 0 {
		f.Repository.Note("%s has no backups yet; if it should have some, stop this command, and check the path "+
			"and whether its volume is mounted", f.Repository.Path(""))
	}
	owner := ownerOf(all, cluster)
	base, err := f.resumable(ctx, all, owner)
	if err != nil {
		return err
	}
	if base.Name == "" || (cluster != "" && cluster != owner) {
		f.base = Backup{}
		f.owner, f.cluster = owner, ""
		return nil // Run takes a new full backup, or rejects the cluster
	}
	segments, err := f.Repository.segments(ctx, base.Cluster)
	if err != nil {
		return err
	}
	f.base = base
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
		if err == nil { // the first check reports an unreadable segment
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

// resumable returns the cluster's newest readable backup, or the zero Backup if a new one is needed.
func (f *Follower) resumable(ctx context.Context, all []Backup, cluster string) (base Backup, err error) {
	for _, b := range all {
		if b.err == nil && !b.stopped && b.Cluster == cluster {
			base = b
		}
	}
	if base.Index == 0 {
		return Backup{}, nil
	}
	err = f.Repository.verifyKey(ctx, base.Name, backup.State)
	if err == nil || transient(err) || ctx.Err() != nil {
		return base, err
	}
	f.recordBreak(err)
	return Backup{}, nil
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

// fetch stores the next log entries, and reports whether more are available.
func (f *Follower) fetch(ctx context.Context) (more bool, err error) {
	now, all, err := f.From.Changes(ctx, f.cluster, f.at, f.claim())
	cut := errors.Is(err, backup.ErrLogCut)
	if cut {
		f.Repository.Note("the nodes no longer have entry %d: "+
			"later changes are not protected until the next full backup completes", f.at+1)
		now, _, err = f.From.Changes(ctx, "", 0, Claim{})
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
	newTerm := len(all) > 0 && all[0].Term != f.last.Term
	if !f.checked || newTerm { // the nodes may have restarted
		if err := f.checkHistory(ctx); err != nil {
			return false, err
		}
		f.checked = true
	}
	if len(all) == 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, writeTimeout)
	defer cancel()
	written, err := f.Repository.writeChanges(ctx, f.cluster, all)
	f.noteWrite(&f.changeWrites, err)
	if err != nil {
		return false, err
	}
	f.chain.markIntact(written)
	f.at = written.last
	f.bytes += written.bytes
	f.setLast(all)
	return f.at < now.Index, nil
}

// wakeCopying tells copyFiles if the log has advanced.
func (f *Follower) wakeCopying() {
	if f.storedAt.Swap(f.at) == f.at {
		return
	}
	select {
	case f.changed <- struct{}{}:
	default:
	}
}

// copyFiles copies the jobs' files until ctx is done. It runs in its own goroutine, so that a large
// file does not delay log entries.
func (f *Follower) copyFiles(ctx context.Context) {
	failures := failureLog{what: "files", note: f.Repository.Note}
	for {
		if apiclient.Sleep(ctx, FollowEvery) != nil {
			return
		}
		at := f.storedAt.Load()
		err := f.Repository.syncFiles(ctx, false)
		if ctx.Err() != nil {
			return
		}
		failures.report(err)
		if err != nil {
			continue
		}
		f.filesAt.Store(at)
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
