package vault

import (
	"context"
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
)

// Dated is the name of a backup that is taken now. Names order by time.
func Dated() string { return "fanfold-" + time.Now().UTC().Format("20060102T150405.000Z") + ".backup" }

// Backups returns the names of the dated ones, the oldest first.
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

// header reads what a file says of itself, without a key.
func (v *Vault) header(ctx context.Context, name string, kind backup.Kind) (backup.Header, error) {
	f, err := v.store.Read(ctx, name, 0, -1)
	if err != nil {
		return backup.Header{}, err
	}
	defer f.Close()
	h, _, err := kind.NewReader(f, nil)
	if err != nil && !errors.Is(err, backup.ErrKey) {
		return h, fmt.Errorf("%s: %w", v.Path(name), err)
	}
	return h, nil
}

// Newest names the last backup that was taken until a moment, or at all when that is zero; "": there is none.
func (v *Vault) Newest(ctx context.Context, until time.Time) (string, error) {
	all, err := v.Backups(ctx)
	for _, name := range slices.Backward(all) {
		if h, err := v.header(ctx, name, backup.State); err != nil || until.IsZero() || !h.Taken.After(until) {
			return name, err
		}
	}
	return "", err
}

// Take writes a backup of the cluster, and copies of the files of its jobs. These are looked for before and after: a job may end
// meanwhile, and remove what it needed at the moment of the backup.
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

// RemoveOld leaves the newest backups, and the changes and files that these can need.
func (v *Vault) RemoveOld(ctx context.Context, keep int) error {
	all, err := v.Backups(ctx)
	if err != nil || len(all) == 0 {
		return err
	}
	for ; len(all) > keep; all = all[1:] {
		if err := v.store.Remove(ctx, all[0]); err != nil {
			return err
		}
		v.Note("removed %s", v.Path(all[0]))
	}
	var oldest backup.Header
	needed := map[string]uint64{} // by cluster: the changes after this index
	for _, name := range slices.Backward(all) {
		if oldest, err = v.header(ctx, name, backup.State); errors.Is(err, backup.ErrDamaged) {
			v.Note("old changes and files stay, as one backup does not say what it needs: %v", err)
			return nil
		} else if err != nil {
			return err
		}
		needed[oldest.Cluster] = oldest.Index
	}
	pieces, err := v.pieces(ctx, "")
	if err != nil {
		return err
	}
	for _, p := range pieces {
		if after, some := needed[p.cluster]; !some || p.last <= after {
			if err := v.store.Remove(ctx, p.name()); err != nil {
				return err
			}
		}
	}
	return v.removeGone(ctx, oldest.Taken)
}
