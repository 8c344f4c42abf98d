package outbox

import (
	"context"
	"database/sql"
	"errors"
	"reflect"
)

// The interfaces for pgx name none of its types, so that this package imports no driver. Go infers
// the type arguments.
type (
	// pgxDB is satisfied by a pool or a connection. A pgx.Tx has no BeginTx, so a savepoint cannot
	// pass for a commit.
	pgxDB[Tx, Options any] interface {
		BeginTx(context.Context, Options) (Tx, error)
	}
	pgxTx[Row pgxRow] interface {
		QueryRow(ctx context.Context, sql string, args ...any) Row
		Commit(context.Context) error
		Rollback(context.Context) error
	}
	pgxRow interface{ Scan(dest ...any) error }
)

// database is a database of either driver. Tx is the transaction that the application's function
// gets.
type database[Tx any] struct {
	identity any   // comparable
	err      error // why it cannot be used
	begin    func(context.Context) (Tx, driverTx, error)
}

// driverTx is a transaction of either driver.
type driverTx struct {
	queryRow func(ctx context.Context, query string, args ...any) pgxRow
	commit   func(context.Context) error
	rollback func(context.Context) error
}

func sqlDatabase(db *sql.DB, opts []sql.TxOptions) database[*sql.Tx] {
	d, options := newDatabase[*sql.Tx](db, opts)
	d.begin = func(ctx context.Context) (*sql.Tx, driverTx, error) {
		tx, err := db.BeginTx(ctx, &options)
		return tx, driverTx{
			queryRow: func(ctx context.Context, query string, args ...any) pgxRow {
				return tx.QueryRowContext(ctx, query, args...)
			},
			commit:   func(context.Context) error { return tx.Commit() },
			rollback: func(context.Context) error { return tx.Rollback() },
		}, err
	}
	return d
}

func pgxDatabase[Tx pgxTx[Row], Row pgxRow, Options any](db pgxDB[Tx, Options], opts []Options) database[Tx] {
	d, options := newDatabase[Tx](db, opts)
	d.begin = func(ctx context.Context) (Tx, driverTx, error) {
		tx, err := db.BeginTx(ctx, options)
		if err != nil {
			return tx, driverTx{}, err
		}
		return tx, driverTx{
			queryRow: func(ctx context.Context, query string, args ...any) pgxRow {
				return tx.QueryRow(ctx, query, args...)
			},
			commit:   tx.Commit,
			rollback: tx.Rollback,
		}, nil
	}
	return d
}

// newDatabase returns a database without begin, and the options of its transactions.
func newDatabase[Tx, Options any](handle any, opts []Options) (d database[Tx], options Options) {
	switch v := reflect.ValueOf(handle); {
	case handle == nil || (v.Kind() == reflect.Pointer && v.IsNil()):
		d.err = invalid("the database is nil")
	case len(opts) > 1:
		d.err = invalid("pass at most one set of transaction options")
	case v.Comparable():
		d.identity = handle
	default: // an application's wrapper around a pool
		d.identity = v.Type()
	}
	if len(opts) > 0 {
		options = opts[0]
	}
	return d, options
}

// SQLSTATE codes.
const (
	serializationFailure = "40001"
	deadlockDetected     = "40P01"
	undefinedTable       = "42P01"
	constraintViolations = "23" // the class
)

// sqlState returns the code of an error from the server, or "".
func sqlState(err error) string {
	var coded interface{ SQLState() string }
	if errors.As(err, &coded) {
		return coded.SQLState()
	}
	return ""
}

// wasEnded reports whether a rollback has failed because the transaction had already been ended.
// pgx.ErrTxClosed can only be recognized by its text.
func wasEnded(err error) bool {
	return errors.Is(err, sql.ErrTxDone) || (err != nil && err.Error() == "tx is closed")
}
