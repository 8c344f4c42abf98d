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

// segment identifies a file that holds the log entries from first to last, inclusive. Segments may
// overlap if two processes back up the same cluster. That is harmless, because an index refers to
// the same entry in all of them.
type segment struct {
	cluster     string
	first, last uint64
	bytes       int64 // stored size
}

const changesDir = "changes/"

// indexDigits is the length of an index in a segment's name.
const indexDigits = 20

func (p segment) name() string {
	return fmt.Sprintf("%s%s-%0*d-%0*d", changesDir, p.cluster, indexDigits, p.first, indexDigits, p.last)
}

// segments lists the segments of a cluster, sorted by first index.
func (repo *Repository) segments(ctx context.Context, cluster string) ([]segment, error) {
	return repo.segmentsAt(ctx, cluster, []string{""})
}

// segmentsAt is like segments, for those whose first index has one of the prefixes.
func (repo *Repository) segmentsAt(ctx context.Context, cluster string, prefixes []string) (all []segment, err error) {
	for _, prefix := range prefixes {
		for f, err := range repo.store.List(ctx, changesDir+cluster+"-"+prefix) {
			if err != nil {
				return nil, err
			}
			p := segment{bytes: f.Size}
			if _, err := fmt.Sscanf(f.Name, changesDir+"%32s-%d-%d",
				&p.cluster, &p.first, &p.last); err == nil && p.name() == f.Name {
				all = append(all, p)
			}
		}
	}
	slices.SortFunc(all, func(a, b segment) int { return cmp.Compare(a.first, b.first) })
	return all, nil
}

// reach returns the index to which sorted segments continue the log from at without a gap.
func reach(segments []segment, at uint64) uint64 {
	for _, p := range segments {
		if p.first > at+1 {
			break
		}
		at = max(at, p.last)
	}
	return at
}

func (repo *Repository) missing(first, last uint64) error {
	return fmt.Errorf("the changes for entries %d to %d are missing from %s", first, last, repo.Path(changesDir))
}

func (repo *Repository) writeChanges(ctx context.Context, cluster string, all []backup.Change) (p segment, err error) {
	p = segment{cluster: cluster, first: all[0].Index, last: all[len(all)-1].Index}
	h := backup.Header{Cluster: cluster, Taken: time.Now().UTC()}
	p.bytes, err = repo.write(ctx, p.name(), backup.Changes, h, func(w io.Writer) error {
		var b []byte
		for _, c := range all {
			b = c.Append(b[:0])
			if _, err := w.Write(b); err != nil {
				return err
			}
		}
		return nil
	})
	return p, err
}

// readChanges reads and validates a whole segment, so that no entry of a damaged one is applied.
func (repo *Repository) readChanges(
	ctx context.Context, p segment, base backup.Header,
) (all []backup.Change, written time.Time, err error) {
	err = repo.Read(ctx, p.name(), backup.Changes, func(h backup.Header, r io.Reader) (err error) {
		written = h.Taken
		if h.Cluster != p.cluster || (base.Salt != nil && h.Salt == nil) {
			return fmt.Errorf("%w (it is from another cluster, or is not encrypted like the backup)", backup.ErrDamaged)
		}
		if all, err = backup.ReadChanges(r, p.first-1); err == nil && uint64(len(all)) != p.last-p.first+1 {
			return fmt.Errorf("%w (truncated)", backup.ErrDamaged)
		}
		return err
	})
	return all, written, err
}

// Replay applies the log entries that follow the backup base to m, up to the given time, or all of
// them if that is zero. It returns the point in time that the state has reached. Missing or damaged
// entries are an error whose hint says how to restore without them, so that data is never lost
// silently.
func (repo *Repository) Replay(
	ctx context.Context, m *fsm.Machine, base backup.Header, until time.Time,
) (reached time.Time, err error) {
	reached = base.Taken
	segments, err := repo.segments(ctx, m.ClusterID())
	if err != nil {
		return reached, err
	}
	at, _ := m.Applied()
	for i, p := range segments {
		if p.last <= at {
			continue
		}
		all, written, err := repo.readChanges(ctx, p, base)
		if err != nil && reach(segments[i+1:], at) >= p.last {
			continue // a second process has recorded the same entries
		}
		finished := !until.IsZero() && !reached.Before(until)
		if err != nil && !corrupt(err) && !finished { // the segment may be intact, so do not advise skipping it
			return reached, err
		}
		if p.first > at+1 {
			err = repo.missing(at+1, p.first-1)
		}
		// A segment can be older than the backup and still continue it, if that is of a lagging
		// node.
		if err == nil && written.Before(base.Taken) && !sameHistory(m, all) {
			err = fmt.Errorf("the changes in %s do not continue this backup: the nodes' disks were rolled back "+
				"before it was taken", repo.Path(p.name()))
		}
		switch {
		case ctx.Err() != nil:
			return reached, ctx.Err()
		case err != nil && finished:
			return reached, nil
		case err != nil:
			return reached, exit.With(exit.Corruption, "--until "+reached.Format(time.RFC3339Nano)+" restores everything before them",
				err)
		}
		for _, c := range all[at+1-p.first:] {
			if !until.IsZero() && c.At.After(until) {
				return reached, nil
			}
			if len(c.Data) > 0 {
				if _, err := m.Apply([]fsm.LogEntry{{Index: c.Index, Term: c.Term, Data: c.Data}}); err != nil {
					return reached, fmt.Errorf("entry %d in %s: %w", c.Index, repo.Path(p.name()), err)
				}
			}
			at = c.Index
			if c.At.After(reached) {
				reached = c.At
			}
		}
	}
	if reached.Before(until) {
		repo.Note("warning: the backup and its recorded changes end at %s: "+
			"anything that happened between then and --until is not restored", reached.Format(time.RFC3339))
	}
	return reached, nil
}
