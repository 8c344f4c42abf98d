package backupstore

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/fsm"
)

// piece is a file of changes. Pieces may overlap, where two programs follow one cluster: an index means the same entry in all of them.
type piece struct {
	cluster     string
	first, last uint64
}

const changesDir = "changes/"

func (p piece) name() string {
	return fmt.Sprintf("%s%s-%020d-%020d", changesDir, p.cluster, p.first, p.last)
}

// pieces lists those of a cluster, or of all, by where they begin.
func (v *Vault) pieces(ctx context.Context, cluster string) (all []piece, err error) {
	for f, err := range v.store.List(ctx, changesDir+cluster) {
		if err != nil {
			return nil, err
		}
		var p piece
		if _, err := fmt.Sscanf(f.Name, changesDir+"%32s-%d-%d", &p.cluster, &p.first, &p.last); err == nil && p.name() == f.Name {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b piece) int { return cmp.Compare(a.first, b.first) })
	return all, nil
}

func (v *Vault) writeChanges(ctx context.Context, cluster string, all []backup.Change) (size int64, err error) {
	p := piece{cluster, all[0].Index, all[len(all)-1].Index}
	return v.Write(ctx, p.name(), backup.Changes, backup.Header{Cluster: cluster, Taken: time.Now().UTC()}, func(w io.Writer) error {
		var b []byte
		for _, c := range all {
			b = c.Append(b[:0])
			if _, err := w.Write(b); err != nil {
				return err
			}
		}
		return nil
	})
}

// readChanges reads a piece whole, before anything of it is used.
func (v *Vault) readChanges(ctx context.Context, p piece, base backup.Header) (all []backup.Change, err error) {
	err = v.Read(ctx, p.name(), backup.Changes, func(h backup.Header, r io.Reader) (err error) {
		if h.Cluster != p.cluster || base.Salt != nil && h.Salt == nil {
			return fmt.Errorf("%w (it is from another cluster, or is not encrypted like the backup)", backup.ErrDamaged)
		}
		if all, err = backup.ReadChanges(r, p.first-1); err == nil && uint64(len(all)) != p.last-p.first+1 {
			return fmt.Errorf("%w (truncated)", backup.ErrDamaged)
		}
		return err
	})
	return all, err
}

// Replay applies to the state of a backup what has changed after it, until a moment, or all where that is zero. It returns the moment that the state
// is of then. Changes that are missing or damaged are an error that says how to go on without them: nobody loses more than they know.
func (v *Vault) Replay(ctx context.Context, m *fsm.Machine, base backup.Header, until time.Time) (reached time.Time, err error) {
	reached = base.Taken
	pieces, err := v.pieces(ctx, m.ClusterID())
	if err != nil {
		return reached, err
	}
	at, _ := m.Applied()
	for _, p := range pieces {
		if p.last <= at {
			continue
		}
		all, err := v.readChanges(ctx, p, base)
		if err != nil && !corrupt(err) { // the changes may be intact, so nobody is advised to drop them
			return reached, err
		}
		if p.first > at+1 {
			err = fmt.Errorf("the changes for entries %d to %d are missing from %s", at+1, p.first-1, v.Path(changesDir))
		}
		switch {
		case ctx.Err() != nil:
			return reached, ctx.Err()
		case err != nil && !until.IsZero() && !reached.Before(until):
			return reached, nil
		case err != nil:
			return reached, exit.With(exit.Corruption, "--until "+reached.Format(time.RFC3339Nano)+" restores everything before them", err)
		}
		for _, c := range all[at+1-p.first:] {
			if !until.IsZero() && c.At.After(until) {
				return reached, nil
			}
			if len(c.Data) > 0 {
				if _, err := m.Apply([]fsm.LogEntry{{Index: c.Index, Term: c.Term, Data: c.Data}}); err != nil {
					return reached, fmt.Errorf("entry %d in %s: %w", c.Index, v.Path(p.name()), err)
				}
			}
			if at = c.Index; c.At.After(reached) {
				reached = c.At
			}
		}
	}
	return reached, nil
}
