package main

import (
	"context"
	"iter"

	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/durable"
)

// These are queries 1 and 3 of TPC-H, with fewer columns.

// Class groups items.
type Class struct{ Flag, Status string }

// Totals are sums over items.
type Totals struct{ Qty, Price, Net, Items int }

func (a Totals) plus(b Totals) Totals {
	return Totals{a.Qty + b.Qty, a.Price + b.Price, a.Net + b.Net, a.Items + b.Items}
}

var cutoff = data.NewParam[string]("cutoff")

// Q1 sums the items that were shipped by the cutoff date.
var Q1 = data.MapReduce("q1", func(ctx context.Context, i Item, emit func(Class, Totals)) error {
	day, err := cutoff.Get(ctx)
	if i.Ship <= day {
		emit(Class{i.Flag, i.Status}, Totals{i.Qty, i.Price, i.Price * (100 - i.Disc), 1})
	}
	return err
}, func(_ context.Context, _ Class, parts iter.Seq[Totals]) (all Totals, _ error) {
	for part := range parts {
		all = all.plus(part)
	}
	return all, nil
}).Combine(Totals.plus)

// Shipment has some columns of Item. The others are not read from Parquet files.
type Shipment struct {
	Ord, Price, Disc int
	Ship             string
}

// Shop is the input of jobs over several tables.
type Shop struct {
	Customers data.Source[Customer]
	Orders    data.Source[Order]
	Items     data.Source[Shipment]
}

// where makes a mapper of a function that returns a key, a value, and whether to emit them.
func where[In, V any](f func(In) (int, V, bool)) func(context.Context, In, func(int, V)) error {
	return func(_ context.Context, in In, emit func(int, V)) error {
		if key, value, ok := f(in); ok {
			emit(key, value)
		}
		return nil
	}
}

var openOrders = data.Join("open-orders",
	where(func(c Customer) (int, bool, bool) { return c.Cust, true, c.Segment == "BUILDING" }),
	where(func(o Order) (int, int, bool) { return o.Cust, o.Ord, o.Day < "1995-03-15" }),
	func(_ context.Context, _ int, _ bool, ord int, emit func(int)) error { emit(ord); return nil })

var openItems = data.Join("open-items",
	where(func(order data.Row[int, int]) (int, bool, bool) { return order.Value, true, true }),
	where(func(i Shipment) (int, int, bool) { return i.Ord, i.Price * (100 - i.Disc), i.Ship > "1995-03-15" }),
	func(_ context.Context, _ int, _ bool, net int, emit func(int)) error { emit(net); return nil })

var revenue = data.MapReduce("revenue", where(func(r data.Row[int, int]) (int, int, bool) { return r.Key, r.Value, true }), sum)

// Q3 returns the ten orders with the highest unshipped revenue.
var Q3 = durable.Define("q3", func(ctx context.Context, in Shop) ([]data.Row[int, int], error) {
	table, err := durable.Call(ctx, openOrders, data.Both(in.Customers, in.Orders))
	if err == nil {
		table, err = durable.Call(ctx, openItems, data.Both(table.Source(), in.Items))
	}
	if err == nil {
		table, err = durable.Call(ctx, revenue, table.Source())
	}
	if err != nil {
		return nil, err
	}
	return durable.Call(ctx, topTen, table)
})
