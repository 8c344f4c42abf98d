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
	// retakeAfter is the pause after a backup that has failed: each try reads a node's whole disk.
	retakeAfter = 30 * time.Second
	// replayLeast is how many bytes of changes never call for a new backup. Above, they do when they are half as large as it: to apply them takes
	// much longer than to read a state.
	replayLeast = 64 << 20
	// writeWithin bounds the writing of one file of changes.
	writeWithin = time.Minute
	// idleScanEvery is how often the data store is listed while the log stands still. A file matters
	// only once an entry refers to it, so this is just a safety net.
	idleScanEvery = time.Minute
)

// Follower keeps a vault within seconds of its cluster: by the entries of the log, and a whole backup now and then. That is taken beside the changes, for
// the log does not wait for it.
type Follower struct {
	Vault *Vault
	From  Source
	Every time.Duration // between backups, at most, while anything changes
	Keep  int           // backups, at least 1

	owner    string // the cluster whose backups the vault has
	cluster  string // the same, once it is followed
	from, at uint64 // the changes after from are there, until at
	bytes    int64  // of those since the last backup began
	base     taken  // the last backup
	retake   time.Time
	changed  chan struct{} // tells copyFiles that the log has advanced
}

type taken struct {
	backup.Header
	size int64
	err  error
}

// Run follows until ctx is done, and then returns nil. It fails if the cluster rejects it or is a
// different one, or on a lasting error before the first backup. Other errors are logged and retried.
func (f *Follower) Run(ctx context.Context) error {
	var beside sync.WaitGroup
	defer beside.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	if err := f.start(ctx); ctx.Err() != nil {
		return nil
	} else if err != nil {
		return err
	}
	f.changed = make(chan struct{}, 1)
	beside.Go(func() { f.copyFiles(ctx) })
	var taking chan taken
	trouble := trouble{what: "changes", note: f.Vault.Note}
	for {
		more, err := f.fetch(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if code, _ := exit.Of(err); code == exit.Denied || code == exit.Conflict || err != nil && f.cluster == "" {
			return err
		}
		trouble.say(err)
		if err == nil && taking == nil && f.due() {
			done := make(chan taken, 1)
			taking, f.bytes = done, 0
			beside.Go(func() { done <- f.take(ctx) })
		}
		pause := FollowEvery
		if more {
			pause = 0
		}
		select {
		case <-ctx.Done():
		case <-time.After(pause):
		case t := <-taking:
			switch taking = nil; {
			case t.err == nil:
				f.base = t
			case ctx.Err() != nil:
			case f.base.Cluster == "" && !transient(t.err):
				return t.err
			default:
				f.Vault.Note("backup failed; retrying in %v: %v", retakeAfter, t.err)
				f.retake = time.Now().Add(retakeAfter)
			}
		}
	}
}

// start reads what the vault has, and waits for a bucket that is temporarily unavailable.
func (f *Follower) start(ctx context.Context) error {
	trouble := trouble{what: "changes", note: f.Vault.Note}
	for {
		// The request tells a node that a backup is expected, so the alert fires even if none is ever
		// stored. Its errors come again in fetch.
		_, _, _ = f.From.Changes(ctx, "", 0, false)
		err := f.resume(ctx)
		if err == nil && f.cluster == "" { // else changes come first: the log may be cut while files are copied
			err = f.Vault.CopyFiles(ctx)
		}
		if !transient(err) {
			return err
		}
		trouble.say(err)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(FollowEvery):
		}
	}
}

// resume goes on after the newest backup and its changes, if they have this key.
func (f *Follower) resume(ctx context.Context) error {
	all, err := f.Vault.Backups(ctx)
	if err != nil || len(all) == 0 {
		return err
	}
	name := all[len(all)-1]
	h, err := f.Vault.header(ctx, name, backup.State)
	if corrupt(err) {
		return exit.With(exit.Failure, "delete that file", err)
	} else if err != nil {
		return err
	}
	f.owner = h.Cluster
	if err := f.Vault.ours(ctx, name, backup.State); err != nil && !corrupt(err) {
		return err
	} else if err != nil || h.Index == 0 {
		return nil // a new one is taken
	}
	f.base, f.cluster, f.from, f.at = taken{Header: h}, h.Cluster, h.Index, h.Index
	for file, err := range f.Vault.store.List(ctx, name) {
		if err != nil {
			return err
		}
		f.base.size = max(f.base.size, file.Size)
	}
	pieces, err := f.Vault.pieces(ctx, h.Cluster)
	for _, p := range pieces {
		if p.first <= f.at+1 {
			f.at = max(f.at, p.last)
		}
	}
	f.Vault.Note("resuming after %s and its changes up to entry %d", f.Vault.Path(name), f.at)
	return err
}

// whole reports whether all until at can be restored.
func (f *Follower) whole() bool { return f.base.Cluster == f.cluster && f.base.Index >= f.from }

func (f *Follower) due() bool {
	old := f.at > f.base.Index && time.Since(f.base.Taken) >= f.Every
	return !time.Now().Before(f.retake) && (!f.whole() || old || f.bytes > max(replayLeast, f.base.size/2))
}

// fetch keeps the next changes, and reports whether more are waiting.
func (f *Follower) fetch(ctx context.Context) (more bool, err error) {
	now, all, err := f.From.Changes(ctx, f.cluster, f.at, f.whole())
	cut := errors.Is(err, api.ErrLogCut)
	if cut {
		f.Vault.Note("the nodes no longer have entry %d: later changes are not protected until the next full backup completes", f.at+1)
		now, _, err = f.From.Changes(ctx, "", 0, false)
	}
	if err != nil {
		return false, err
	}
	// Nodes that have all lost their disks found an empty cluster. Its backups must not take the place of those that are needed now.
	if f.owner != "" && now.Cluster != f.owner {
		return false, exit.With(exit.Conflict, "if its nodes have lost their data, recover with `fanfold restore`; a "+
			"new or restored cluster needs its own backup directory",
			fmt.Errorf("%s contains backups of cluster %s, but the nodes belong to cluster %s", f.Vault.Path(""), f.owner, now.Cluster))
	}
	if cut || f.cluster == "" {
		f.owner, f.cluster, f.from, f.at = now.Cluster, now.Cluster, now.Index, now.Index
		return false, nil
	}
	if len(all) == 0 {
		return false, nil
	}
	ctx, cancel := context.WithTimeout(ctx, writeWithin)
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

func (f *Follower) take(ctx context.Context) (t taken) {
	name := Dated()
	if t.Header, t.size, t.err = f.Vault.Take(ctx, f.From, name); t.err != nil {
		return t
	}
	f.Vault.Note("%s: %s, from node %s; backing up changes every %v", f.Vault.Path(name), output.Bytes(t.size), t.Node, FollowEvery)
	if err := f.Vault.RemoveOld(ctx, f.Keep); err != nil && ctx.Err() == nil {
		f.Vault.Note("could not delete old backups: %v", err)
	}
	return t
}

// copyFiles has a goroutine of its own: a large file must not hold up the changes.
func (f *Follower) copyFiles(ctx context.Context) {
	trouble := trouble{what: "files", note: f.Vault.Note}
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
		if trouble.say(err); err != nil {
			continue
		}
		select {
		case <-ctx.Done():
		case <-f.changed:
		case <-time.After(idleScanEvery):
		}
	}
}

// trouble tells of what keeps failing once a minute, and when it is over.
type trouble struct {
	what string
	note func(format string, args ...any)
	said time.Time
}

func (t *trouble) say(err error) {
	switch {
	case err == nil && !t.said.IsZero():
		t.note("%s are being backed up again", t.what)
		t.said = time.Time{}
	case err != nil && time.Since(t.said) >= time.Minute:
		t.note("%s are not being backed up; retrying: %v", t.what, err)
		t.said = time.Now()
	}
}
