package outbox

import (
	"context"
	"database/sql"
	"encoding/json"
	"fmt"
	"strings"
	"time"
)

// Lists are passed to PostgreSQL as JSON text, because drivers disagree about arrays.

// A claim takes at most this many rows, and stops at the row that exceeds this many bytes.
const (
	claimRows  = 1000
	claimBytes = 4 << 20
)

// safeWindow is how long a row may be resubmitted after it may have created its job. The cluster
// remembers an idempotency key for 24 hours; the last hour is a margin for clocks and delays.
const safeWindow = 23 * time.Hour

// claimed is a row that a relay holds, and what the relay has decided about it.
type claimed struct {
	ID       string  `json:"id"`
	Claims   int     `json:"claims"` // fences the update against a relay that took the row over
	Unsent   bool    `json:"unsent"` // no claim can have created the job
	SetAside Reason  `json:"set_aside,omitempty"`
	Error    string  `json:"error"`
	Delay    float64 `json:"delay"` // seconds until the next claim

	name    string
	job     []byte
	created time.Time
	expired bool // the idempotency key may have been forgotten
}

func (c *claimed) fail(reason Reason, err error) {
	text := err.Error()
	c.SetAside, c.Error = reason, strings.ToValidUTF8(strings.ReplaceAll(text[:min(len(text), 4096)], "\x00", ""), "")
}

// transact calls run in a READ COMMITTED transaction, whatever the database's default is.
//
// At a stricter level, relays that meet at a row fail with a serialization error, and under
// SERIALIZABLE even a poll that finds nothing can abort an application's transaction. The level is
// set for the transaction, because the session belongs to the application, and behind a pooler to
// other clients too.
//
// Unlike a single statement, a transaction keeps its row locks if its client freezes or vanishes
// before the commit, and relays skip locked rows. So the server ends it after maxIdle.
func transact[T any](ctx context.Context, db *sql.DB, maxIdle time.Duration, run func(*sql.Tx) (T, error)) (T, error) {
	var none T
	tx, err := db.BeginTx(ctx, &sql.TxOptions{Isolation: sql.LevelReadCommitted})
	if err != nil {
		return none, err
	}
	defer tx.Rollback()
	limit := fmt.Sprintf("SET LOCAL idle_in_transaction_session_timeout = %d", maxIdle.Milliseconds())
	if _, err := tx.ExecContext(ctx, limit); err != nil {
		return none, err
	}
	result, err := run(tx)
	if err != nil {
		return none, err
	}
	if err := tx.Commit(); err != nil {
		return none, err
	}
	return result, nil
}

// claim leases due rows. tx must commit sent_at before anything is submitted: a relay that held row
// locks instead would leave no trace of its attempt when it crashed.
func (o *Outbox) claim(ctx context.Context, tx *sql.Tx, lease time.Duration) (all []*claimed, err error) {
	rows, err := tx.QueryContext(ctx, `
WITH due AS (
	SELECT id, due_at, octet_length(job) AS size FROM `+o.table+`
	WHERE namespace = $1 AND set_aside IS NULL AND due_at <= now()
	ORDER BY due_at LIMIT $2 FOR UPDATE SKIP LOCKED
), sized AS (
	SELECT id, sum(size) OVER (ORDER BY due_at, id) - size AS preceding_bytes FROM due
), claimed AS (
	UPDATE `+o.table+`
	SET claims = claims + 1, sent_at = coalesce(sent_at, now()), due_at = now() + make_interval(secs => $4)
	WHERE id = ANY (ARRAY(SELECT id FROM sized WHERE preceding_bytes < $3))
	RETURNING id, name, job, created_at, claims, sent_at = now(), sent_at < now() - make_interval(secs => $5)
)
SELECT * FROM claimed ORDER BY created_at, id`, o.namespace, claimRows, claimBytes, lease.Seconds(), safeWindow.Seconds())
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		c := new(claimed)
		if err := rows.Scan(&c.ID, &c.name, &c.job, &c.created, &c.Claims, &c.Unsent, &c.expired); err != nil {
			return nil, err
		}
		all = append(all, c)
	}
	return all, rows.Err()
}

// remove deletes rows whose jobs were created.
func (o *Outbox) remove(ctx context.Context, tx *sql.Tx, ids []string) error {
	list, err := json.Marshal(ids)
	if err != nil {
		return err
	}
	_, err = tx.ExecContext(ctx, `DELETE FROM `+o.table+` WHERE id = ANY (ARRAY(SELECT json_array_elements_text($1::text::json)))`, string(list))
	return err
}

// release records the failures of rows. It returns the IDs of those that this relay still held.
func (o *Outbox) release(ctx context.Context, tx *sql.Tx, failed []*claimed) (map[string]bool, error) {
	list, err := json.Marshal(failed)
	if err != nil {
		return nil, err
	}
	rows, err := tx.QueryContext(ctx, `
UPDATE `+o.table+` AS t
SET set_aside = f.set_aside, error = f.error, due_at = now() + make_interval(secs => f.delay),
	sent_at = CASE WHEN f.unsent THEN NULL ELSE t.sent_at END
FROM json_to_recordset($1::text::json) AS f (id text, claims integer, unsent boolean, set_aside text, error text, delay float8)
WHERE t.id = f.id AND t.claims = f.claims
RETURNING t.id`, string(list))
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	held := map[string]bool{}
	for rows.Next() {
		var id string
		if err := rows.Scan(&id); err != nil {
			return nil, err
		}
		held[id] = true
	}
	return held, rows.Err()
}
