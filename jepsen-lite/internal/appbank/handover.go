package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"strconv"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// call stands for a request to a service, which obeys its context.
func call(ctx context.Context, takes time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(takes):
		return nil
	}
}

// mailing is a task that sends 20 mails. Its bugs are about a context that ends:
//
//   - mailing: it records a bounce
//   - cutoff: it returns its count as a result, which the worker does not accept as a success
func mailing(bug string) application {
	const mails = 20
	task := sdk.NewTask("mailing", func(ctx context.Context, order int) (sent int, _ error) {
		for ; sent < mails; sent++ {
			delivered := 1
			if err := call(ctx, 20*time.Millisecond); err != nil {
				switch bug {
				case "mailing":
					delivered = 0
				case "cutoff":
					return sent, nil
				default:
					return 0, err
				}
			}
			if err := record(order, effect{Kind: "mails", Key: strconv.Itoa(sent), Value: delivered}); err != nil {
				return 0, err
			}
		}
		return sent, nil
	})
	return application{units: []sdk.Registrable{task}, submit: task.Submit, audit: totals("mails", mails)}
}

// producer sends events in batches.
type producer struct {
	mu     sync.Mutex
	orders []int
}

func (p *producer) add(order int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.orders = append(p.orders, order)
}

func (p *producer) flush() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	for ; len(p.orders) > 0; p.orders = p.orders[1:] {
		if err := record(p.orders[0], effect{Kind: "event", Value: 1}); err != nil {
			return err
		}
	}
	return nil
}

// buffer is a task that hands an event to a producer, which is flushed twice a second and at a
// shutdown. Its bug is to return before the event is sent.
func buffer(bug string) application {
	events := new(producer)
	track := sdk.NewTask("track", func(ctx context.Context, order int) (int, error) {
		if err := call(ctx, 30*time.Millisecond); err != nil {
			return 0, err
		}
		events.add(order)
		if bug != "" {
			return order, nil
		}
		return order, events.flush()
	})
	around := func(work func() error) error {
		go func() {
			for range time.Tick(500 * time.Millisecond) {
				if err := events.flush(); err != nil {
					log.Print(err)
				}
			}
		}()
		return errors.Join(work(), events.flush())
	}
	return application{units: []sdk.Registrable{track}, submit: track.Submit, around: around, audit: totals("event", 1)}
}

// wallet is a function that adds up its deposits until it gets one of 0. Its bug is that the load
// repeats a signal without a key.
func wallet(bug string) application {
	deposit := sdk.NewSignal[int]("deposit")
	function := durable.Define("wallet", func(ctx context.Context, order int) (balance int, _ error) {
		for {
			cents, err := durable.Receive(ctx, deposit, time.Hour)
			if err != nil {
				return 0, err
			}
			if cents == 0 {
				return durable.Step(ctx, "close", func(context.Context) (int, error) {
					return balance, record(order, effect{Kind: "balance", Value: balance})
				})
			}
			balance += cents
		}
	})
	fill := func(client *sdk.Client, order int) {
		for i, cents := range []int{10, 10, 0} {
			var options []sdk.SignalOption
			if bug == "" {
				options = append(options, sdk.SignalKey(fmt.Sprint(i)))
			}
			untilAnswered(func(ctx context.Context) error {
				err := deposit.Send(ctx, client, sdk.ToJobKey(strconv.Itoa(order)), cents, options...)
				if cents == 0 && errors.Is(err, sdk.ErrConflict) { // an earlier try has closed it
					return nil
				}
				return err
			})
		}
	}
	return application{
		units: []sdk.Registrable{function}, submit: function.Submit, follow: fill, audit: totals("balance", 20),
	}
}
