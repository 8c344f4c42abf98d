package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/fsm"
	"github.com/fanfold/fanfold/sdk/data"
)

// Backup is a full backup in a repository.
type Backup struct {
	Name string
	backup.Header
	Bytes int64 // stored size

	// stopped marks a backup of a stopped node's disk. Its file's header has no Cluster and Index,
	// so they come from its content, and stay zero if that cannot be read.
	stopped bool
	// err is why the header cannot be read. Taken is then the time in a dated name, or else when an
	// inaccessible file was modified, or else zero.
	err error
}

// backupPattern matches the names of the backups that belong to a repository: the dated ones, and
// those that an operator has named alike.
const backupPattern = "fanfold-*Z.backup"

// catalog returns the repository's backups, oldest first. It includes the unreadable ones.
func (repo *Repository) catalog(ctx context.Context) ([]Backup, error) {
	all, pruned, err := repo.listBackups(ctx, repo.describeListed)
	if pruned && err == nil { // the process that pruned has written a backup, which the listing may lack
		all, _, err = repo.listBackups(ctx, repo.describeListed)
	}
	sortBackups(all)
	return all, err
}

// MayHaveBackup reports false only if the file or directory at an address is known to hold no backup.
// It reads no content and needs no key.
func MayHaveBackup(ctx context.Context, address string) bool {
	repo, name, err := Open(address)
	if err != nil {
		return true
	}
	if name != "" && repo.Dir != "" {
		_, err := os.Stat(address)
		return !errors.Is(err, fs.ErrNotExist)
	}
	for f, err := range repo.store.List(ctx, cmp.Or(name, "fanfold-")) {
		if err != nil {
			return !errors.Is(err, fs.ErrNotExist)
		}
		if match, _ := path.Match(backupPattern, f.Name); match || f.Name == name { // the pattern is valid
			return true
		}
	}
	return false
}

// listBackups also reports whether a listed backup was deleted before it could be read.
func (repo *Repository) listBackups(
	ctx context.Context, describe func(context.Context, data.Entry) Backup,
) (all []Backup, pruned bool, err error) {
	for f, err := range repo.store.List(ctx, "fanfold-") {
		if err != nil {
			return nil, false, err
		}
		if match, _ := path.Match(backupPattern, f.Name); !match { // the pattern is valid
			continue
		}
		b := describe(ctx, f)
		switch {
		case ctx.Err() != nil:
			return nil, false, ctx.Err()
		case transient(b.err):
			return nil, false, b.err
		case errors.Is(b.err, fs.ErrNotExist):
			pruned = true
		default:
			all = append(all, b)
		}
	}
	return all, pruned, nil
}

func (repo *Repository) describeListed(ctx context.Context, f data.Entry) Backup {
	b := repo.describe(ctx, f.Name)
	b.Bytes = f.Size
	if b.inaccessible() && b.Taken.IsZero() { // it may be the newest
		b.Taken = f.Changed
	}
	return b
}

func (repo *Repository) describe(ctx context.Context, name string) Backup {
	b := Backup{Name: name}
	b.Header, b.err = repo.header(ctx, name, backup.State)
	if b.err == nil && b.Cluster == "" {
		b.stopped = true
		err := repo.Read(ctx, name, backup.State, func(_ backup.Header, snapshot io.Reader) (err error) {
			b.Cluster, b.Index, err = fsm.PeekSnapshot(snapshot)
			return err
		})
		if !corrupt(err) && !errors.Is(err, fsm.ErrSnapshot) { // restoring it reports those
			b.err = err
		}
	}
	if b.err != nil {
		at, _ := parseDated(name)
		return Backup{Name: name, Taken: at, err: b.err}
	}
	return b
}

// header reads a file's header, which needs no key.
func (repo *Repository) header(ctx context.Context, name string, kind backup.Kind) (h backup.Header, err error) {
	err = repo.read(ctx, name, func(f io.Reader) (err error) {
		if h, _, err = kind.NewReader(f, nil); err != nil && !errors.Is(err, backup.ErrKey) {
			return fmt.Errorf("%s: %w", repo.Path(name), err)
		}
		return nil
	})
	return h, err
}

// sortBackups sorts backups from oldest to newest, by their headers. Names say nothing, because
// operators choose them. The log index cannot decide either: after a node's disk was rolled back, the
// abandoned history has the higher ones. Choose warns where time and index disagree.
func sortBackups(all []Backup) {
	slices.SortFunc(all, func(a, b Backup) int {
		return cmp.Or(a.Taken.Compare(b.Taken), cmp.Compare(a.Index, b.Index), cmp.Compare(a.Name, b.Name))
	})
}

// inaccessible reports whether the store does not hand out a backup, which may well be intact.
func (b Backup) inaccessible() bool {
	return b.err != nil && !errors.Is(b.err, backup.ErrDamaged) && !archived(b.err)
}

// filter returns the backups for which match is true, in the same order.
func filter(all []Backup, match func(Backup) bool) []Backup {
	return slices.DeleteFunc(slices.Clone(all), func(b Backup) bool { return !match(b) })
}

// Selection says which backup to restore.
type Selection struct {
	Cluster string    // may be "" unless there is a choice between clusters
	Until   time.Time // unless zero, later backups are ignored
}

// Choose returns the name of the newest selected backup, or "" if there is none. It fails or warns
// whenever that may not be the backup that the caller expects.
func (repo *Repository) Choose(ctx context.Context, s Selection) (string, error) {
	all, err := repo.catalog(ctx)
	if err != nil {
		return "", err
	}
	candidates := filter(all, func(b Backup) bool {
		known := b.err == nil || !b.Taken.IsZero()
		inTime := s.Until.IsZero() || !b.Taken.After(s.Until)
		mayBelong := s.Cluster == "" || b.Cluster == s.Cluster || b.inaccessible()
		return known && inTime && mayBelong
	})
	// The newest backup may be of an empty cluster, which nodes bootstrapped after they lost their
	// disks. A second cluster only causes a warning if all its backups are later than s.Until, or if
	// one of the two has only backups of a stopped node's disk.
	if err := repo.mixed(filter(candidates, func(b Backup) bool { return !b.stopped })); err != nil {
		return "", exit.With(exit.Conflict, "choose one with --cluster ID", err)
	}
	if len(candidates) == 0 {
		repo.warnOfUnreadable(all)
		return "", nil
	}
	chosen := candidates[len(candidates)-1]
	if chosen.err != nil {
		return "", repo.explainUnreadable(candidates, s.Until)
	}
	if chosen, err = repo.bestSurvivor(ctx, candidates); err != nil {
		return "", err
	}
	repo.warnOfUnreadable(all)
	if err := repo.mixed(all); err != nil && s.Cluster == "" {
		repo.Note("warning: %v; using the newest backup, of cluster %s, unless you set --cluster ID",
			err, chosen.Cluster)
	}
	for _, b := range slices.Backward(candidates) {
		compared := b.stopped && (chosen.stopped || b.Taken.After(chosen.Taken)) // by bestSurvivor
		if !compared && b.Cluster == chosen.Cluster && chosen.Index > 0 && b.Index > chosen.Index {
			repo.Note("warning: using %s, but %s is dated earlier and has more log entries: the nodes' disks were "+
				"rolled back, or a clock was wrong; in that case, name the other file",
				repo.Path(chosen.Name), repo.Path(b.Name))
			break
		}
	}
	return chosen.Name, nil
}

// explainUnreadable returns the error of the last candidate. Nothing shows whether that backup has
// more than an older one and its changes, so only the operator can decide to do without it.
func (repo *Repository) explainUnreadable(candidates []Backup, until time.Time) error {
	newest := candidates[len(candidates)-1]
	readable := filter(candidates, func(b Backup) bool { return b.err == nil })
	if !newest.inaccessible() || len(readable) == 0 {
		return newest.err
	}
	code, hint := exit.Of(newest.err)
	return exit.With(code, fmt.Sprintf("%s; to do without it, name %s and add --until %s", hint,
		repo.Path(readable[len(readable)-1].Name), cmp.Or(until, time.Now()).UTC().Format(time.RFC3339Nano)), newest.err)
}

func (repo *Repository) warnOfUnreadable(all []Backup) {
	if found := filter(all, Backup.inaccessible); len(found) > 0 {
		repo.Note("warning: unreadable backups are ignored: %d; %v", len(found), found[len(found)-1].err)
	}
	if found := filter(all, func(b Backup) bool { return archived(b.err) }); len(found) > 0 {
		repo.Note("warning: archived backups cannot be read and are ignored: %d, up to %s",
			len(found), repo.Path(found[len(found)-1].Name))
	}
	if found := filter(all, func(b Backup) bool { return errors.Is(b.err, backup.ErrDamaged) }); len(found) > 0 {
		repo.Note("warning: files without a valid backup header are ignored: %d, up to %s",
			len(found), repo.Path(found[len(found)-1].Name))
	}
}

// WarnIfMixed warns if the repository has backups of several clusters.
func (repo *Repository) WarnIfMixed(ctx context.Context) {
	all, _ := repo.catalog(ctx) // write-only credentials cannot list
	if err := repo.mixed(all); err != nil {
		repo.Note("warning: %v; if the nodes have lost their data, recover with `fanfold restore --cluster ID`", err)
	}
}

// mixed returns an error that describes the backups' clusters if there is more than one.
func (repo *Repository) mixed(all []Backup) error {
	var each []string
	seen := map[string]bool{"": true}
	for _, b := range slices.Backward(all) {
		if !seen[b.Cluster] {
			seen[b.Cluster] = true
			each = append(each, fmt.Sprintf("cluster %s, last backed up at %s with %d log entries applied",
				b.Cluster, b.Taken.Format(time.RFC3339), b.Index))
		}
	}
	if len(each) < 2 {
		return nil
	}
	return fmt.Errorf("%s contains backups of %d different clusters: %s",
		repo.Path(""), len(each), strings.Join(each, "; "))
}
