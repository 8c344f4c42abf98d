// Package store (example) is the shop's PostgreSQL database. Its payments table stands in for a
// payment provider.
package store

import (
	"context"
	"database/sql"
	"os"

	_ "github.com/jackc/pgx/v5/stdlib" // the driver

	"github.com/fanfold/fanfold/docs/examples/shop/jobs"
)

// Schema creates the shop's tables.
const Schema = `
CREATE TABLE IF NOT EXISTS orders (
	id text PRIMARY KEY, tenant text NOT NULL, cents integer NOT NULL CHECK (cents > 0),
	job text NOT NULL, shipped boolean NOT NULL DEFAULT false);
CREATE TABLE IF NOT EXISTS payments (key text PRIMARY KEY, order_id text NOT NULL, cents integer NOT NULL);
CREATE TABLE IF NOT EXISTS invoices (tenant text PRIMARY KEY, cents bigint NOT NULL);
`

// Store implements the dependencies of the handlers.
type Store struct{ *sql.DB }

// Open opens the database that DATABASE_URL names.
func Open() (Store, error) {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err == nil {
		db.SetMaxOpenConns(10)
		db.SetMaxIdleConns(10)
	}
	return Store{db}, err
}

func (s Store) exec(ctx context.Context, query string, args ...any) error {
	_, err := s.ExecContext(ctx, query, args...)
	return err
}

// Charge records one payment for each key.
func (s Store) Charge(ctx context.Context, key string, order jobs.Order) error {
	return s.exec(ctx, `INSERT INTO payments VALUES ($1, $2, $3) ON CONFLICT DO NOTHING`, key, order.ID, order.Cents)
}

// Refund zeroes a payment, and keeps its key so that a late charge has no effect.
func (s Store) Refund(ctx context.Context, key string) error {
	return s.exec(ctx, `INSERT INTO payments VALUES ($1, '', 0) ON CONFLICT (key) DO UPDATE SET cents = 0`, key)
}

// Ship marks an order as shipped.
func (s Store) Ship(ctx context.Context, order jobs.Order) error {
	return s.exec(ctx, `UPDATE orders SET shipped = true WHERE id = $1`, order.ID)
}

// Invoice recomputes a tenant's total.
func (s Store) Invoice(ctx context.Context, tenant string) error {
	return s.exec(ctx, `INSERT INTO invoices SELECT $1, coalesce(sum(cents), 0) FROM orders WHERE tenant = $1 AND shipped
ON CONFLICT (tenant) DO UPDATE SET cents = excluded.cents`, tenant)
}

// Tenants lists the tenants that have orders.
func (s Store) Tenants(ctx context.Context) (all []string, err error) {
	rows, err := s.QueryContext(ctx, `SELECT DISTINCT tenant FROM orders`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var tenant string
		if err := rows.Scan(&tenant); err != nil {
			return nil, err
		}
		all = append(all, tenant)
	}
	return all, rows.Err()
}
