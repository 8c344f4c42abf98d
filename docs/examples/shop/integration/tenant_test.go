//go:build unix

package integration

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/outbox"
)

// addTenant creates a role and a schema with the bank's name. The role may change only the account,
// and a deferred trigger rejects a commit unless both are selected.
func (b *bank) addTenant() {
	b.box = must(outbox.New(b.client, outbox.Config{Table: b.table})) // without a schema, as by default
	b.exec(`
CREATE ROLE BOX;
CREATE SCHEMA BOX AUTHORIZATION BOX;
GRANT ALL ON BOX_account TO BOX;
CREATE VIEW BOX.BOX_account AS TABLE public.BOX_account;
GRANT ALL ON BOX.BOX_account TO BOX;
CREATE FUNCTION BOX_check() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
	ASSERT current_user = 'BOX', 'the role at the commit is ' || current_user;
	ASSERT current_setting('search_path') = 'BOX', 'the search path has changed';
	RETURN NULL;
END $$;
CREATE CONSTRAINT TRIGGER tenant AFTER UPDATE ON BOX_account INITIALLY DEFERRED
	FOR EACH ROW EXECUTE FUNCTION BOX_check()`)
}

func selectTenant(tx anyTx) error {
	return tx.exec(`SET LOCAL ROLE BOX; SET LOCAL search_path = BOX`)
}

// testTenant posts and reverses for a tenant, and repeats each call.
func testTenant(t *testing.T, b *bank) {
	b.addTenant()
	task := b.newTask()
	for range 2 {
		got, err := b.postThen(task, "post", 5, selectTenant)
		if err != nil {
			t.Fatal(err)
		}
		wantEqual(t, "the result", got, posting{Cents: 5, Serial: 1})
		b.wantBalance(5)
	}
	for range 2 {
		committed, err := b.reverseThen(b.newTask(), sdk.Key(task), selectTenant)
		wantEqual(t, "the compensation's error", err, nil)
		wantEqual(t, "committed", committed, true)
		b.wantBalance(0)
	}
}

func TestTenant_AFunctionMaySetItsRoleAndSearchPath(t *testing.T) {
	forEachDriverAndLevel(t, testTenant)
}

func TestTenant_TheRecordStaysInTheTableThatWasClaimed(t *testing.T) {
	b := newBank(t, "pgx", "read committed")
	b.box = must(outbox.New(b.client, outbox.Config{Table: b.table}))
	b.exec(`CREATE SCHEMA BOX; CREATE TABLE BOX.BOX_commits (LIKE public.BOX_commits INCLUDING ALL)`)
	_, err := b.postThen(b.newTask(), "post", 5, func(tx anyTx) error { return tx.exec(`SET LOCAL search_path = BOX`) })
	wantEqual(t, "the error", err, nil)
	wantEqual(t, "complete records", b.records("claims = 0 AND changes <> '[]'"), 1)
	wantEqual(t, "records in the tenant's schema", count(b.db, b.table+"."+b.table+"_commits"), 0)
}

// startPgBouncer returns the URL of a transaction pooler. All its clients share one session, so each
// of them would see what another has left there.
func startPgBouncer(t *testing.T) string {
	openDB(t, "pgx")
	program, err := exec.LookPath("pgbouncer")
	if err != nil {
		program, err = exec.LookPath("/usr/sbin/pgbouncer")
	}
	if err != nil {
		t.Skip("PgBouncer is not installed")
	}
	config := filepath.Join(dir, "pgbouncer.ini")
	check(os.WriteFile(config, fmt.Appendf(nil, `[databases]
postgres = host=%s port=5432 user=postgres
[pgbouncer]
unix_socket_dir = %[1]s
listen_port = 6432
auth_type = any
pool_mode = transaction
default_pool_size = 1
ignore_startup_parameters = extra_float_digits
`, dir), 0o644))
	pooler := unprivileged(program, config)
	check(pooler.Start())
	t.Cleanup(func() {
		_ = pooler.Process.Kill() // after an interrupt, it would wait for its clients
		_ = pooler.Wait()
	})
	return socketURL(6432)
}

func TestTenant_BehindPgBouncer(t *testing.T) {
	url := startPgBouncer(t)
	settings := map[string]string{ // those of the guide
		"pgx":      " default_query_exec_mode=exec",
		"pgxpool":  " default_query_exec_mode=exec",
		"postgres": " binary_parameters=yes",
	}
	other := &bank{fixture: newFixture(t, "pgx")}
	other.connect("postgres", url+settings["postgres"])
	eventually(t, "PgBouncer is up", func() bool { return other.sqlDB.Ping() == nil })
	session := func() (state string) {
		check(other.sqlDB.QueryRow(`SELECT concat_ws(' ', pg_backend_pid(), current_user,
			current_setting('search_path'), current_setting('idle_in_transaction_session_timeout'))`).Scan(&state))
		return state
	}
	before := session()
	for _, driver := range drivers {
		t.Run(driver, func(t *testing.T) {
			b := newBank(t, driver, "read committed")
			b.connect(driver, url+settings[driver])
			testTenant(t, b)
			wantEqual(t, "the session of another client", session(), before)
			if b.sqlDB == nil {
				return // the relay and the chore take a *sql.DB
			}
			b.addRecords(sdk.NewJobID(), "gone", 1, "voided = 0")
			check(b.box.Chore(b.sqlDB).Do(t.Context(), b.client))
			wantEqual(t, "old records", b.records("key LIKE '%/gone/%'"), 0)
			b.enqueue("receipt")
			background(t, func(ctx context.Context) error { return b.box.Relay(ctx, b.sqlDB, outbox.RelayConfig{}) })
			b.await(0, "true")
			b.wantJobs(1)
		})
	}
}
