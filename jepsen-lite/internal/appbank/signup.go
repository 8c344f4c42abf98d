package main

import (
	"context"
	"crypto/rand"
	"errors"
	"maps"
	"slices"
	"sync"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

// The statuses of an account.
const (
	provisioning = iota + 1
	active
)

// signup is a function of six short steps. Its bugs are:
//
//   - effect: a charge without sdk.Key
//   - order: steps in the order of a map
//   - memory: a step reads what another has left in the process
//   - resubmit: a submission is repeated without a key
//   - lease: a write without sdk.Fence
func signup(bug string) application {
	s := &signups{bug: bug}
	function := durable.Define("signup", s.run)
	return application{
		units:  []sdk.Registrable{function},
		submit: function.Submit,
		noKey:  bug == "resubmit",
		audit: func(all effects) error {
			charged := expect("the charge", all.total("charge"), price)
			return errors.Join(charged, expect("the status", all.latest("status"), active))
		},
	}
}

type signups struct {
	bug    string
	prices sync.Map
}

func (s *signups) run(ctx context.Context, order int) (int, error) {
	quote, err := durable.Step(ctx, "quote", func(context.Context) (int, error) {
		s.prices.Store(order, price)
		return price, nil
	})
	step := func(name string, request func(context.Context) effect) {
		if err == nil {
			_, err = durable.Step(ctx, name, func(ctx context.Context) (bool, error) {
				return true, record(order, request(ctx))
			})
		}
	}
	step("charge", func(ctx context.Context) effect { return s.charge(ctx, order, quote) })
	step("provision", func(ctx context.Context) effect { return s.status(ctx, provisioning) })
	addons := slices.Collect(maps.Keys(map[string]bool{"mail": true, "backup": true}))
	if s.bug != "order" {
		slices.Sort(addons)
	}
	for _, name := range addons {
		step("add "+name, func(context.Context) effect { return effect{Kind: name} })
	}
	step("activate", func(ctx context.Context) effect { return s.status(ctx, active) })
	return order, err
}

func (s *signups) charge(ctx context.Context, order, quote int) effect {
	e := effect{Kind: "charge", Key: sdk.Key(ctx), Value: quote}
	switch s.bug {
	case "effect":
		e.Key = rand.Text()
	case "memory":
		remembered, _ := s.prices.Load(order)
		e.Value, _ = remembered.(int)
	}
	return e
}

func (s *signups) status(ctx context.Context, value int) effect {
	if s.bug == "lease" {
		return effect{Kind: "status", Value: value}
	}
	return effect{Kind: "status", Value: value, Fence: sdk.Fence(ctx)}
}
