package outbox

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/internal/jsontype"
	"github.com/fanfold/fanfold/sdk/internal/lossy"
	"github.com/fanfold/fanfold/sdk/internal/private"
	"github.com/fanfold/fanfold/sdk/internal/worker"
	"github.com/fanfold/fanfold/sdk/outbox/internal/fieldcompat"
)

// sdkInternals has the functions that package sdk hides from applications.
var sdkInternals = private.StaticOf[sdk.Client]()

// Transact commits a database change once, however often its task runs. It calls fn in a
// transaction, and records fn's result under the task's idempotency key ([sdk.Key]) in the same
// transaction. A repeated attempt gets that result, and does not call fn. ctx is the context of a
// task, a map item or a step of a durable function. [Outbox.TransactSchema] creates the table.
//
// No attempt succeeds before the database has confirmed the commit, by its synchronous standbys if
// it has any. If ctx ends during the commit, the error is retryable, and the next attempt settles
// the outcome.
//
// name identifies the change within its task or step, and has 1 to 255 bytes. A task that
// snoozes keeps its key, so it needs a new name for each further change. in must hold all data
// that the change depends on, and be the same in every attempt. If the name has committed with
// another input, or [Compensate] has voided the key, Transact commits nothing and returns a
// permanent error that matches [sdk.ErrConflict]. In a step, that also holds the job. Reusing a
// name within an attempt, and nested or concurrent calls on one database, return a permanent
// [sdk.ErrInvalid]. A key may have 1,000 changes with 4 MiB of results ([sdk.ErrTooLarge]).
//
// fn must use only the transaction that it is given, and must not end it. It may select a role or a
// search path with SET LOCAL. An error of fn rolls everything back, and is returned unchanged.
// After a serialization failure or a deadlock, fn is called again, up to 10 times in all.
// PostgreSQL ends a transaction that is idle for 15 s. opts is at most one value; without it, the
// database's default isolation level applies.
func Transact[In, Out any](
	ctx context.Context, o *Outbox, db *sql.DB, name string, in In,
	fn func(context.Context, *sql.Tx, In) (Out, error), opts ...sql.TxOptions,
) (Out, error) {
	c := &transactCall[In, Out, *sql.Tx]{name: name, in: in, fn: fn}
	return c.transact(ctx, o, sqlDatabase(db, opts))
}

// TransactPgx is [Transact] for a pgx pool or connection. fn receives a pgx.Tx, and opts is a
// pgx.TxOptions.
func TransactPgx[In, Out any, Tx pgxTx[Row], Row pgxRow, Options any](
	ctx context.Context, o *Outbox, db pgxDB[Tx, Options], name string, in In,
	fn func(context.Context, Tx, In) (Out, error), opts ...Options,
) (Out, error) {
	c := &transactCall[In, Out, Tx]{name: name, in: in, fn: fn}
	return c.transact(ctx, o, pgxDatabase(db, opts))
}

// transactCall is one call of Transact.
type transactCall[In, Out, Tx any] struct {
	call[Tx]
	name string
	in   In
	sum  string // of in
	fn   func(context.Context, Tx, In) (Out, error)
	out  Out

	sole   bool // the task makes no other change, as with Store.Task
	called bool // fn has run in an earlier try
}

// usedName is a member of txtracker.Attempt.Finished.
type usedName string

func (c *transactCall[In, Out, Tx]) transact(ctx context.Context, o *Outbox, db database[Tx]) (Out, error) {
	var none Out
	c.call = call[Tx]{box: o, db: db, what: fmt.Sprintf("transact %.255q", c.name)}
	if err := c.prepare(); err != nil {
		return none, c.wrap(err)
	}
	if err := c.enter(ctx); err != nil {
		return none, c.wrap(err)
	}
	defer c.leave()
	attempt := c.task.Attempt
	if err := attempt.Conflict(); err != nil { // a fallback under another name would repeat the change
		return none, err
	}
	if _, used := attempt.Finished.Load(usedName(c.name)); used {
		return none, c.wrap(invalid("this attempt has already used the name; give each change its own"))
	}
	if err := c.run(ctx, c.work); err != nil {
		return none, err
	}
	attempt.Finished.Store(usedName(c.name), true)
	return c.out, nil
}

// prepare checks the arguments and computes the sum.
func (c *transactCall[In, Out, Tx]) prepare() (err error) {
	if c.name == "" || len(c.name) > maxNameBytes || !utf8.ValidString(c.name) {
		return invalid("the name must have 1 to %d bytes of UTF-8", maxNameBytes)
	}
	in := reflect.TypeFor[In]()
	out := reflect.TypeFor[Out]()
	if err := errors.Join(lossy.Check(in), lossy.Check(out)); err != nil {
		return invalid("the input and the result must survive JSON encoding: %v", err)
	}
	// The sum would miss a difference in the input, and a compensation would get only part of the
	// result.
	if lost := append(lossy.Unexported(in), lossy.Unexported(out)...); len(lost) > 0 {
		return invalid(`JSON encoding loses %s: export it, or tag it json:"-"`, strings.Join(lost, ", "))
	}
	if sdkInternals.HasExternal(out) {
		return invalid("the result type %v refers to external data, which could be deleted before the record", out)
	}
	if c.sum, err = fieldcompat.Sum(c.in); err != nil {
		return invalid("input: %v", err)
	}
	return nil
}

func (c *transactCall[In, Out, Tx]) work(ctx context.Context, app Tx, tx driverTx) error {
	key := c.task.Key
	r, err := c.box.claimRecord(ctx, tx, c.task)
	if err != nil {
		return c.wrap(err)
	}
	if r.claims > 1 {
		return c.strayClaim(key)
	}
	if r.voided > 0 {
		return c.conflict("key %s was voided by its compensation, so this attempt commits nothing. "+
			"After a restore or a rewind, list the records whose keys start with the job's ID, "+
			"and submit the work again only if none of them still holds the change", key)
	}
	if len(r.changes) > 0 {
		c.task.Attempt.NoteCommit()
	}
	if at := slices.IndexFunc(r.changes, func(other change) bool { return other.Name == c.name }); at >= 0 {
		if err := c.replay(ctx, r.changes[at]); err != nil {
			return err
		}
		return c.wrap(c.box.releaseRecord(ctx, tx, c.task, r, r.changes))
	}
	if c.sole && len(r.changes) > 0 { // it may be this change under its previous name
		return foreignChange(r.changes[0].Name, c.name)
	}
	if len(r.changes) >= maxChanges {
		return c.wrap(sdk.Permanent(fmt.Errorf("%w: key %s has %d changes, which is the limit; "+
			"make several in one call", sdk.ErrTooLarge, key, maxChanges)))
	}
	if err := c.checkInputIntact(); err != nil {
		return c.wrap(err)
	}
	c.called = true
	out, err := c.fn(ctx, app, c.in)
	if err != nil {
		return err
	}
	result, err := c.encode(ctx, out)
	if err != nil {
		return c.wrap(err)
	}
	changes := append(r.changes, change{Name: c.name, Sum: c.sum, Result: result})
	return c.wrap(c.box.releaseRecord(ctx, tx, c.task, r, changes))
}

// checkInputIntact keeps fn from running again on an input that it has modified, through a slice, map
// or pointer. The rollback has not taken that back. The error is retryable, because the task's next
// attempt decodes the input again.
func (c *transactCall[In, Out, Tx]) checkInputIntact() error {
	if !c.called {
		return nil
	}
	if sum, err := fieldcompat.Sum(c.in); err != nil || sum != c.sum {
		return errors.New("the transaction was aborted, and cannot be repeated in this attempt, because the " +
			"function has modified its input: let it work on a copy")
	}
	return nil
}

// warnIfNotFailed is called when a recorded result is returned. A task that snoozes or is released comes
// back under the same key without having failed, and may then mean another change, such as the next
// instalment. Only its code can tell.
func (c *transactCall[In, Out, Tx]) warnIfNotFailed(ctx context.Context) {
	if info := sdk.Info(ctx); info.Attempt == 1 && info.Crashes == 0 && c.task.Cluster != "" {
		sdk.Log(ctx).Warn("outbox: this task has already committed a change with this name and input, so it is "+
			"not repeated; if the task means another change after each snooze, put a number into the name",
			"name", c.name, "key", c.task.Key)
	}
}

// replay sets the result from the record of an earlier attempt.
func (c *transactCall[In, Out, Tx]) replay(ctx context.Context, recorded change) error {
	if recorded.Sum != c.sum {
		return c.conflict("it has already committed under key %s with another input, and that change stays. "+
			"If the job's input was changed: pause the queue, retry the job, change the input back and resume. "+
			"If the input holds something that each attempt reads or generates, move that into the function, "+
			"and compensate this job", c.task.Key)
	}
	if !c.sole {
		c.warnIfNotFailed(ctx)
	}
	doc, err := private.Of(sdk.ClientOf(ctx)).Unseal(recorded.Result)
	if err != nil {
		return c.wrap(err) // another worker may have the key
	}
	if c.out, err = decodeResult[Out](ctx, doc); err != nil {
		return c.conflict("it has committed under key %s, but %v", c.task.Key, err)
	}
	return nil
}

// encode returns the record of fn's result. The caller gets the decoded record even now, so that
// all attempts see the same value, and a result that no later attempt could read is never
// committed.
func (c *transactCall[In, Out, Tx]) encode(ctx context.Context, out Out) ([]byte, error) {
	t := reflect.TypeFor[Out]()
	doc, err := jsontype.Marshal(t, out)
	if err != nil {
		return nil, sdk.Permanent(&sdk.CodecError{What: "result", Type: t.String(), Err: err})
	}
	if c.out, err = decodeResult[Out](ctx, doc); err != nil {
		return nil, sdk.Permanent(err)
	}
	return worker.Seal(ctx, doc)
}

func decodeResult[Out any](ctx context.Context, doc []byte) (out Out, err error) {
	err = sdkInternals.DecodeValue(ctx, "result", doc, &out)
	return out, err
}
