package main

import (
	"context"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/durable"
)

// Customer places orders.
type Customer struct {
	Cust    int
	Segment string
}

// Order may name a customer who does not exist.
type Order struct {
	Ord, Cust int
	Day       string
}

// Sale is an order with its customer's segment.
type Sale struct {
	Ord          int
	Day, Segment string
}

// Sales joins customers with their orders.
var Sales = data.Join("sales",
	func(_ context.Context, c Customer, emit func(int, string)) error { emit(c.Cust, c.Segment); return nil },
	func(_ context.Context, o Order, emit func(int, Order)) error { emit(o.Cust, o); return nil },
	func(_ context.Context, _ int, segment string, o Order, emit func(Sale)) error {
		emit(Sale{o.Ord, o.Day, segment})
		return nil
	})

var segmentTable = data.Sort("segments", func(_ context.Context, c Customer, emit func(int, string)) error {
	emit(c.Cust, c.Segment)
	return nil
})

var segments = data.SharedLookup[int, string]("segments")

var perSegment = data.MapReduce("per-segment", func(ctx context.Context, o Order, emit func(string, int)) error {
	table, err := segments.Get(ctx)
	if segment, ok := table.Find(o.Cust); ok {
		emit(segment, 1)
	}
	return err
}, sum).Combine(add)

// Broadcast counts the orders of each segment, and shuffles no orders.
var Broadcast = durable.Define("broadcast", func(ctx context.Context, in Shop) (counts data.Table[string, int], _ error) {
	table, err := durable.Call(ctx, segmentTable, in.Customers)
	if err != nil {
		return counts, err
	}
	return durable.Call(ctx, perSegment, in.Orders.Given(segments.Is(table)))
})

// Census counts the rows of three inputs in one pass.
var Census = data.MapReduce("census", func(_ context.Context, r data.Either[data.Either[Customer, Order], Item], emit func(string, int)) error {
	switch {
	case r.B != nil:
		emit("items", 1)
	case r.A.B != nil:
		emit("orders", 1)
	case r.A.A != nil:
		emit("customers", 1)
	}
	return nil
}, sum).Combine(add)
