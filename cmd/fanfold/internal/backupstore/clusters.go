package backupstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/cluster/backup"
)

// Latest is the newest backup of one cluster.
type Latest struct {
	Name string
	backup.Header
}

// Clusters returns the newest backup of each cluster, newest first. Unless until is zero, it
// ignores later backups. It also ignores damaged backups and those taken from a stopped node, which
// have no cluster ID.
func (v *Vault) Clusters(ctx context.Context, until time.Time) (found []Latest, err error) {
	all, err := v.Backups(ctx)
	for _, name := range slices.Backward(all) {
		h, err := v.header(ctx, name, backup.State)
		if err != nil && !errors.Is(err, backup.ErrDamaged) {
			return nil, err
		}
		known := slices.ContainsFunc(found, func(l Latest) bool { return l.Cluster == h.Cluster })
		if err == nil && h.Cluster != "" && !known && (until.IsZero() || !h.Taken.After(until)) {
			found = append(found, Latest{name, h})
		}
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
