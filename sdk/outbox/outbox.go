// Package outbox enqueues jobs inside a PostgreSQL transaction (the transactional outbox pattern).
// [Enqueue] writes a row in the caller's transaction, and a relay creates exactly one job for each
// committed row. The package imports no database driver.
//
//	box, err := outbox.New(client, outbox.Config{})
//	_, err = db.ExecContext(ctx, box.Schema())             // in a migration
//	id, err := outbox.Enqueue(ctx, box, tx, SendMail, mail) // in a request
//	err = box.Relay(ctx, db, outbox.RelayConfig{})         // in one or more processes
//
// A row holds the complete submission, including its graph, options, ID and idempotency key, so a
// relay needs no task declarations and a deploy does not change what it submits.
//
// In the other direction, [Store.Task] declares a task that commits a database change once, however
// often it runs, and the compensation that reverses the change in a saga. It needs no relay.
//
//	_, err = db.ExecContext(ctx, box.TransactSchema()) // in a migration
//	store := &outbox.Store{Outbox: box, DB: db}
//	worker.Register(store.Task("debit", debit, refund))
//
// [Transact] and [Compensate] do the same inside a handler or a step of your own.
package outbox

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"strings"
	"sync"

	"google.golang.org/protobuf/proto"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/private"
)

// Config configures an [Outbox]. The zero value of each field selects its default.
type Config struct {
	// Table is the table's name, optionally with a schema: lowercase letters, digits and
	// underscores, at most 50 for the name. Default "fanfold_outbox".
	Table string
}

// Outbox is an outbox table, restricted to the rows of its client's namespace. It is safe for
// concurrent use.
type Outbox struct {
	client    *sdk.Client
	namespace string
	table     string // quoted
	index     string // quoted
	insert    string

	commits      string    // the table of Transact, quoted
	commitsIndex string    // quoted
	chores       *sync.Map // *sdk.Chore by *sql.DB
}

var tableName = regexp.MustCompile(`^(?:[a-z_][a-z0-9_]{0,62}\.)?([a-z_][a-z0-9_]{0,49})$`)

// New returns an outbox. It contacts neither the database nor the cluster. The client's namespace,
// codec and OnSubmit interceptors apply when a job is enqueued.
func New(client *sdk.Client, cfg Config) (*Outbox, error) {
	if client == nil {
		return nil, errors.New("outbox: the client is nil")
	}
	name := cmp.Or(cfg.Table, "fanfold_outbox")
	m := tableName.FindStringSubmatch(name)
	if m == nil {
		return nil, fmt.Errorf("outbox: invalid table %q: use name or schema.name, with lowercase letters, digits and underscores", name)
	}
	table := quote(name)
	return &Outbox{
		client: client, namespace: private.Of(client).Namespace(), table: table, index: `"` + m[1] + `_due"`,
		insert: `INSERT INTO ` + table + ` (id, namespace, name, job) VALUES ($1, $2, $3, $4)`,

		commits: quote(name + "_commits"), commitsIndex: quote(m[1] + "_commits_age"), chores: new(sync.Map),
	}, nil
}

// quote quotes a name that matches tableName.
func quote(name string) string { return `"` + strings.Replace(name, ".", `"."`, 1) + `"` }

// Schema returns the SQL statements that create the table and its index if they do not exist.
func (o *Outbox) Schema() string {
	return `CREATE TABLE IF NOT EXISTS ` + o.table + ` (
	id         text COLLATE "C" PRIMARY KEY, -- the job's ID
	namespace  text COLLATE "C" NOT NULL,
	name       text NOT NULL,                -- the task or workflow
	job        bytea NOT NULL,               -- a fanfold.v1.Job message
	created_at timestamptz NOT NULL DEFAULT clock_timestamp(),
	due_at     timestamptz NOT NULL DEFAULT clock_timestamp(), -- when a relay may claim the row
	claims     integer NOT NULL DEFAULT 0,
	sent_at    timestamptz,                  -- the first claim that may have created the job
	set_aside  text,                         -- NULL, 'rejected' or 'unknown'
	error      text
) WITH (autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 5000);
CREATE INDEX IF NOT EXISTS ` + o.index + ` ON ` + o.table + ` (namespace, due_at) WHERE set_aside IS NULL;
`
}

// maxRowBytes limits an encoded job, so that a relay can upload it within one claim.
const maxRowBytes = 16 << 20

// Enqueue writes a job to the outbox in tx and returns its ID. The job is created soon after tx
// commits, and never if tx rolls back. Enqueue does not contact the cluster.
//
// It takes the options of Submit except [sdk.JobID]. [sdk.RunIn] counts from when the relay submits
// the job. If [sdk.JobKey] or a unique key resolves the row to an existing job, no job has the
// returned ID. An encoded job may have 16 MiB.
//
// Jobs are created in no particular order. So a unique key with the policy [sdk.Wait] is an
// [sdk.ErrInvalid], unless it is a lock: one with a SharedScope.
func Enqueue[In, Out any](
	ctx context.Context, o *Outbox, tx *sql.Tx, unit sdk.Submittable[In, Out], in In, opts ...sdk.SubmitOption,
) (id string, err error) {
	return o.enqueue(ctx, unit, unit.Name(), in, opts, func(args ...any) error {
		_, err := tx.ExecContext(ctx, o.insert, args...)
		return err
	})
}

// PgxTx is satisfied by pgx.Tx. It requires Rollback so that passing a pool or a connection, which
// would write the job outside the transaction, does not compile.
type PgxTx[Tag any] interface {
	Exec(ctx context.Context, sql string, args ...any) (Tag, error)
	Rollback(ctx context.Context) error
}

// EnqueuePgx is [Enqueue] for a pgx transaction.
func EnqueuePgx[In, Out, Tag any](
	ctx context.Context, o *Outbox, tx PgxTx[Tag], unit sdk.Submittable[In, Out], in In, opts ...sdk.SubmitOption,
) (id string, err error) {
	return o.enqueue(ctx, unit, unit.Name(), in, opts, func(args ...any) error {
		_, err := tx.Exec(ctx, o.insert, args...)
		return err
	})
}

func (o *Outbox) enqueue(
	ctx context.Context, unit sdk.Registrable, name string, in any, opts []sdk.SubmitOption, insert func(...any) error,
) (string, error) {
	job, err := private.Of(o.client).Encode(ctx, unit, in, opts)
	if key := job.GetOptions().GetUnique(); key.GetOnConflict() == string(sdk.Wait) && key.GetSharedScope() == "" {
		err = fmt.Errorf("%w: the policy Wait promises an order, which the outbox does not keep: "+
			"if the jobs must only run one at a time, set UniqueConfig.SharedScope in every submitter; "+
			"if they need an order, number the changes in a table, and let each job apply all pending ones",
			sdk.ErrInvalid)
	}
	var data []byte
	if err == nil {
		data, err = proto.Marshal(job)
	}
	if err == nil && len(data) > maxRowBytes {
		err = fmt.Errorf("%w: the job has %d bytes and the limit is %d; pass a reference to the data", sdk.ErrTooLarge, len(data), maxRowBytes)
	}
	if err == nil {
		err = insert(job.Id, o.namespace, name, data)
	}
	if err != nil {
		return "", fmt.Errorf("outbox: enqueue %s: %w", name, err)
	}
	return job.Id, nil
}
