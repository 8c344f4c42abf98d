//go:build unix

package integration

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"path/filepath"
	"sync/atomic"
	"testing"

	"github.com/jackc/pgx/v5"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/sdktest"
)

// countingProxy forwards TCP connections to PostgreSQL.
type countingProxy struct {
	url        string
	roundTrips atomic.Int64 // responses that follow a request
	loseCommit atomic.Bool  // the next COMMIT gets a closed connection instead of its response
}

func newCountingProxy(t testing.TB) *countingProxy {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { listener.Close() })
	port := listener.Addr().(*net.TCPAddr).Port
	p := &countingProxy{url: fmt.Sprintf("host=127.0.0.1 port=%d user=postgres dbname=postgres sslmode=disable", port)}
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			p.serve(client, must(net.Dial("unix", filepath.Join(dir, ".s.PGSQL.5432"))))
		}
	}()
	return p
}

func (p *countingProxy) serve(client, server net.Conn) {
	var asked, losing atomic.Bool
	go forwardWhile(server, client, func(request []byte) bool {
		asked.Store(true)
		if bytes.HasSuffix(bytes.ToUpper(request), []byte("COMMIT\x00")) && p.loseCommit.Swap(false) {
			losing.Store(true)
		}
		return true
	})
	go forwardWhile(client, server, func([]byte) bool {
		if asked.Swap(false) {
			p.roundTrips.Add(1)
		}
		return !losing.Load()
	})
}

func forwardWhile(to, from net.Conn, pass func([]byte) bool) {
	defer to.Close()
	buffer := make([]byte, 32<<10)
	for {
		n, err := from.Read(buffer)
		if err != nil || !pass(buffer[:n]) {
			return
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}

// connections lists the ways to connect, with the round trips that a statement with arguments
// takes.
var connections = []struct {
	name, driver, settings string
	perStatement           int64
}{
	{name: "pgxpool", driver: "pgxpool", perStatement: 1},
	{name: "pgx", driver: "pgx", perStatement: 1},
	{name: "pgx-exec", driver: "pgx", settings: " default_query_exec_mode=exec", perStatement: 1},
	{name: "pq-binary", driver: "postgres", settings: " binary_parameters=yes", perStatement: 1},
	{name: "pq", driver: "postgres", perStatement: 2}, // it prepares each statement first
}

// postPlainly is bank.post without package outbox.
func (b *bank) postPlainly(ctx context.Context) {
	if b.pool != nil {
		check(pgx.BeginFunc(ctx, b.pool, func(tx pgx.Tx) error { return b.pgxTx(ctx, tx).exec(addSQL, 1) }))
		return
	}
	tx := must(b.sqlDB.BeginTx(ctx, nil))
	check(b.sqlTx(ctx, tx).exec(addSQL, 1))
	check(tx.Commit())
}

func TestTransact_AddsThreeRoundTrips(t *testing.T) {
	for _, c := range connections {
		t.Run(c.name, func(t *testing.T) {
			b := newBank(t, c.driver, "read committed")
			p := newCountingProxy(t)
			b.connect(c.driver, p.url+c.settings)
			// The minimum leaves out connecting, preparing, and the ping of a connection that was
			// idle.
			fewest := func(operation func(task context.Context), before func(task context.Context)) int64 {
				least := int64(100)
				for range 4 {
					ctx := b.newTask()
					before(ctx)
					p.roundTrips.Store(0)
					operation(ctx)
					least = min(least, p.roundTrips.Load())
				}
				return least
			}
			undo := b.newTask()
			idle := func(context.Context) {}
			post := func(ctx context.Context) { must(b.post(ctx, 1)) }
			reverse := func(ctx context.Context) { must(b.reverse(undo, sdk.Key(ctx))) }
			plain := fewest(b.postPlainly, idle)
			wantEqual(t, "a plain transaction", plain, 2+c.perStatement)
			wantEqual(t, "added by Transact", fewest(post, idle)-plain, 3*c.perStatement)
			wantEqual(t, "added by Compensate", fewest(reverse, post)-plain, 3*c.perStatement)
			wantEqual(t, "added by a repeated Transact", fewest(post, post)-plain, 2*c.perStatement)
		})
	}
}

// BenchmarkTransact measures a transaction with one UPDATE, without and with Transact.
func BenchmarkTransact(b *testing.B) {
	const transactions = 500
	for _, c := range connections {
		for _, with := range []string{"plain", "Transact"} {
			b.Run(c.name+"/"+with, func(b *testing.B) {
				bank := newBank(b, c.driver, "read committed")
				p := newCountingProxy(b)
				bank.connect(c.driver, p.url+c.settings)
				post := bank.postPlainly
				if with == "Transact" {
					post = func(ctx context.Context) { must(bank.post(ctx, 1)) }
				}
				tasks := make([]context.Context, transactions*b.N)
				for i := range tasks {
					tasks[i] = sdktest.Context(b)
				}
				post(bank.newTask()) // connects, and prepares the statements
				p.roundTrips.Store(0)
				b.ResetTimer()
				for _, ctx := range tasks {
					post(ctx)
				}
				b.ReportMetric(float64(p.roundTrips.Load())/float64(len(tasks)), "round-trips/tx")
				b.ReportMetric(b.Elapsed().Seconds()*1000/float64(len(tasks)), "ms/tx")
			})
		}
	}
}
