package outbox

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"

	"github.com/oklog/ulid/v2"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/txtracker"
)

// A record is the row of one idempotency key. With one row for all of a key's changes, its attempts
// and its compensation meet at one lock, whatever names they use.
//
// Every statement on a record is an upsert. Under SERIALIZABLE, a SELECT or an UPDATE takes
// predicate locks on index pages, and transactions of neighboring keys would abort each other.

// TransactSchema returns the SQL statements that create the table of [Transact] and [Compensate],
// and its index, if they do not exist. The table's name is Config.Table followed by "_commits".
func (o *Outbox) TransactSchema() string {
	return `CREATE TABLE IF NOT EXISTS ` + o.commits + ` (
	key        text COLLATE "C" PRIMARY KEY, -- sdk.Key, which starts with the job's ID
	cluster    text COLLATE "C" NOT NULL,    -- the first writer's; only the chore reads it
	namespace  text COLLATE "C" NOT NULL,    -- likewise
	changes    text NOT NULL DEFAULT '[]',   -- JSON: [{"name", "sum", "result"}], oldest first
	claims     integer NOT NULL DEFAULT 0,   -- 0, unless a function has committed the transaction itself
	voided     integer NOT NULL DEFAULT 0,
	created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
	updated_at timestamptz NOT NULL DEFAULT clock_timestamp()
);
CREATE INDEX IF NOT EXISTS ` + o.commitsIndex + ` ON ` + o.commits + ` (cluster, namespace, created_at, key);
`
}

// Limits of a record, which each call reads and writes as a whole.
const (
	maxChanges     = 1000
	maxRecordBytes = 4 << 20
	maxNameBytes   = 255
)

// change is one committed call of Transact.
type change struct {
	Name   string          `json:"name"`
	Sum    string          `json:"sum"`    // of the input
	Result json.RawMessage `json:"result"` // sealed with the worker's codec
}

// record is a row as the transaction that has locked it sees it.
type record struct {
	key     string
	changes []change
	claims  int
	voided  int
	scope   scope // in which it was locked
}

// scope has the settings that decide which table a statement finds, and what it may do there. The
// application's function may change them with SET LOCAL, to select a tenant.
type scope struct{ role, searchPath string }

// enter selects s for the rest of the transaction, and returns the scope that it replaces. That
// takes a statement of its own, because PostgreSQL checks privileges before it runs one.
func (s scope) enter(ctx context.Context, tx driverTx) (previous scope, err error) {
	err = tx.queryRow(ctx, `
SELECT r, p, set_config('role', $1, true), set_config('search_path', $2, true)
FROM current_setting('role') AS r, current_setting('search_path') AS p`,
		s.role, s.searchPath).Scan(&previous.role, &previous.searchPath, new(string), new(string))
	return previous, err
}

// returning ends the statements that lock a record. It also limits how long a frozen worker keeps
// its locks, which so costs no round trip. The setting ends with the transaction.
var returning = fmt.Sprintf(`
RETURNING key, changes, claims, voided, current_setting('role'), current_setting('search_path'),
	set_config('idle_in_transaction_session_timeout', '%d', true)`,
	defaultLease.Milliseconds())

// claimRecord locks the task's record. It waits for a transaction that holds the record.
func (o *Outbox) claimRecord(ctx context.Context, tx driverTx, task txtracker.Task) (record, error) {
	return readRecord(tx.queryRow(ctx, `
INSERT INTO `+o.commits+` AS t (key, cluster, namespace, claims) VALUES ($1, $2, $3, 1)
ON CONFLICT (key) DO UPDATE SET claims = t.claims + 1`+returning, task.Key, task.Cluster, task.Namespace))
}

// voidRecord is claimRecord for a key that is compensated.
func (o *Outbox) voidRecord(ctx context.Context, tx driverTx, task txtracker.Task, key string) (record, error) {
	return readRecord(tx.queryRow(ctx, `
INSERT INTO `+o.commits+` AS t (key, cluster, namespace, claims, voided) VALUES ($1, $2, $3, 0, 1)
ON CONFLICT (key) DO UPDATE
SET claims = t.claims + (t.changes <> '[]')::int, voided = t.voided + 1, updated_at = clock_timestamp()`+returning,
		key, task.Cluster, task.Namespace))
}

func readRecord(row pgxRow) (record, error) {
	var r record
	var changes, timeout string
	err := row.Scan(&r.key, &changes, &r.claims, &r.voided, &r.scope.role, &r.scope.searchPath, &timeout)
	if sqlState(err) == undefinedTable {
		return r, fmt.Errorf("%w; create the table with the SQL that Outbox.TransactSchema returns", err)
	}
	if err != nil {
		return r, err
	}
	if err := json.Unmarshal([]byte(changes), &r.changes); err != nil {
		return r, fmt.Errorf("the record is damaged: %w", err)
	}
	return r, nil
}

// releaseRecord ends a claim after the application's function has returned. It stores changes,
// unless they are nil. A claim that is committed without this step shows that the function has
// ended the transaction itself. It leaves the function's scope in place, for deferred triggers.
func (o *Outbox) releaseRecord(
	ctx context.Context, tx driverTx, task txtracker.Task, r record, changes []change,
) error {
	var doc []byte
	if changes != nil {
		var err error
		if doc, err = json.Marshal(changes); err != nil {
			return err
		}
	}
	if len(doc) > maxRecordBytes {
		return sdk.Permanent(fmt.Errorf("%w: the results under the key have %d bytes and the limit is %d; "+
			"return a reference to the data", sdk.ErrTooLarge, len(doc), maxRecordBytes))
	}
	app, err := r.scope.enter(ctx, tx)
	if err != nil {
		return err
	}
	// After a ROLLBACK statement of the function, the claim is gone, and this statement commits by
	// itself. It must then not record a change.
	var held bool
	err = tx.queryRow(ctx, `
INSERT INTO `+o.commits+` AS t (key, cluster, namespace) VALUES ($1, $2, $3)
ON CONFLICT (key) DO UPDATE
SET changes = CASE WHEN t.claims = 1 AND $4::text <> '' THEN $4 ELSE t.changes END,
	claims = 0, updated_at = clock_timestamp()
RETURNING CASE WHEN $4 = '' THEN voided > 0 ELSE changes = $4 END,
	set_config('role', $5, true), set_config('search_path', $6, true)`,
		r.key, task.Cluster, task.Namespace, string(doc), app.role, app.searchPath,
	).Scan(&held, new(string), new(string))
	if err == nil && !held {
		return invalid("the function has rolled back the transaction; return an error instead")
	}
	return err
}

// hasStepChanges reports whether key is that of a durable function whose steps have changes that
// are not compensated. Their keys continue with # or @.
func (o *Outbox) hasStepChanges(ctx context.Context, tx driverTx, key string) (has bool, err error) {
	err = tx.queryRow(ctx, `
SELECT EXISTS (SELECT FROM `+o.commits+`
	WHERE ((key > $1 AND key < $2) OR (key > $3 AND key < $4)) AND voided = 0 AND changes <> '[]')`,
		key+"#", key+"$", key+"@", key+"A").Scan(&has)
	return has, err
}

// jobOf returns the ID of the job that a key belongs to. ok is false if it is not a task's key.
func jobOf(key string) (job ulid.ULID, ok bool) {
	id, _, found := strings.Cut(key, "/")
	job, err := ulid.ParseStrict(id)
	return job, found && err == nil
}
