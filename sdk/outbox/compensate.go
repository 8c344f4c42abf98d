package outbox

import (
	"context"
	"database/sql"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/private"
	"github.com/fanfold/fanfold/sdk/internal/worker"
	"github.com/fanfold/fanfold/sdk/outbox/internal/fieldcompat"
)

// Compensate reverses, once, the changes that [Transact] has committed under an idempotency key.
// key is [sdk.Undo.Key], or the one from durable.CompensateWithKey. In one transaction, Compensate
// voids the key, so that a late attempt commits nothing, and calls fn with the name and the result
// of each change, newest first. committed reports whether there was a change. A repeated attempt
// returns the same value, and does not call fn.
//
// A result that has data for which Out has no field is a permanent error, because fn would reverse
// only part of the change. If the results have different types, let Out be json.RawMessage.
//
// It returns a permanent [sdk.ErrInvalid] for the caller's own key, for that of a durable function
// whose steps have changes, and for a key that the attempt has already compensated in this
// database. The rules of Transact for ctx, fn and opts apply.
func Compensate[Out any](
	ctx context.Context, o *Outbox, db *sql.DB, key string,
	fn func(ctx context.Context, tx *sql.Tx, name string, result Out) error, opts ...sql.TxOptions,
) (committed bool, err error) {
	return compensate(ctx, o, sqlDatabase(db, opts), key, fn)
}

// CompensatePgx is [Compensate] for a pgx pool or connection. fn receives a pgx.Tx, and opts is a
// pgx.TxOptions.
func CompensatePgx[Out any, Tx pgxTx[Row], Row pgxRow, Options any](
	ctx context.Context, o *Outbox, db pgxDB[Tx, Options], key string,
	fn func(ctx context.Context, tx Tx, name string, result Out) error, opts ...Options,
) (committed bool, err error) {
	return compensate(ctx, o, pgxDatabase(db, opts), key, fn)
}

// compensateCall is one call of Compensate.
type compensateCall[Out, Tx any] struct {
	call[Tx]
	key       string
	submitted time.Time // of the key's job, by its ID
	job       string
	fn        func(context.Context, Tx, string, Out) error
	committed bool
}

// voidedKey is a member of txtracker.Attempt.Finished. A task may have committed in several
// databases, and its compensation then voids the key in each.
type voidedKey struct {
	database   any
	table, key string
}

func compensate[Out, Tx any](
	ctx context.Context, o *Outbox, db database[Tx], key string, fn func(context.Context, Tx, string, Out) error,
) (bool, error) {
	job, ok := jobOf(key)
	c := &compensateCall[Out, Tx]{key: key, submitted: job.Timestamp(), job: job.String(), fn: fn}
	c.call = call[Tx]{box: o, db: db, what: fmt.Sprintf("compensate %.600q", key)}
	if !ok {
		return false, c.wrap(invalid("this is not the idempotency key of a task; pass Undo.Key"))
	}
	if err := c.enter(ctx); err != nil {
		return false, c.wrap(err)
	}
	defer c.leave()
	if key == c.task.Key { // it would find no change, and report success
		return false, c.wrap(invalid("this is the caller's own key; pass Undo.Key"))
	}
	voided := voidedKey{database: db.identity, table: o.commits, key: key}
	if _, again := c.task.Attempt.Finished.Load(voided); again {
		return false, c.wrap(invalid("this attempt has already compensated the key; one call reverses all its changes"))
	}
	if err := c.run(ctx, c.work); err != nil {
		return false, err
	}
	c.task.Attempt.Finished.Store(voided, true)
	return c.committed, nil
}

func (c *compensateCall[Out, Tx]) work(ctx context.Context, app Tx, tx driverTx) error {
	r, err := c.box.voidRecord(ctx, tx, c.task, c.key)
	if err != nil {
		return c.wrap(err)
	}
	c.committed = len(r.changes) > 0
	ownClaims := min(len(r.changes), 1) // voidRecord claims only a record that has changes
	switch {
	case r.claims > ownClaims:
		return c.strayClaim(c.key)
	case r.voided > 1: // an earlier attempt has reversed the changes
		return c.wrap(c.box.releaseRecord(ctx, tx, c.task, r, nil))
	case !c.committed:
		return c.wrap(c.checkNoChange(ctx, tx))
	}
	for _, recorded := range slices.Backward(r.changes) {
		result, err := c.decode(ctx, recorded)
		if err != nil {
			return c.wrap(fmt.Errorf("change %q: %w", recorded.Name, err))
		}
		if err := c.fn(ctx, app, recorded.Name, result); err != nil {
			return err
		}
	}
	return c.wrap(c.box.releaseRecord(ctx, tx, c.task, r, nil))
}

// checkNoChange returns an error if an empty record does not prove that there is nothing to
// reverse.
func (c *compensateCall[Out, Tx]) checkNoChange(ctx context.Context, tx driverTx) error {
	inSteps, err := c.box.hasStepChanges(ctx, tx, c.key)
	if err != nil {
		return err
	}
	if inSteps {
		return invalid("this is the key of a durable function, whose steps have committed under their own keys; " +
			"compensate each step with durable.CompensateWithKey")
	}
	if time.Since(c.submitted) <= minRecordAge {
		return nil
	}
	// A compensation that was stuck can outlive its job, and so the record.
	known, err := worker.KnowsJob(ctx, c.job)
	if err != nil || known {
		return err
	}
	return sdk.Permanent(fmt.Errorf("%w: the key's job is gone, and its record may have been deleted: "+
		"check the data, and reverse the change by hand", sdk.ErrConflict))
}

func (c *compensateCall[Out, Tx]) decode(ctx context.Context, recorded change) (result Out, err error) {
	doc, err := private.Of(sdk.ClientOf(ctx)).Unseal(recorded.Result)
	if err != nil {
		return result, err // another worker may have the key
	}
	if result, err = decodeResult[Out](ctx, doc); err != nil {
		return result, sdk.Permanent(err)
	}
	t := reflect.TypeFor[Out]()
	if err := fieldcompat.CheckNoneLost(doc, t); err != nil {
		return result, sdk.Permanent(&sdk.CodecError{What: "result", Type: t.String(), Err: err})
	}
	return result, nil
}
