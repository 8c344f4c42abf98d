// Command chaos is an application for `fanfold chaos app`:
//
//	go build -o pay ./docs/examples/chaos
//	fanfold chaos app --worker './pay worker' --load './pay load' --check './pay check' --time 20s
//
// With './pay careless' as the worker, the check finds orders that were charged twice.
package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

var charge = sdk.Declare[int, struct{}]("charge")

// ledger is the directory of a payment service, with a file for each payment.
var ledger = os.Getenv("FANFOLD_CHAOS_DIR")

// pay ignores a request whose idempotency key it has seen, as payment services do.
func pay(order int, key string) (struct{}, error) {
	time.Sleep(20 * time.Millisecond)
	return struct{}{}, os.WriteFile(filepath.Join(ledger, fmt.Sprintf("%d.%x", order, key)), nil, 0o644)
}

func idempotent(ctx context.Context, order int) (struct{}, error) { return pay(order, sdk.Key(ctx)) }
func careless(_ context.Context, order int) (struct{}, error)     { return pay(order, rand.Text()) }

func work(ctx context.Context, client *sdk.Client, handler sdk.Func[int, struct{}]) error {
	worker := sdk.NewWorker(client, sdk.WorkerConfig{})
	worker.Register(charge.Bind(handler))
	return worker.Run(ctx)
}

// load submits the orders 0, 1, 2 and so on. It has several submitters, because the test withholds
// an acknowledgment for seconds, and the faults during that time would otherwise meet no work.
func load(ctx context.Context, client *sdk.Client) error {
	var orders atomic.Int64
	var submitters sync.WaitGroup
	errs := make([]error, 8)
	for i := range errs {
		submitters.Go(func() {
			for ctx.Err() == nil && errs[i] == nil {
				order := int(orders.Add(1) - 1)
				key := sdk.JobKey(fmt.Sprint("charge/", order))
				_, errs[i] = charge.Submit(context.WithoutCancel(ctx), client, order, key)
				time.Sleep(100 * time.Millisecond)
			}
		})
	}
	submitters.Wait()
	return errors.Join(errs...)
}

// check requires one payment for each job.
func check(ctx context.Context, client *sdk.Client) error {
	files, err := os.ReadDir(ledger)
	if err != nil {
		return err
	}
	payments := map[string]int{}
	for _, f := range files {
		order, _, _ := strings.Cut(f.Name(), ".")
		payments[order]++
	}
	order := 0
	for _, err := range client.List(ctx, sdk.JobFilter{}) {
		if err != nil {
			return err
		}
		if n := payments[strconv.Itoa(order)]; n != 1 {
			return fmt.Errorf("order %d was charged %d times", order, n)
		}
		order++
	}
	if order == 0 {
		return errors.New("no order was placed")
	}
	return nil
}

func run(ctx context.Context, role string) error {
	client, err := sdk.NewClient(sdk.FromEnv())
	if err != nil {
		return err
	}
	defer client.Close()
	switch role {
	case "worker":
		return work(ctx, client, idempotent)
	case "careless":
		return work(ctx, client, careless)
	case "load":
		return load(ctx, client)
	case "check":
		return check(ctx, client)
	}
	return errors.New("the argument must be worker, careless, load or check")
}

func main() {
	log.SetFlags(0)
	if ledger == "" {
		log.Fatal("run this with `fanfold chaos app`")
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	if err := run(ctx, os.Args[len(os.Args)-1]); err != nil {
		log.Fatal(err)
	}
}
