package outbox

import (
	"context"
	"database/sql"
	"fmt"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// Reason says why a row was set aside.
type Reason string

const (
	// Rejected means that the cluster rejected the job, for example for an invalid option or a
	// conflicting key.
	Rejected Reason = "rejected"
	// Unknown means that the job may have been created and purged, and that its idempotency key is
	// too old to tell. Submitting it again could run it twice.
	Unknown Reason = "unknown"
)

// Row is a row that was set aside. It stays in the table until it is retried or discarded.
type Row struct {
	ID      string // the job's ID
	Name    string // the task or workflow
	Created time.Time
	Reason  Reason
	Error   string
}

// SetAside returns the oldest 1,000 rows that were set aside.
func (o *Outbox) SetAside(ctx context.Context, db *sql.DB) (all []Row, err error) {
	all, err = transact(ctx, db, defaultLease, func(tx *sql.Tx) ([]Row, error) { return o.listSetAside(ctx, tx) })
	if err != nil {
		return nil, fmt.Errorf("outbox: list rows: %w", err)
	}
	return all, nil
}

func (o *Outbox) listSetAside(ctx context.Context, tx *sql.Tx) (all []Row, err error) {
	rows, err := tx.QueryContext(ctx, `SELECT id, name, created_at, set_aside, coalesce(error, '') FROM `+o.table+`
WHERE namespace = $1 AND set_aside IS NOT NULL ORDER BY id LIMIT 1000`, o.namespace)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var r Row
		if err := rows.Scan(&r.ID, &r.Name, &r.Created, &r.Reason, &r.Error); err != nil {
			return nil, err
		}
		all = append(all, r)
	}
	return all, rows.Err()
}

// Retry returns a row that was set aside to the relays. If its reason is [Unknown], the job may run
// a second time. It returns [sdk.ErrNotFound] if no such row is set aside.
func (o *Outbox) Retry(ctx context.Context, db *sql.DB, id string) error {
	return o.resolve(ctx, db, "retry", id, `UPDATE `+o.table+` SET set_aside = NULL, error = NULL, due_at = now(),
	sent_at = CASE WHEN set_aside = 'unknown' THEN NULL ELSE sent_at END`)
}

// Discard deletes a row that was set aside. It returns [sdk.ErrNotFound] if there is no such row.
func (o *Outbox) Discard(ctx context.Context, db *sql.DB, id string) error {
	return o.resolve(ctx, db, "discard", id, `DELETE FROM `+o.table)
}

func (o *Outbox) resolve(ctx context.Context, db *sql.DB, verb, id, statement string) error {
	statement += ` WHERE id = $1 AND namespace = $2 AND set_aside IS NOT NULL`
	n, err := transact(ctx, db, defaultLease, func(tx *sql.Tx) (int64, error) {
		res, err := tx.ExecContext(ctx, statement, id, o.namespace)
		if err != nil {
			return 0, err
		}
		return res.RowsAffected()
	})
	if err == nil && n == 0 {
		err = fmt.Errorf("%w: no row with this ID is set aside", sdk.ErrNotFound)
	}
	if err != nil {
		return fmt.Errorf("outbox: %s %q: %w", verb, id, err)
	}
	return nil
}
