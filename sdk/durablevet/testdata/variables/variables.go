// Package variables has steps that assign variables of the body.
package variables

import (
	"context"
	"encoding/json"
	"log"
	"sync"
	"time"

	"app/flows"
	"app/orders"

	"example.com/library"

	"github.com/fanfold/fanfold/sdk/durable"
)

type C = context.Context

func fill(o *orders.Order) func(C) (bool, error) {
	return func(C) (bool, error) {
		o.ID = "1"
		return true, nil
	}
}

func lost(ctx C, data []byte) (result int) {
	status := "pending"
	seen := map[string]bool{}
	var decoded, a, b, c orders.Order
	var deferred int
	defer func() { flows.Use(ctx, deferred) }() // want `a deferred durable.Step`
	library.Do(ctx, "write", func() error {
		status = "paid"                       // want `so status keeps`
		seen["a"] = true                      // want `so seen keeps`
		deferred++                            // want `so deferred keeps`
		result = 1                            // want `so result keeps`
		return json.Unmarshal(data, &decoded) // want `so decoded keeps`
	})
	durable.Step(ctx, "method", a.Fill)    // want `skips step "method", so a.ID keeps`
	durable.Step(ctx, "factory", fill(&b)) // want `so b.ID keeps`
	orders.Reserve(ctx, &c)                // want `skips the step of orders.Reserve, so c.ID keeps`
	flows.Use(ctx, []any{status, seen, decoded.ID, a.ID, b, c.ID})
	return
}

func nextIteration(ctx C) {
	cursor := 0
	for range 3 {
		library.Do(ctx, "page", func() error {
			flows.Effect(cursor)
			cursor += 10 // want `so cursor keeps`
			return nil
		})
	}
}

func overwrittenSometimes(ctx C, reset bool) {
	var id string
	library.Do(ctx, "create", func() error {
		id = "1" // want `so id keeps`
		return nil
	})
	if reset {
		id = ""
	}
	flows.Use(ctx, id)
}

type machine struct{ id, name string }

func (m *machine) create(C) (bool, error) {
	m.id = "1"
	return true, nil
}

func (m *machine) describe(C) (string, error) { return m.name, nil }

func (m *machine) remove(C) (string, error) { return m.id, nil }

func methods(ctx C) {
	used := &machine{}
	durable.Step(ctx, "create", used.create) // want `so used.id keeps`
	durable.Step(ctx, "remove", used.remove)

	unused := &machine{}
	durable.Step(ctx, "create", unused.create)
	durable.Step(ctx, "describe", unused.describe)
}

func sharedError(ctx C) (err error) {
	for range 3 {
		if _, err = durable.Step(ctx, "a", func(C) (n int, _ error) {
			err = json.Unmarshal(nil, &n)
			return n, err
		}); err != nil {
			return err
		}
	}
	return
}

func harmless(ctx C, client *library.Client, items []orders.Order) {
	var logged, attempts int
	var o orders.Order
	library.Do(ctx, "write", func() error {
		logged = 1
		attempts++
		o.ID = "1"
		client.Timing(time.Second)
		return json.Unmarshal(nil, &[]int{attempts})
	})
	log.Print(logged)
	flows.Use(ctx, []any{o.Amount, client})

	for _, item := range items {
		fresh := 0
		flows.Use(ctx, []any{item, fresh})
		library.Do(ctx, "write", func() error {
			item.ID = "1"
			fresh = 1
			return nil
		})
	}
}

type cache struct {
	mu   sync.Mutex
	hits int
}

var total int

func shared(c *cache) {
	calls := 0
	durable.Define("shared", func(ctx C, _ int) (int, error) {
		library.Do(ctx, "count", func() error {
			calls++
			total++
			return nil
		})
		return calls + total, synchronized(ctx, c)
	})
}

func synchronized(ctx C, c *cache) error {
	defer func() { flows.Use(ctx, c.hits) }() // want `a deferred durable.Step`
	return library.Do(ctx, "count", func() error {
		c.hits++
		return nil
	})
}

func (m *machine) run(ctx C, _ int) (string, error) {
	durable.Step(ctx, "create", m.create)
	return m.id, nil
}

var service = durable.Define("service", new(machine).run)
