package backupstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
)

// Dated returns a backup file name that contains the current time. Such names sort chronologically.
func Dated() string { return "fanfold-" + time.Now().UTC().Format("20060102T150405.000Z") + ".backup" }

// Backups returns the backups that have names from Dated, oldest first.
func (v *Vault) Backups(ctx context.Context) (all []string, err error) {
	for f, err := range v.store.List(ctx, "fanfold-") {
		if err != nil {
			return nil, err
		}
		if ours, err := path.Match("fanfold-*Z.backup", f.Name); err == nil && ours {
			all = append(all, f.Name)
		}
	}
	slices.Sort(all)
	return all, nil
}

// header reads a file's header, which needs no key.
func (v *Vault) header(ctx context.Context, name string, kind backup.Kind) (h backup.Header, err error) {
	err = v.read(ctx, name, func(f io.Reader) (err error) {
		if h, _, err = kind.NewReader(f, nil); err != nil && !errors.Is(err, backup.ErrKey) {
			return fmt.Errorf("%s: %w", v.Path(name), err)
		}
		return nil
	})
	return h, err
}

// Newest returns the name of the newest backup taken at or before the given time, or of the newest
// of all if that is zero. It returns "" if there is none.
func (v *Vault) Newest(ctx context.Context, until time.Time) (string, error) {
	all, err := v.Backups(ctx)
	for _, name := range slices.Backward(all) {
		if h, err := v.header(ctx, name, backup.State); err != nil || until.IsZero() || !h.Taken.After(until) {
			return name, err
		}
	}
	return "", err
}

// Take writes a full backup of the cluster and copies its jobs' files. Files are copied both before
// and after the backup, because a job may finish in the meantime and delete files that the backup
// refers to.
func (v *Vault) Take(ctx context.Context, from Source, name string) (h backup.Header, size int64, err error) {
	if err := v.CopyFiles(ctx); err != nil {
		return h, 0, err
	}
	err = from.State(ctx, func(of backup.Header, state io.Reader) (err error) {
		h = of
		size, err = v.Write(ctx, name, backup.State, h, func(w io.Writer) error {
			_, err := io.Copy(w, state)
			return err
		})
		return err
	})
	if err != nil {
		return h, 0, err
	}
	return h, size, v.CopyFiles(ctx)
}

// prune keeps the newest keep backups of the cluster that took the last backup, and deletes that
// cluster's older ones. It returns the names that remain, and the number of older backups that are
// archived, which it neither deletes nor returns because their cluster is unknown.
//
// It never deletes backups of other clusters: nodes that have all lost their disks bootstrap a new,
// empty cluster, whose backups must not displace the ones that are needed for recovery.
func (v *Vault) prune(ctx context.Context, all []string, keep int) (stay []string, inArchive int, err error) {
	newest, err := v.header(ctx, all[len(all)-1], backup.State)
	if err != nil {
		return nil, 0, err
	}
	foreign := 0
	for _, name := range slices.Backward(all) {
		switch h, err := v.header(ctx, name, backup.State); {
		case err != nil && !errors.Is(err, backup.ErrDamaged) && !archived(err):
			return nil, 0, err
		case err == nil && h.Cluster != newest.Cluster:
			foreign++
		case len(stay)-foreign < keep:
		case archived(err):
			inArchive++
			continue
		default:
			if err := v.store.Remove(ctx, name); err != nil {
				return nil, 0, err
			}
			v.Note("removed %s", v.Path(name))
			continue
		}
		stay = append(stay, name)
	}
	if foreign > 0 {
		v.Note("backups in %s from another cluster or from a stopped node's disk are not deleted automatically: %d", v.Path(""), foreign)
	}
	if inArchive > 0 {
		v.Note("archived backups in %s are not deleted automatically, so let a lifecycle rule expire them: %d", v.Path(""), inArchive)
	}
	slices.Reverse(stay)
	return stay, inArchive, nil
}

// RemoveOld deletes all but the newest keep backups, and the segments and file copies that no
// remaining backup needs.
func (v *Vault) RemoveOld(ctx context.Context, keep int) error {
	all, err := v.Backups(ctx)
	if err != nil || len(all) == 0 {
		return err
	}
	all, inArchive, err := v.prune(ctx, all, keep)
	if err != nil {
		return err
	}
	var oldest backup.Header
	needed := map[string]uint64{} // for each cluster, the index after which entries are needed
	for _, name := range slices.Backward(all) {
		if oldest, err = v.header(ctx, name, backup.State); errors.Is(err, backup.ErrDamaged) || archived(err) {
			v.Note("keeping old changes and files, because a backup's header is unreadable: %v", err)
			return nil
		} else if err != nil {
			return err
		}
		needed[oldest.Cluster] = oldest.Index
	}
	segments, err := v.segments(ctx, "")
	if err != nil {
		return err
	}
	// An archived backup may be another cluster's, and need that cluster's changes and any file.
	for _, p := range segments {
		if after, known := needed[p.cluster]; known && p.last <= after || !known && inArchive == 0 {
			if err := v.store.Remove(ctx, p.name()); err != nil {
				return err
			}
		}
	}
	if inArchive > 0 {
		return nil
	}
	return v.removeGone(ctx, oldest.Taken)
}

// Latest is the newest backup of one cluster.
type Latest struct {
	Name string
	backup.Header
}

// Clusters returns the newest backup of each cluster, newest first. Unless until is zero, it
// ignores later backups. It also ignores damaged backups and those taken from a stopped node, which
// have no cluster ID, and warns of archived ones.
func (v *Vault) Clusters(ctx context.Context, until time.Time) (found []Latest, err error) {
	all, err := v.Backups(ctx)
	var inArchive []string
	for _, name := range slices.Backward(all) {
		h, err := v.header(ctx, name, backup.State)
		if archived(err) {
			inArchive = append(inArchive, name)
		} else if err != nil && !errors.Is(err, backup.ErrDamaged) {
			return nil, err
		}
		known := slices.ContainsFunc(found, func(l Latest) bool { return l.Cluster == h.Cluster })
		if err == nil && h.Cluster != "" && !known && (until.IsZero() || !h.Taken.After(until)) {
			found = append(found, Latest{name, h})
		}
	}
	if len(inArchive) > 0 {
		v.Note("warning: archived backups cannot be read and are ignored: %d, up to %s", len(inArchive), v.Path(inArchive[0]))
	}
	return found, err
}

// Mixed returns an error that describes the clusters if there is more than one.
func (v *Vault) Mixed(clusters []Latest) error {
	if len(clusters) < 2 {
		return nil
	}
	var each []string
	for _, c := range clusters {
		each = append(each, fmt.Sprintf("cluster %s, last backed up at %s with %d log entries applied",
			c.Cluster, c.Taken.Format(time.RFC3339), c.Index))
	}
	return fmt.Errorf("%s contains backups of %d different clusters: %s", v.Path(""), len(clusters), strings.Join(each, "; "))
}
