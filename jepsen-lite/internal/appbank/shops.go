package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// checkout is a graph. Its bug is that one task hands a value to the next in memory.
func checkout(bug string) application {
	type cart struct{ Order, Cents int }
	var prices sync.Map
	quote := sdk.NewTask("quote", func(_ context.Context, order int) (cart, error) {
		prices.Store(order, price)
		return cart{order, price}, nil
	})
	charge := sdk.NewTask("charge", func(ctx context.Context, c cart) (int, error) {
		if bug != "" {
			remembered, _ := prices.Load(c.Order)
			c.Cents, _ = remembered.(int)
		}
		return c.Order, record(c.Order, effect{Kind: "charge", Key: sdk.Key(ctx), Value: c.Cents})
	})
	flow := sdk.NewWorkflow("checkout", func(order sdk.Ref[int]) sdk.Ref[int] {
		return sdk.Then(sdk.Then(order, quote), charge)
	})
	return application{units: []sdk.Registrable{flow}, submit: flow.Submit, audit: totals("charge", price)}
}

// invoice is a task that submits another. Its bug is that the key differs in each attempt.
func invoice(bug string) application {
	mail := sdk.NewTask("mail", func(ctx context.Context, order int) (int, error) {
		return order, record(order, effect{Kind: "mail", Key: sdk.Key(ctx), Value: 1})
	})
	bill := sdk.NewTask("invoice", func(ctx context.Context, order int) (int, error) {
		key := sdk.Key(ctx)
		if bug != "" {
			key = fmt.Sprint(order, time.Now().UnixMilli())
		}
		_, err := mail.Submit(ctx, sdk.ClientOf(ctx), order, sdk.JobKey(key))
		return order, err
	})
	return application{units: []sdk.Registrable{bill, mail}, submit: bill.Submit, audit: totals("mail", 1)}
}

// coupon is a task that looks before it acts. Its bug is to rely on that, although attempts can overlap.
func coupon(bug string) application {
	issue := sdk.NewTask("coupon", func(ctx context.Context, order int) (int, error) {
		if earlier, err := effectsOf(order); err != nil || earlier.total("coupon") > 0 {
			return order, err
		}
		key := sdk.Key(ctx)
		if bug != "" {
			key = rand.Text()
		}
		return order, record(order, effect{Kind: "coupon", Key: key, Value: 1})
	})
	return application{units: []sdk.Registrable{issue}, submit: issue.Submit, audit: totals("coupon", 1)}
}

// booking is a saga that fails for one order in five. Its bug is a compensation without a key.
func booking(bug string) application {
	refund := sdk.NewTask("refund", func(ctx context.Context, order int) (int, error) {
		key := sdk.Key(ctx)
		if bug != "" {
			key = rand.Text()
		}
		return order, record(order, effect{Kind: "balance", Key: key, Value: -price})
	})
	reserve := durable.Define("reserve", func(ctx context.Context, order int) (int, error) {
		durable.CompensateWithKey(ctx, "pay", refund, func(string) int { return order })
		_, err := durable.Step(ctx, "pay", func(ctx context.Context) (int, error) {
			return order, record(order, effect{Kind: "balance", Key: sdk.Key(ctx), Value: price})
		})
		if err != nil {
			return order, err
		}
		return durable.Step(ctx, "seat", func(ctx context.Context) (int, error) {
			if order%5 == 0 {
				return order, sdk.Permanent(errors.New("sold out"))
			}
			return order, record(order, effect{Kind: "balance", Key: sdk.Key(ctx), Value: -price})
		})
	})
	book := durable.Define("book", func(ctx context.Context, order int) (seats int, _ error) {
		if _, err := durable.Call(ctx, reserve, order); err == nil {
			seats = 1
		}
		return seats, nil
	})
	units := []sdk.Registrable{book, reserve, refund}
	return application{units: units, submit: book.Submit, audit: totals("balance", 0)}
}

// importer is a task that takes a lock, and whose calls ignore their context. Its bug is to conclude
// from a lock that is taken that another attempt will finish the work.
func importer(bug string) application {
	const lockTime = 2 * time.Second
	task := sdk.NewTask("import", func(ctx context.Context, order int) (int, error) {
		earlier, err := effectsOf(order)
		if err != nil {
			return order, err
		}
		expiry := earlier.latest("lock")
		switch {
		case expiry != 0 && bug != "":
			return order, nil
		case int64(expiry) > time.Now().UnixMilli():
			return order, sdk.Snooze(lockTime)
		}
		if err := record(order, effect{Kind: "lock", Value: int(time.Now().Add(lockTime).UnixMilli())}); err != nil {
			return order, err
		}
		time.Sleep(40 * time.Millisecond)
		err = record(order, effect{Kind: "import", Key: sdk.Key(ctx), Value: 1})
		return order, errors.Join(err, record(order, effect{Kind: "lock"}))
	})
	return application{units: []sdk.Registrable{task}, submit: task.Submit, audit: totals("import", 1)}
}

func totals(kind string, want int) func(effects) error {
	return func(all effects) error { return expect("the "+kind, all.total(kind), want) }
}
