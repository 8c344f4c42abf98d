package backupstore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"sync"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
	"github.com/fanfold/fanfold/cmd/fanfold/internal/exit"
	"github.com/fanfold/fanfold/fsm"
)

// checkReplace returns nil if a file is absent or empty, or is a backup of the same cluster that has
// nothing beyond next. A node that has lost its disk starts an empty cluster, whose nightly backup
// would otherwise destroy the only copy of the data.
func (repo *Repository) checkReplace(ctx context.Context, name string, next backup.Header) error {
	isEmpty := false
	err := repo.read(ctx, name, func(f io.Reader) error {
		_, err := io.ReadFull(f, make([]byte, 1))
		isEmpty = err == io.EOF
		return err
	})
	if isEmpty || errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	old := repo.describe(ctx, name)
	refuse := func(hint, format string, args ...any) error {
		why := fmt.Sprintf(format, args...)
		return exit.With(exit.Conflict, hint, fmt.Errorf("%s %s, and is not replaced", repo.Path(name), why))
	}
	const ifLost = "if this cluster has lost its data, restore this file; otherwise, as after a restore, " +
		"choose another name"
	switch {
	case errors.Is(old.err, fs.ErrPermission): // write-only credentials cannot even tell that it is absent
		return refuse("end the destination with a slash, which gives each backup a dated name",
			"may hold another cluster's backup, but cannot be read")
	case errors.Is(old.err, backup.ErrDamaged):
		return refuse("choose another name", "is not a backup")
	case old.err != nil:
		return old.err
	case old.Cluster == "":
		return refuse(ifLost, "is a backup whose cluster is unknown, because it has another key or is damaged")
	case old.Cluster != next.Cluster || old.Index > next.Index:
		return refuse(ifLost, "is a backup of %s, while the new one is of %s", origin(old.Header), origin(next))
	}
	return nil
}

func origin(h backup.Header) string {
	return fmt.Sprintf("cluster %s at entry %d (%s)", cmp.Or(h.Cluster, "unknown"), h.Index, h.Taken.Format(time.RFC3339))
}

// identifying wraps fill, so that it also sets the cluster and the index in h from the state that it
// writes. They stay zero if the state does not have them.
func identifying(fill func(io.Writer) error, h *backup.Header) func(io.Writer) error {
	return func(to io.Writer) error {
		r, w := io.Pipe()
		var peeking sync.WaitGroup
		peeking.Go(func() {
			h.Cluster, h.Index, _ = fsm.PeekSnapshot(r)
			_, _ = io.Copy(io.Discard, r) // it ends when w is closed
		})
		defer peeking.Wait()
		defer w.Close()
		return fill(io.MultiWriter(to, w))
	}
}
