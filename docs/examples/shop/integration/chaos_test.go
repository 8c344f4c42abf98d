//go:build unix

package integration

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"math/rand/v2"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/fanfold/fanfold/docs/examples/shop/jobs"
	"github.com/fanfold/fanfold/sdk"
)

var chaosTime = flag.Duration("chaos", 0, "how long to run the shop under faults (default: skip)")

// supervise runs a command of the shop. While killing is not done, it kills and restarts it at
// random.
func supervise(t *testing.T, killing context.Context, name string, env []string, args ...string) {
	background(t, func(ctx context.Context) error {
		for kills := 0; ; kills++ {
			cmd := exec.Command(filepath.Join(dir, name), args...)
			cmd.Env, cmd.Stderr = append(os.Environ(), env...), t.Output()
			if err := cmd.Start(); err != nil {
				return err
			}
			if time.Sleep(time.Second + rand.N(4*time.Second)); killing.Err() != nil {
				<-ctx.Done()
				stop(cmd)
				t.Logf("%s was killed %d times", name, kills)
				return nil
			}
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		}
	})
}

func TestShop_UnderChaosEveryCommittedOrderHasOneJob(t *testing.T) {
	if *chaosTime == 0 {
		t.Skip("run with -chaos 1m")
	}
	db := openDB(t, "pgx")
	execute(exec.Command("go", "build", "-o", dir, "../cmd/..."))
	var addresses []string
	ports(6)
	for i := range 3 {
		addresses = append(addresses, fmt.Sprint("127.0.0.1:", *firstPort-6+2*i))
	}
	var report bytes.Buffer
	cluster := exec.Command(*binary, "dev", "--nodes", "3", "--chaos", "--api", addresses[0], "--data", filepath.Join(dir, "chaos"))
	cluster.Stdout, cluster.Stderr = &report, &report
	check(cluster.Start())
	defer stop(cluster)

	web := ports(1)
	env := []string{"DATABASE_URL=" + databaseURL, "LISTEN_ADDR=" + web, "FANFOLD_ADDR=" + strings.Join(addresses, ",")}
	load, cancel := context.WithTimeout(t.Context(), *chaosTime)
	defer cancel()
	for _, name := range []string{"web", "relay", "relay"} {
		supervise(t, load, name, env)
	}
	for range 2 {
		// Each new leader restarts the leases, and few leaders here last for the default 15 s.
		supervise(t, load, "worker", env, "-lease", "3s")
	}
	var accepted []string
	rolledBack := 0
	for i := 0; load.Err() == nil; i++ {
		// The database rejects an amount of 0 after the job was enqueued.
		order := jobs.Order{ID: fmt.Sprint("o", i), Tenant: fmt.Sprint("t", i%7), Cents: i % 5}
		if res, err := http.Post("http://"+web+"/orders", "application/json", bytes.NewReader(must(json.Marshal(order)))); err == nil {
			res.Body.Close()
			switch res.StatusCode {
			case http.StatusOK:
				accepted = append(accepted, order.ID)
			case http.StatusUnprocessableEntity:
				rolledBack++
			}
		}
		time.Sleep(20 * time.Millisecond)
	}
	eventually(t, "all orders are shipped", func() bool {
		return count(db, "fanfold_outbox")+count(db, "orders WHERE NOT shipped") == 0
	})

	client := newClient(t, sdk.ClientConfig{Addresses: addresses})
	jobsOf := map[string]int{}
	for job, err := range client.List(t.Context(), sdk.JobFilter{Workflow: jobs.Fulfill.Name()}) {
		var input bytes.Buffer
		var order jobs.Order
		check(err)
		check(client.ReadInput(t.Context(), job.GetId(), &input))
		check(json.Unmarshal(input.Bytes(), &order))
		jobsOf[order.ID]++
	}
	for _, id := range accepted {
		if jobsOf[id] == 0 {
			t.Errorf("accepted order %s has no job", id)
		}
	}
	rows := must(db.Query(`SELECT id, (SELECT count(*) FROM payments WHERE order_id = orders.id) FROM orders`))
	committed := 0
	for ; rows.Next(); committed++ {
		var id string
		var payments int
		check(rows.Scan(&id, &payments))
		if jobsOf[id] != 1 || payments != 1 {
			t.Errorf("order %s has %d jobs and %d payments", id, jobsOf[id], payments)
		}
		delete(jobsOf, id)
	}
	check(rows.Err())
	if len(jobsOf) > 0 || len(accepted) == 0 || rolledBack == 0 {
		t.Errorf("%d orders accepted, %d rolled back; jobs without an order: %v", len(accepted), rolledBack, jobsOf)
	}
	check(cluster.Process.Signal(os.Interrupt))
	if err := cluster.Wait(); err != nil || !strings.Contains(report.String(), fmt.Sprintf("Acknowledged jobs: %d;", committed)) {
		t.Errorf("fanfold dev did not account for %d jobs: %v", committed, err)
	}
	t.Logf("%d orders committed, %d rolled back\n%s", committed, rolledBack, &report)
}
