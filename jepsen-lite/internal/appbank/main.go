// Command appbank holds small applications that measure what `fanfold chaos app` finds. Each has one
// ordinary bug, and a twin without it. Where a default makes the bug harmless, both must pass:
//
//	appbank NAME buggy|correct worker|load|check
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"github.com/fanfold/fanfold/sdk"
)

// application processes numbered orders.
type application struct {
	units  []sdk.Registrable
	submit func(context.Context, *sdk.Client, int, ...sdk.SubmitOption) (*sdk.Job[int], error)
	noKey  bool // submissions have no idempotency key
	audit  func(effects) error
	// These may be nil.
	follow func(_ *sdk.Client, order int) // what the load does after a submission
	around func(work func() error) error  // the worker
}

// applications build an application with the named bug, or with none for "".
var applications = map[string]func(bug string) application{
	"effect":   signup,
	"order":    signup,
	"memory":   signup,
	"resubmit": signup,
	"lease":    signup,
	"handoff":  checkout,
	"enqueue":  invoice,
	"race":     coupon,
	"refund":   booking,
	"lock":     importer,
	"mailing":  mailing,
	"cutoff":   mailing,
	"buffer":   buffer,
	"wallet":   wallet,
}

func main() {
	log.SetFlags(0)
	if err := run(os.Args[1:]); err != nil {
		log.Fatal(err)
	}
}

var errUsage = errors.New("usage, under `fanfold chaos app`: appbank NAME buggy|correct worker|load|check")

func run(args []string) error {
	if len(args) != 3 || applications[args[0]] == nil || sharedDir == "" {
		return errUsage
	}
	bug, known := map[string]string{"buggy": args[0], "correct": ""}[args[1]]
	if !known {
		return errUsage
	}
	app := applications[args[0]](bug)
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	client, err := sdk.NewClient(sdk.FromEnv())
	if err != nil {
		return err
	}
	defer client.Close()
	switch args[2] {
	case "worker":
		worker := sdk.NewWorker(client, sdk.WorkerConfig{})
		worker.Register(app.units...)
		if app.around != nil {
			return app.around(func() error { return worker.Run(ctx) })
		}
		return worker.Run(ctx)
	case "load":
		return app.load(ctx, client)
	case "check":
		return app.check()
	}
	return errUsage
}

// load submits five orders a second, each until it is acknowledged.
func (a application) load(ctx context.Context, client *sdk.Client) error {
	for order := 1; ctx.Err() == nil; order++ {
		untilAnswered(func(ctx context.Context) error { return a.try(ctx, client, order) })
		if a.follow != nil {
			a.follow(client, order)
		}
		if err := record(order, effect{Kind: "submitted"}); err != nil {
			return err
		}
		time.Sleep(200 * time.Millisecond)
	}
	return nil
}

// untilAnswered repeats a call, as a web server's client would after five seconds.
func untilAnswered(call func(context.Context) error) {
	for {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		err := call(ctx)
		cancel()
		if err == nil {
			return
		}
		log.Print(err)
	}
}

func (a application) try(ctx context.Context, client *sdk.Client, order int) error {
	var options []sdk.SubmitOption
	if !a.noKey {
		options = append(options, sdk.JobKey(strconv.Itoa(order)))
	}
	_, err := a.submit(ctx, client, order, options...)
	return err
}

func (a application) check() error {
	var wrong []error
	for order := 1; ; order++ {
		all, err := effectsOf(order)
		switch {
		case err != nil:
			return err
		case len(all) == 0 && len(wrong) > 0:
			return fmt.Errorf("%d of %d orders are wrong; %w", len(wrong), order-1, wrong[0])
		case len(all) == 0:
			return nil
		}
		if err := a.audit(all); err != nil {
			wrong = append(wrong, fmt.Errorf("order %d: %w", order, err))
		}
	}
}
