//go:build unix

package integration

import (
	"database/sql"
	"flag"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"

	"github.com/fanfold/fanfold/sdk"
)

var ledgerTime = flag.Duration("ledger", 0, "how long `fanfold chaos app` runs the ledger (default: skip)")

// chaosApp runs the ledger with one of its workers, in a new database.
func chaosApp(t *testing.T, worker string) (db *sql.DB, output string, exitCode int) {
	if *ledgerTime == 0 {
		t.Skip("run with -ledger 1m")
	}
	name := "ledger_" + strings.ToLower(sdk.NewJobID())
	must(openDB(t, "pgx").Exec(`CREATE DATABASE ` + name))
	url := databaseURL + " dbname=" + name
	db = must(sql.Open("pgx", url))
	t.Cleanup(func() { db.Close() })

	execute(exec.Command("go", "build", "-o", dir, "../cmd/ledger"))
	command := func(program string, args ...string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), program, args...)
		cmd.Dir = dir
		cmd.Env = append(os.Environ(), "DATABASE_URL="+url, "FANFOLD_ADDR="+nodeAddress)
		return cmd
	}
	execute(command("./ledger", "migrate"))
	chaos := command(*binary, "chaos", "app", "--time", ledgerTime.String(), "--dir", name,
		"--worker", "./ledger "+worker, "--load", "./ledger load", "--check", "./ledger check")
	out, err := chaos.CombinedOutput()
	if chaos.ProcessState == nil {
		t.Fatal(err)
	}
	t.Logf("%s", out)
	return db, string(out), chaos.ProcessState.ExitCode()
}

func TestLedger_PassesChaosApp(t *testing.T) {
	db, _, code := chaosApp(t, "worker")
	if code != 0 {
		t.Errorf("got exit code %d, want 0", code)
	}
	for _, unit := range []string{"/debit/", "/credit/", "#post#"} {
		for _, state := range []string{"voided = 0", "voided > 0"} {
			where := "key LIKE '%" + unit + "%' AND changes <> '[]' AND " + state
			got := count(db, "fanfold_outbox_commits WHERE "+where)
			t.Logf("%d records with %s", got, where)
			if got == 0 {
				t.Errorf("got no record with %s, want some", where)
			}
		}
	}
}

func TestLedger_FailsChaosAppWithoutTheCalls(t *testing.T) {
	_, output, code := chaosApp(t, "careless")
	if code != 1 {
		t.Errorf("got exit code %d, want 1", code)
	}
	if want := regexp.MustCompile(`\d+ balances are wrong`); !want.MatchString(output) {
		t.Errorf("got the output above, want one that matches %q", want)
	}
}
