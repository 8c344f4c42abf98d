//go:build unix

package integration

import (
	"context"
	"database/sql"
	"fmt"
	"testing"

	"github.com/fanfold/fanfold/sdk"
)

// requireStandby makes the server's commits wait for a standby, until the test ends.
func requireStandby(t *testing.T, db *sql.DB) {
	set := func(names string) {
		must(db.Exec(`ALTER SYSTEM SET synchronous_standby_names = '` + names + `'`))
		must(db.Exec(`SELECT pg_reload_conf()`))
		eventually(t, "the server has reloaded its settings", func() bool {
			return count(db, `pg_settings WHERE name = 'synchronous_standby_names' AND setting = '`+names+`'`) == 1
		})
		must(db.Exec(`CHECKPOINT`)) // it is the checkpointer that publishes this setting
	}
	set("*")
	t.Cleanup(func() { set("") })
}

// unconfirmed is a call that runs while the standby is unreachable.
type unconfirmed struct {
	name    string
	bank    *bank
	task    context.Context
	call    func(context.Context) error
	balance int // after the call
}

// attempt starts the call, and returns when that has ended or its commit waits for the standby.
func (u *unconfirmed) attempt(ctx context.Context) (result <-chan error) {
	before := waitingCommits(u.bank.db)
	ended := make(chan error, 1)
	go func() { ended <- u.call(ctx) }()
	eventually(u.bank.t, "the commit waits", func() bool {
		return len(ended) > 0 || waitingCommits(u.bank.db) > before
	})
	return ended
}

func waitingCommits(db *sql.DB) int {
	return count(db, `pg_stat_activity WHERE wait_event = 'SyncRep'`)
}

func TestReplication_NothingSucceedsBeforeTheStandbyHasIt(t *testing.T) {
	primary := openDB(t, "pgx")
	var calls []*unconfirmed
	for _, driver := range drivers {
		posting := newBank(t, driver, "read committed")
		calls = append(calls, &unconfirmed{
			name: driver + ": Transact", bank: posting, task: posting.newTask(), balance: 5,
			call: func(ctx context.Context) error {
				_, err := posting.post(ctx, 5)
				return err
			},
		})
		for _, hasChange := range []bool{true, false} { // without one, it is the voided key that must last
			b := newBank(t, driver, "read committed")
			task := b.newTask()
			if hasChange {
				must(b.post(task, 5))
			}
			calls = append(calls, &unconfirmed{
				name: fmt.Sprintf("%s: Compensate with a change: %v", driver, hasChange), bank: b, task: b.newTask(),
				call: func(ctx context.Context) error {
					_, err := b.reverse(ctx, sdk.Key(task))
					return err
				},
			})
		}
	}
	data := "standby" + sdk.NewJobID()
	execute(postgresCommand("pg_basebackup", data, "--no-sync", "-R", "-c", "fast", "-d", databaseURL))
	requireStandby(t, primary)

	// When its context ends, the first attempt's commit becomes visible to the second attempt.
	for _, u := range calls {
		for attempt := 1; attempt <= 2; attempt++ {
			ctx, cancel := context.WithCancel(u.task)
			result := u.attempt(ctx)
			cancel()
			if err := <-result; err == nil {
				t.Errorf("%s: attempt %d succeeded without the standby", u.name, attempt)
			}
			eventually(t, "the wait is canceled", func() bool { return waitingCommits(primary) == 0 })
		}
	}

	var results []<-chan error
	for _, u := range calls {
		results = append(results, u.attempt(u.task))
	}
	server := postgresCommand("postgres", data, "-k", dir, "-h", "", "-p", "5433", "-c", "fsync=off")
	check(server.Start())
	defer stop(server)
	for i, u := range calls {
		wantEqual(t, u.name+": the error with the standby", <-results[i], nil)
	}
	standby := must(sql.Open("pgx", socketURL(5433)))
	defer standby.Close()
	eventually(t, "the standby is up", func() bool { return standby.Ping() == nil })
	must(standby.Exec(`SELECT pg_promote()`))
	for _, u := range calls {
		var balance int
		check(standby.QueryRow(`SELECT balance FROM ` + u.bank.table + `_account`).Scan(&balance))
		wantEqual(t, u.name+": the balance after the failover", balance, u.balance)
		wantEqual(t, u.name+": records", count(standby, u.bank.table+"_commits WHERE claims = 0"), 1)
	}
}
