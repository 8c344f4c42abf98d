//go:build unix

// Package integration tests the outbox and the shop against real processes: a throwaway PostgreSQL
// server and the fanfold binary. The tests skip if PostgreSQL is not installed.
package integration

import (
	"context"
	"database/sql"
	"flag"
	"fmt"
	"log"
	"log/slog"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"
	_ "github.com/lib/pq"

	"github.com/fanfold/fanfold/sdk"
)

var (
	binary    = flag.String("fanfold", "", "the fanfold binary (default: build it)")
	firstPort = flag.Int("port", 19400, "the first loopback port to try")

	dir, postgresBin, databaseURL, nodeAddress string
)

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(run(m))
}

func run(m *testing.M) (code int) {
	found, _ := filepath.Glob("/usr/lib/postgresql/*/bin/initdb")
	if path, err := exec.LookPath("initdb"); err == nil {
		found = append(found, path)
	}
	if len(found) == 0 {
		return m.Run()
	}
	dir = must(os.MkdirTemp("", "shop"))
	defer func() {
		if code == 0 {
			os.RemoveAll(dir)
		} else {
			log.Print("the data and logs of the failed run are in ", dir)
		}
	}()
	if *binary == "" {
		*binary = filepath.Join(dir, "fanfold")
		execute(exec.Command("go", "-C", "../../../..", "build", "-o", *binary, "./cmd/fanfold"))
	}
	postgresBin = filepath.Dir(must(filepath.EvalSymlinks(found[len(found)-1])))
	defer stop(startPostgres())
	nodeAddress = ports(1)
	node := exec.Command(*binary, "dev", "--api", nodeAddress, "--raft", ports(1), "--data", filepath.Join(dir, "node"))
	check(node.Start())
	defer stop(node)
	return m.Run()
}

// startPostgres starts a server that listens only on a socket in dir.
func startPostgres() *exec.Cmd {
	execute(postgresCommand("initdb", "pg", "--no-sync", "--no-locale", "-E", "UTF8", "-A", "trust", "-U", "postgres"))
	server := postgresCommand("postgres", "pg", "-k", dir, "-h", "", "-p", "5432")
	check(server.Start())
	databaseURL = socketURL(5432)
	return server
}

// socketURL names a server with a socket in dir.
func socketURL(port int) string {
	return fmt.Sprintf("host=%s port=%d user=postgres dbname=postgres sslmode=disable", dir, port)
}

// postgresCommand returns a command of PostgreSQL for the data directory of that name in dir.
func postgresCommand(program, data string, args ...string) *exec.Cmd {
	return unprivileged(filepath.Join(postgresBin, program), append(args, "-D", filepath.Join(dir, data))...)
}

// unprivileged returns a command that owns dir. PostgreSQL and PgBouncer do not run as root.
func unprivileged(program string, args ...string) *exec.Cmd {
	cmd := exec.Command(program, args...)
	cmd.Dir = dir
	if os.Getuid() == 0 {
		u := must(user.Lookup("nobody"))
		uid, gid := must(strconv.Atoi(u.Uid)), must(strconv.Atoi(u.Gid))
		check(os.Chown(dir, uid, gid))
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid), Gid: uint32(gid)}}
	}
	return cmd
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func execute(cmd *exec.Cmd) {
	if out, err := cmd.CombinedOutput(); err != nil {
		log.Panicf("%v: %v\n%s", cmd, err, out)
	}
}

func stop(cmd *exec.Cmd) {
	_ = cmd.Process.Signal(os.Interrupt)
	_ = cmd.Wait()
}

// ports returns the first of n consecutive free loopback addresses.
func ports(n int) string {
	for free := 0; free < n; *firstPort++ {
		free++
		if l, err := net.Listen("tcp", fmt.Sprint("127.0.0.1:", *firstPort)); err == nil {
			l.Close()
		} else {
			free = 0
		}
	}
	return fmt.Sprint("127.0.0.1:", *firstPort-n)
}

func openDB(t testing.TB, driver string) *sql.DB {
	if databaseURL == "" {
		t.Skip("PostgreSQL is not installed")
	}
	db := must(sql.Open(driver, databaseURL))
	t.Cleanup(func() { db.Close() })
	eventually(t, "PostgreSQL is up", func() bool { return db.Ping() == nil })
	return db
}

func newClient(t testing.TB, cfg sdk.ClientConfig) *sdk.Client {
	cfg.Logger = slog.New(slog.DiscardHandler)
	client := must(sdk.NewClient(cfg))
	t.Cleanup(func() { client.Close() })
	return client
}

func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for began := time.Now(); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > 3*time.Minute {
			t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func count(db *sql.DB, from string) (n int) {
	check(db.QueryRow("SELECT count(*) FROM " + from).Scan(&n))
	return n
}

// background runs f until the returned function is called or the test ends.
func background(t testing.TB, f func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		if err := f(ctx); err != nil {
			t.Error(err)
		}
	})
	stop = func() { cancel(); running.Wait() }
	t.Cleanup(stop)
	return stop
}
