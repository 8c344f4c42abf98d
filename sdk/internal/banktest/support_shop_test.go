package banktest

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/durable"
)

const (
	wrongZip = "00000"
	rightZip = "10115"
)

// purchase is the input and the result of most steps. Its second parcel has the wrong postcode.
type purchase struct {
	Order   int
	Parcels []delivery
	Month   int
	Confirm bool // a function waits for the customer's signal at its end
}

type delivery struct {
	Order     int
	Name, Zip string
}

// trouble is what becomes of a request with the wrong postcode.
type trouble struct {
	name   string
	booked bool // the carrier accepts it
	err    error
}

var troubles = []trouble{
	{name: "rejected", err: sdk.NoEffect(errors.New("no such postcode"))},
	{name: "lost request", err: errReset},
	{name: "lost response", booked: true, err: errReset},
	{name: "gateway error", booked: true, err: sdk.Permanent(errors.New("carrier: status 502"))},
	{name: "timeout", err: sdk.Permanent(fmt.Errorf("carrier: %w", context.DeadlineExceeded))},
}

// booking is the effect under one key. The bank and the carrier answer a repeated key as they did
// the first time, whatever the request says.
type booking struct {
	order       int
	what, value string
	answer      error
	void        bool
}

// store is a shop whose jobs all fail at a parcel.
type store struct {
	mu       sync.Mutex
	troubles map[int]trouble // by order
	online   map[int]bool    // the order's responses arrive again
	books    map[string]*booking
	faults   []string
	ignored  map[int][]string // the changed requests under old keys, by order; nil if they do not count
}

func (s *store) book(ctx context.Context, order int, what, value string) error {
	return s.bookUnder(sdk.Key(ctx), order, what, value)
}

func (s *store) bookUnder(key string, order int, what, value string) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	t := s.troubles[order]
	first := &booking{order: order, what: what, value: value}
	switch {
	case value != wrongZip:
	case t.name == "rejected":
		first.answer = t.err
	case !t.booked:
		return t.err
	}
	if s.books[key] == nil {
		s.books[key] = first
	}
	if b := s.books[key]; s.ignored != nil && b.answer == nil && b.value != value {
		s.ignored[order] = append(s.ignored[order], "the bank has ignored another request under "+key)
	}
	if value == wrongZip && !s.online[order] {
		return t.err
	}
	return s.books[key].answer
}

// reverse voids a key. value is what the compensation believes to be booked under it.
func (s *store) reverse(key, value string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.books[key]
	if b == nil {
		b = &booking{value: value}
		s.books[key] = b
	}
	if b.value != value {
		s.faults = append(s.faults, fmt.Sprintf("key %s has %q, and its refund is for %q", key, b.value, value))
	}
	b.void = true
	b.answer = errDeclined
}

// standing returns the effect under a key, or nil if there is none.
func (s *store) standing(key string) *booking {
	s.mu.Lock()
	defer s.mu.Unlock()
	if b := s.books[key]; b != nil && b.answer == nil {
		return b
	}
	return nil
}

// price depends on the postcodes, so that a refund with the corrected input differs from its charge.
func price(p purchase) string {
	return fmt.Sprint(100 + strings.Count(fmt.Sprint(p.Parcels), wrongZip))
}

func (s *store) pay(ctx context.Context, p purchase) (purchase, error) {
	return p, s.book(ctx, p.Order, fmt.Sprint("payment ", p.Month), price(p))
}

func (s *store) send(ctx context.Context, d delivery) (delivery, error) {
	return d, s.book(ctx, d.Order, "parcel "+d.Name, d.Zip)
}

func (s *store) ship(ctx context.Context, p purchase) (purchase, error) {
	_, err := s.send(ctx, p.Parcels[1])
	return p, err
}

// shape is one way to write the shop. effects is what a finished order must have caused.
type shape struct {
	unit interface {
		sdk.Submittable[purchase, purchase]
		sdk.Registrable
		Name() string
	}
	effects []string
	signals bool
}

var (
	confirmed  = sdk.NewSignal[bool]("confirmed")
	oneParcel  = []string{"parcel b", "payment 0"}
	allParcels = []string{"parcel a", "parcel b", "parcel c", "payment 0"}
)

// catalog has the tasks that the shapes share.
type catalog struct {
	*store
	check, payTask, shipTask, charge, dispatch *sdk.Task[purchase, purchase]
	sendTask                                   *sdk.Task[delivery, delivery]
	void                                       *sdk.Task[string, bool]
	chain                                      *sdk.Workflow[purchase, purchase]
}

func (s *store) catalog() *catalog {
	type undo = sdk.Undo[purchase, purchase]
	c := &catalog{store: s}
	c.check = sdk.NewTask("check", func(_ context.Context, p purchase) (purchase, error) { return p, nil })
	c.payTask = sdk.NewTask("pay", s.pay, fewAttempts)
	c.shipTask = sdk.NewTask("ship", s.ship, fewAttempts)
	c.sendTask = sdk.NewTask("send", s.send, fewAttempts)
	refund := sdk.NewTask("refund", func(_ context.Context, u undo) (bool, error) {
		s.reverse(u.Key, price(u.In))
		return true, nil
	})
	recall := sdk.NewTask("recall", func(_ context.Context, u undo) (bool, error) {
		s.reverse(u.Key, u.In.Parcels[1].Zip)
		return true, nil
	})
	c.charge = sdk.WithUndo(sdk.NewTask("charge", s.pay), refund).With(sdk.UndoUncertain())
	c.dispatch = sdk.WithUndo(sdk.NewTask("dispatch", s.ship, fewAttempts), recall).With(sdk.UndoUncertain())
	c.chain = chain("chain", c.payTask, c.shipTask)
	return c
}

func chain(name string, tasks ...*sdk.Task[purchase, purchase]) *sdk.Workflow[purchase, purchase] {
	return sdk.NewWorkflow(name, func(p sdk.Ref[purchase]) sdk.Ref[purchase] {
		for _, task := range tasks {
			p = sdk.Then(p, task)
		}
		return p
	})
}

func (c *catalog) graphs() []shape {
	type ref = sdk.Ref[purchase]
	both := sdk.NewWorkflow("both", func(p ref) ref {
		return sdk.Then(p, c.shipTask, sdk.After(sdk.Then(p, c.payTask)))
	})
	return []shape{
		{unit: c.shipTask, effects: []string{"parcel b"}},
		{unit: c.chain, effects: oneParcel},
		{unit: both, effects: oneParcel},
		{unit: chain("saga", c.charge, c.dispatch), effects: oneParcel},
		{unit: chain("checked-saga", c.check, c.charge, c.dispatch), effects: oneParcel},
		{unit: chain("half-saga", c.charge, c.shipTask), effects: oneParcel},
		{effects: allParcels, unit: sdk.NewWorkflow("map", func(p ref) ref {
			parcels := sdk.Pick(p, func(p *purchase) *[]delivery { return &p.Parcels })
			sent := sdk.Each(parcels, c.sendTask, sdk.After(sdk.Then(p, c.payTask)))
			return sdk.Then(p, c.check, sdk.After(sent))
		})},
		{effects: oneParcel, unit: sdk.NewWorkflow("child", func(p ref) ref { return sdk.ThenJob(p, both) })},
		{effects: oneParcel, unit: sdk.NewWorkflow("child-chain", func(p ref) ref { return sdk.ThenJob(p, c.chain) })},
		{effects: oneParcel, unit: sdk.NewWorkflow("children", func(p ref) ref {
			return sdk.ThenJob(sdk.ThenJob(p, chain("payment", c.payTask)), chain("shipment", c.shipTask))
		})},
	}
}

// body is a durable function, or a part of one.
type body = func(context.Context, purchase) error

func stepOf(name string, f func(context.Context, purchase) (purchase, error)) body {
	return func(ctx context.Context, p purchase) error {
		_, err := durable.Step(ctx, name, func(ctx context.Context) (purchase, error) { return f(ctx, p) })
		return err
	}
}

func callOf(u sdk.Unit[purchase, purchase]) body {
	return func(ctx context.Context, p purchase) error {
		_, err := durable.Call(ctx, u, p)
		return err
	}
}

// alerting records a step after a failure, which the repaired function never reaches.
func alerting(b body) body {
	return func(ctx context.Context, p purchase) error {
		err := b(ctx, p)
		if err != nil {
			emptyStep(ctx, "alert")
		}
		return err
	}
}

func function(name string, effects []string, parts ...body) shape {
	run := func(ctx context.Context, p purchase) (purchase, error) {
		for _, part := range parts {
			if err := part(ctx, p); err != nil {
				return p, err
			}
		}
		emptyStep(ctx, "thank")
		if p.Confirm {
			_, err := durable.Receive(ctx, confirmed, 0)
			return p, err
		}
		return p, nil
	}
	return shape{unit: durable.Define(name, run, fewAttempts), effects: effects, signals: true}
}

func (c *catalog) functions() []shape {
	pay, ship := stepOf("pay", c.pay), stepOf("ship", c.ship)
	steps := function("steps", oneParcel, pay, ship)
	nested := durable.Define("nested", func(ctx context.Context, p purchase) (purchase, error) {
		return p, errors.Join(pay(ctx, p), ship(ctx, p))
	}, fewAttempts)
	return []shape{
		steps,
		function("calls", oneParcel, callOf(c.payTask), callOf(c.shipTask)),
		function("function-saga", oneParcel, callOf(c.charge), alerting(callOf(c.dispatch))),
		function("alert-after-step", oneParcel, pay, alerting(ship)),
		function("alert-after-call", oneParcel, pay, alerting(callOf(c.shipTask))),
		function("calls-function", oneParcel, callOf(nested)),
		function("calls-chain", oneParcel, callOf(c.chain)),
		function("alert-after-chain", oneParcel, alerting(callOf(c.chain))),
		function("parallel", allParcels, pay, c.sendInParallel),
		function("loop", allParcels, pay, c.sendInTurn),
		function("monthly", []string{"parcel b", "payment 0", "payment 1", "payment 2"}, pay, nextMonth, ship),
		{unit: nested, effects: oneParcel},
	}
}

func (c *catalog) sendInParallel(ctx context.Context, p purchase) error {
	var calls []*durable.Future[delivery]
	for _, d := range p.Parcels {
		calls = append(calls, durable.Start(ctx, c.sendTask, d))
	}
	_, err := durable.All(ctx, calls...)
	return err
}

func (c *catalog) sendInTurn(ctx context.Context, p purchase) (all error) {
	for _, d := range p.Parcels {
		_, err := durable.Step(ctx, "send", func(ctx context.Context) (delivery, error) { return c.send(ctx, d) })
		all = errors.Join(all, err)
	}
	return all
}

func nextMonth(ctx context.Context, p purchase) error {
	if p.Month == 2 {
		return nil
	}
	p.Month++
	return durable.Continue(ctx, p)
}
