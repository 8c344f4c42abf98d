// Command web creates the shop's tables and accepts orders at POST /orders on LISTEN_ADDR. It does
// not import the handlers.
package main

import (
	"cmp"
	"context"
	"database/sql"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/fanfold/fanfold/docs/examples/shop/jobs"
	"github.com/fanfold/fanfold/docs/examples/shop/store"
	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/outbox"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	db, err := store.Open()
	if err != nil {
		return err
	}
	defer db.Close()
	client, err := sdk.NewClient(sdk.FromEnv())
	if err != nil {
		return err
	}
	defer client.Close()
	box, err := outbox.New(client, outbox.Config{})
	if err != nil {
		return err
	}
	if _, err := db.ExecContext(ctx, store.Schema+box.Schema()); err != nil {
		return err
	}
	mux := http.NewServeMux()
	mux.Handle("POST /orders", &orders{db.DB, box})
	server := &http.Server{Addr: cmp.Or(os.Getenv("LISTEN_ADDR"), "127.0.0.1:8080"), Handler: mux, ReadTimeout: 10 * time.Second}
	failed := make(chan error, 1)
	go func() { failed <- server.ListenAndServe() }()
	select {
	case err := <-failed:
		return err
	case <-ctx.Done():
	}
	grace, cancel := context.WithTimeout(context.Background(), 20*time.Second)
	defer cancel()
	return server.Shutdown(grace)
}

type orders struct {
	db  *sql.DB
	box *outbox.Outbox
}

func (s *orders) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var order jobs.Order
	if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 4096)).Decode(&order); err != nil || order.ID == "" || len(order.Tenant) > 64 {
		http.Error(w, "expected an order with id, tenant and cents", http.StatusBadRequest)
		return
	}
	var violation *pgconn.PgError
	switch job, err := s.place(r.Context(), order); {
	case err == nil:
		fmt.Fprintln(w, job)
	case errors.As(err, &violation) && violation.ConstraintName != "":
		http.Error(w, "the order exists, or its amount is not positive", http.StatusUnprocessableEntity)
	default:
		log.Print(err)
		http.Error(w, "internal error", http.StatusInternalServerError)
	}
}

// place stores the order and its job, or neither.
func (s *orders) place(ctx context.Context, order jobs.Order) (job string, err error) {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return "", err
	}
	defer tx.Rollback()
	job, err = outbox.Enqueue(ctx, s.box, tx, jobs.Fulfill, order, sdk.Partition(order.Tenant))
	if err != nil {
		return "", err
	}
	_, err = tx.ExecContext(ctx, `INSERT INTO orders VALUES ($1, $2, $3, $4)`, order.ID, order.Tenant, order.Cents, job)
	if err != nil {
		return "", err
	}
	return job, tx.Commit()
}
