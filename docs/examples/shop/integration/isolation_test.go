//go:build unix

package integration

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"sync"
	"testing"
	"time"

	"github.com/fanfold/fanfold/sdk/outbox"
)

// newFixtureAt returns a fixture whose connections have the given default isolation level.
func newFixtureAt(t *testing.T, driver, level string) *fixture {
	f := newFixture(t, driver)
	f.db = must(sql.Open(driver, databaseURL+" default_transaction_isolation='"+level+"'"))
	t.Cleanup(func() { f.db.Close() })
	return f
}

// A serializable transaction that has read a row which another one then changed can still commit,
// unless a third serializable transaction misses one of its writes. A poll of the outbox would be
// that third one.
func TestOutbox_AbortsNoSerializableTransaction(t *testing.T) {
	readers := map[string]func(*fixture){
		"Relay": func(f *fixture) {
			defer f.relay(outbox.RelayConfig{})()
			f.enqueue("shows that the relay has polled")
			eventually(f.t, "the relay has caught up", func() (empty bool) {
				// A serializable query would itself abort the transaction.
				tx := must(f.db.BeginTx(f.t.Context(), &sql.TxOptions{Isolation: sql.LevelReadCommitted}))
				defer tx.Rollback()
				check(tx.QueryRow("SELECT count(*) = 0 FROM " + f.table).Scan(&empty))
				return empty
			})
		},
		"SetAside": func(f *fixture) { must(f.box.SetAside(f.t.Context(), f.db)) },
	}
	for _, driver := range []string{"pgx", "postgres"} {
		for name, read := range readers {
			t.Run(driver+"/"+name, func(t *testing.T) {
				f := newFixtureAt(t, driver, "serializable")
				f.exec(`CREATE TABLE BOX_price AS SELECT 1 AS cents`)
				order := must(f.db.Begin())
				defer order.Rollback()
				must(order.Exec(`SELECT cents FROM ` + f.table + `_price`))
				f.exec(`UPDATE BOX_price SET cents = 2`)
				must(outbox.Enqueue(t.Context(), f.box, order, task, "order"))
				read(f)
				if err := order.Commit(); err != nil {
					t.Errorf("the application's transaction: %v", err)
				}
			})
		}
	}
}

// failOnWrite fails a test when anything is logged.
type failOnWrite struct{ t *testing.T }

func (w failOnWrite) Write(line []byte) (int, error) {
	w.t.Errorf("a relay logged: %s", line)
	return len(line), nil
}

func TestOutbox_RelaysDoNotFailEachOther(t *testing.T) {
	const writers, rowsEach = 4, 50
	for _, driver := range []string{"pgx", "postgres"} {
		for _, level := range []string{"repeatable read", "serializable"} {
			t.Run(driver+"/"+level, func(t *testing.T) {
				f := newFixtureAt(t, driver, level)
				cfg := outbox.RelayConfig{
					PollInterval: time.Microsecond,
					Logger:       slog.New(slog.NewTextHandler(failOnWrite{t}, nil)),
				}
				for range 4 {
					background(t, func(ctx context.Context) error { return f.box.Relay(ctx, f.db, cfg) })
				}
				var writing sync.WaitGroup
				for range writers {
					writing.Go(func() {
						for range rowsEach {
							tx := must(f.db.Begin())
							_, err := outbox.Enqueue(t.Context(), f.box, tx, task, "row")
							if err = errors.Join(err, tx.Commit()); err != nil {
								t.Errorf("the application's transaction: %v", err)
							}
						}
					})
				}
				writing.Wait()
				f.await(0, "true")
				f.wantJobs(writers * rowsEach)
			})
		}
	}
}

// A relay whose host vanishes between its claim and the commit leaves row locks behind, and the
// other relays skip locked rows.
func TestOutbox_ARelayThatVanishesInAClaimBlocksNoRows(t *testing.T) {
	f := newFixture(t, "postgres") // pgx would close the connection, which a vanished host cannot
	f.enqueue("claimed")
	f.exec(`CREATE FUNCTION BOX_wait() RETURNS trigger LANGUAGE plpgsql
		AS 'BEGIN PERFORM pg_advisory_xact_lock_shared(1); RETURN NEW; END';
		CREATE TRIGGER wait BEFORE UPDATE ON BOX FOR EACH ROW EXECUTE FUNCTION BOX_wait()`)
	gate := must(f.db.Begin())
	defer gate.Rollback()
	must(gate.Exec(`SELECT pg_advisory_xact_lock(1)`))

	url, silence := silentProxy(t)
	proxied := *f
	proxied.db = must(sql.Open("postgres", url))
	proxied.db.SetMaxOpenConns(1)
	t.Cleanup(func() { proxied.db.Close() })
	proxied.relay(outbox.RelayConfig{Lease: 2 * time.Second})
	eventually(t, "the claim has locked the row", func() bool {
		return count(f.db, "pg_locks WHERE locktype = 'advisory' AND NOT granted") == 1
	})
	silence()
	check(gate.Commit())

	f.relay(outbox.RelayConfig{})
	f.await(0, "true")
	f.wantJobs(1)
}
