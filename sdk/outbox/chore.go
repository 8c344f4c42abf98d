package outbox

import (
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// minRecordAge is how long a record is kept even without its job. A restore of the cluster brings
// finished jobs back, and their tasks then run again.
const minRecordAge = 30 * 24 * time.Hour

const (
	sweepRows    = 1000        // in a page; KnownJobs takes as many IDs
	sweepTimeout = time.Minute // of a page
)

// Chore returns an hourly chore that deletes old records of [Transact] and [Compensate]. Attach it
// to a task with WithChore. It deletes a record only if that is over 30 days old, was written for
// the worker's cluster and namespace, and that cluster no longer knows its job. pgx users get a
// *sql.DB from stdlib.OpenDBFromPool.
func (o *Outbox) Chore(db *sql.DB) *sdk.Chore {
	// A worker recognizes the same chore on several tasks by its pointer.
	chore, _ := o.chores.LoadOrStore(db, &sdk.Chore{
		Name:  "delete old records from " + o.commits,
		Every: time.Hour,
		Do:    func(ctx context.Context, c *sdk.Client) error { return o.deleteOldRecords(ctx, db, c) },
	})
	return chore.(*sdk.Chore)
}

// sweep is one pass over the old records of a cluster and namespace, oldest first.
type sweep struct {
	table     string
	db        *sql.DB
	client    *sdk.Client
	cluster   string
	namespace string

	// The last record that was listed. Records whose jobs still exist stay, so a pass needs a
	// cursor.
	lastCreated time.Time
	lastKey     string
}

func (o *Outbox) deleteOldRecords(ctx context.Context, db *sql.DB, client *sdk.Client) error {
	if db == nil {
		return errors.New("outbox: the database is nil")
	}
	known, err := client.KnownJobs(ctx)
	if err != nil {
		return err
	}
	s := &sweep{table: o.commits, db: db, client: client, cluster: known.ClusterId, namespace: known.Namespace}
	for more := true; more; {
		if more, err = s.page(ctx); err != nil {
			return fmt.Errorf("outbox: %w", err)
		}
	}
	return nil
}

// page deletes what it may of the next records, and reports whether others may follow.
func (s *sweep) page(ctx context.Context) (more bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, sweepTimeout)
	defer cancel()
	keys, err := transact(ctx, s.db, defaultLease, func(tx *sql.Tx) ([]string, error) { return s.list(ctx, tx) })
	if err != nil || len(keys) == 0 {
		return false, err
	}
	orphans, err := s.withoutJob(ctx, keys)
	if err == nil && len(orphans) > 0 {
		_, err = transact(ctx, s.db, defaultLease, func(tx *sql.Tx) (sql.Result, error) {
			return s.delete(ctx, tx, orphans)
		})
	}
	return len(keys) == sweepRows, err
}

func (s *sweep) list(ctx context.Context, tx *sql.Tx) (keys []string, err error) {
	rows, err := tx.QueryContext(ctx, `
SELECT key, created_at FROM `+s.table+`
WHERE cluster = $1 AND namespace = $2 AND created_at < now() - make_interval(secs => $3)
	AND (created_at, key) > ($4, $5)
ORDER BY created_at, key LIMIT $6`,
		s.cluster, s.namespace, minRecordAge.Seconds(), s.lastCreated, s.lastKey, sweepRows)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		if err := rows.Scan(&s.lastKey, &s.lastCreated); err != nil {
			return nil, err
		}
		keys = append(keys, s.lastKey)
	}
	return keys, rows.Err()
}

// withoutJob returns the keys whose jobs the cluster does not know. Unlike the relay, it never
// takes an error for an answer: a record that is deleted too early lets its change commit again.
func (s *sweep) withoutJob(ctx context.Context, keys []string) ([]string, error) {
	byJob := map[string][]string{}
	for _, key := range keys {
		if job, ok := jobOf(key); ok {
			byJob[job.String()] = append(byJob[job.String()], key)
		}
	}
	known, err := s.client.KnownJobs(ctx, slices.Collect(maps.Keys(byJob))...)
	if err != nil {
		return nil, err
	}
	if known.ClusterId != s.cluster || known.Namespace != s.namespace {
		return nil, fmt.Errorf("cluster %s has answered in place of %s", known.ClusterId, s.cluster)
	}
	for _, job := range known.Jobs {
		delete(byJob, job.Id)
	}
	return slices.Concat(slices.Collect(maps.Values(byJob))...), nil
}

// delete spares the records that are in use, or have changed lately.
func (s *sweep) delete(ctx context.Context, tx *sql.Tx, keys []string) (sql.Result, error) {
	list, err := json.Marshal(keys)
	if err != nil {
		return nil, err
	}
	return tx.ExecContext(ctx, `
DELETE FROM `+s.table+` WHERE key = ANY (ARRAY(
	SELECT key FROM `+s.table+`
	WHERE key = ANY (ARRAY(SELECT json_array_elements_text($4::text::json)))
		AND cluster = $1 AND namespace = $2 AND updated_at < now() - make_interval(secs => $3)
	FOR UPDATE SKIP LOCKED))`, s.cluster, s.namespace, minRecordAge.Seconds(), string(list))
}
