//go:build unix

package integration

import (
	"context"
	"database/sql"
	"errors"
	"log/slog"
	"net"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"

	"github.com/fanfold/fanfold/sdk"
	apiv1 "github.com/fanfold/fanfold/sdk/api/v1"
	"github.com/fanfold/fanfold/sdk/outbox"
)

var task = sdk.Declare[string, int]("task")

// fixture is an outbox with its own table and namespace.
type fixture struct {
	t      testing.TB
	db     *sql.DB
	client *sdk.Client
	box    *outbox.Outbox
	table  string
}

func newFixture(t testing.TB, driver string) *fixture {
	f := &fixture{t: t, db: openDB(t, driver), table: "t" + strings.ToLower(sdk.NewJobID())}
	f.client = newClient(t, sdk.ClientConfig{Addresses: []string{nodeAddress}, Namespace: f.table})
	f.box = must(outbox.New(f.client, outbox.Config{Table: "public." + f.table}))
	must(f.db.Exec(f.box.Schema()))
	eventually(t, "the node is up", func() bool { _, err := f.client.KnownJobs(t.Context()); return err == nil })
	return f
}

func (f *fixture) enqueue(in string, opts ...sdk.SubmitOption) string {
	tx := must(f.db.Begin())
	id := must(outbox.Enqueue(f.t.Context(), f.box, tx, task, in, opts...))
	check(tx.Commit())
	return id
}

func (f *fixture) exec(query string) { must(f.db.Exec(strings.ReplaceAll(query, "BOX", f.table))) }

func (f *fixture) relay(cfg outbox.RelayConfig) (stop func()) {
	cfg.Logger = slog.New(slog.NewTextHandler(f.t.Output(), nil))
	return background(f.t, func(ctx context.Context) error { return f.box.Relay(ctx, f.db, cfg) })
}

func (f *fixture) await(left int, where string) {
	f.t.Helper()
	eventually(f.t, "the relay has caught up", func() bool { return count(f.db, f.table+" WHERE "+where) == left })
}

func (f *fixture) wantJobs(want int) {
	f.t.Helper()
	got := 0
	for _, err := range f.client.List(f.t.Context(), sdk.JobFilter{}) {
		check(err)
		got++
	}
	if got != want {
		f.t.Errorf("%d jobs, want %d", got, want)
	}
}

// submitWithoutDeleting leaves the rows as a relay does that crashes after submitting them.
func (f *fixture) submitWithoutDeleting(jobs int) {
	f.exec(`CREATE RULE keep AS ON DELETE TO BOX DO INSTEAD NOTHING`)
	stop := f.relay(outbox.RelayConfig{})
	f.await(0, "claims = 0")
	stop()
	f.wantJobs(jobs)
	f.exec(`DROP RULE keep ON BOX; UPDATE BOX SET due_at = now()`)
}

func (f *fixture) purge(id string) {
	check(f.client.Cancel(f.t.Context(), id, ""))
	check(f.client.Purge(f.t.Context(), id))
}

func TestOutbox_CommittedRowsBecomeOneJobEach(t *testing.T) {
	for _, driver := range []string{"pgx", "postgres"} {
		f, ctx := newFixture(t, driver), t.Context()
		for range 3 {
			f.relay(outbox.RelayConfig{})
		}
		// This transaction starts first and commits last, which a relay with a cursor would miss.
		conn := must(pgx.Connect(ctx, databaseURL))
		late := must(conn.Begin(ctx))
		id := must(outbox.EnqueuePgx(ctx, f.box, late, task, "late", sdk.Header("a", "b")))
		undone := must(f.db.Begin())
		must(outbox.Enqueue(ctx, f.box, undone, task, "rolled back"))
		if _, err := outbox.Enqueue(ctx, f.box, undone, task, "", sdk.JobID(id)); !errors.Is(err, sdk.ErrInvalid) {
			t.Errorf("JobID: %v", err)
		}
		check(undone.Rollback())
		for range 50 {
			f.enqueue("same input")
		}
		f.await(0, "true")
		check(errors.Join(late.Commit(ctx), conn.Close(ctx)))
		f.await(0, "true")
		f.wantJobs(51)
		if job := must(f.client.Status(ctx, id)); job.GetHeaders()["a"] != "b" {
			t.Errorf("headers %v", job.GetHeaders())
		}
	}
}

func TestOutbox_ResubmittingAfterACrashCreatesNothing(t *testing.T) {
	f := newFixture(t, "pgx")
	f.enqueue("kept")
	f.enqueue(strings.Repeat("x", 600_000))
	purged := f.enqueue("purged")
	f.submitWithoutDeleting(3)
	f.purge(purged)
	f.relay(outbox.RelayConfig{})
	f.await(0, "true")
	f.wantJobs(2)
}

func TestOutbox_UnknownOutcomeIsSetAsideAfterTheKeyExpires(t *testing.T) {
	f := newFixture(t, "postgres")
	f.enqueue("kept")
	purged := f.enqueue("purged")
	f.submitWithoutDeleting(2)
	f.purge(purged)
	f.enqueue("old, but never sent")
	f.exec(`UPDATE BOX SET sent_at = sent_at - interval '25 hours', created_at = created_at - interval '25 hours'`)
	f.relay(outbox.RelayConfig{})
	f.await(0, "set_aside IS NULL")
	f.wantJobs(2)
	if rows := must(f.box.SetAside(t.Context(), f.db)); len(rows) != 1 || rows[0].ID != purged || rows[0].Reason != outbox.Unknown {
		t.Fatalf("set aside: %+v", rows)
	}
	check(f.box.Retry(t.Context(), f.db, purged))
	f.await(0, "true")
}

func TestOutbox_BadRowsBlockNoOthers(t *testing.T) {
	f, ctx := newFixture(t, "pgx"), t.Context()
	must(task.Submit(ctx, f.client, "first", sdk.JobKey("k"), sdk.Queue("closed")))
	check(f.client.DrainQueue(ctx, "closed"))
	conflict := f.enqueue("second", sdk.JobKey("k"))
	f.exec(`INSERT INTO BOX (id, namespace, name, job) VALUES ('damaged', 'BOX', 'task', 'junk')`)
	f.enqueue("waits", sdk.Queue("closed"))
	f.enqueue("good")
	var reported atomic.Int32
	stop := f.relay(outbox.RelayConfig{OnSetAside: func(outbox.Row) { reported.Add(1) }})
	f.await(3, "error IS NOT NULL")
	stop()
	f.wantJobs(2)
	if n := count(f.db, f.table+" WHERE set_aside IS NULL AND sent_at IS NULL"); n != 1 || reported.Load() != 2 {
		t.Errorf("%d rows wait without an unknown outcome, %d were reported", n, reported.Load())
	}
	check(f.client.UndrainQueue(ctx, "closed"))
	check(errors.Join(f.box.Discard(ctx, f.db, conflict), f.box.Discard(ctx, f.db, "damaged")))
	f.relay(outbox.RelayConfig{})
	f.await(0, "true")
	f.wantJobs(3)
}

func TestOutbox_ClaimsNothingDuringAnOutage(t *testing.T) {
	f := newFixture(t, "pgx")
	f.enqueue("waits")
	down := newClient(t, sdk.ClientConfig{Addresses: []string{ports(1)}, Namespace: f.table})
	ctx, cancel := context.WithTimeout(t.Context(), 1500*time.Millisecond)
	defer cancel()
	check(must(outbox.New(down, outbox.Config{Table: f.table})).Relay(ctx, f.db, outbox.RelayConfig{Lease: time.Second}))
	if count(f.db, f.table+" WHERE claims = 0") != 1 {
		t.Error("the row was claimed")
	}
}

// silentProxy forwards TCP connections to PostgreSQL. After silence, the connections that are open
// drop everything, as when the server's host has vanished.
func silentProxy(t *testing.T) (url string, silence func()) {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { listener.Close() })
	var epoch atomic.Int32
	forward := func(to, from net.Conn, opened int32) {
		defer to.Close()
		buffer := make([]byte, 32<<10)
		for {
			n, err := from.Read(buffer)
			if err == nil && epoch.Load() == opened {
				_, err = to.Write(buffer[:n])
			}
			if err != nil {
				return
			}
		}
	}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server := must(net.Dial("unix", filepath.Join(dir, ".s.PGSQL.5432")))
			context.AfterFunc(t.Context(), func() { client.Close() })
			opened := epoch.Load()
			go forward(server, client, opened)
			go forward(client, server, opened)
		}
	}()
	return "postgres://postgres@" + listener.Addr().String() + "/postgres?sslmode=disable", func() { epoch.Add(1) }
}

func TestOutbox_ASilentDatabaseDoesNotHangTheRelay(t *testing.T) {
	for _, driver := range []string{"pgx", "postgres"} {
		t.Run(driver, func(t *testing.T) {
			f := newFixture(t, driver)
			url, silence := silentProxy(t)
			proxied := *f
			proxied.db = must(sql.Open(driver, url))
			t.Cleanup(func() { proxied.db.Close() })
			stop := proxied.relay(outbox.RelayConfig{Lease: time.Second})
			f.enqueue("before")
			f.await(0, "true")
			silence()
			f.enqueue("after")
			f.await(0, "true")
			f.wantJobs(2)
			silence()
			stop()
		})
	}
}

func TestRelay_SubmitsAStoredRowThatEnqueueWouldReject(t *testing.T) {
	f := newFixture(t, "pgx")
	id := f.enqueue("a", sdk.Unique(sdk.UniqueConfig{Key: "k", OnConflict: sdk.Wait, SharedScope: "s"}))
	var row []byte
	check(f.db.QueryRow(`SELECT job FROM ` + f.table).Scan(&row))
	job := new(apiv1.Job)
	check(job.UnmarshalVT(row))
	job.Options.Unique.SharedScope = ""
	must(f.db.Exec(`UPDATE `+f.table+` SET job = $1`, must(job.MarshalVT())))
	f.relay(outbox.RelayConfig{})
	f.await(0, "set_aside IS NULL")
	wantEqual(t, "known jobs", len(must(f.client.KnownJobs(t.Context(), id)).GetJobs()), 1)
}
