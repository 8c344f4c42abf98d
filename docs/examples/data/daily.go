package main

import (
	"context"
	"errors"
	"iter"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/durable"
)

// Payment is a row of payments/day=2024-03-01/*.csv, whose directory supplies Day.
type Payment struct {
	ID, Customer, Cents int
	Day                 string
}

// Refund is a row of refunds.csv.
type Refund struct{ Payment int }

// Line is a row of the daily report.
type Line struct {
	Day   string `json:"day"`
	Name  string `json:"name"`
	Cents int    `json:"cents"`
}

// kept has the payments for which no refund exists.
var kept = data.Group("kept",
	func(_ context.Context, row data.Either[Refund, Payment], emit func(int, *Payment)) error {
		if row.A != nil {
			emit(row.A.Payment, nil)
		} else {
			emit(row.B.ID, row.B)
		}
		return nil
	},
	func(_ context.Context, _ int, rows iter.Seq[*Payment], emit func(Payment)) error {
		for payment := range rows { // in input order, so a refund comes first
			if payment == nil {
				break
			}
			emit(*payment)
		}
		return nil
	})

var named = data.Join("named",
	func(_ context.Context, c Customer, emit func(int, string)) error { emit(c.ID, c.Name); return nil },
	func(_ context.Context, p data.Row[int, Payment], emit func(int, Payment)) error {
		emit(p.Value.Customer, p.Value)
		return nil
	},
	func(_ context.Context, _ int, name string, p Payment, emit func(Line)) error {
		emit(Line{p.Day, name, p.Cents})
		return nil
	})

// rank is ORDER BY cents DESC, name.
type rank struct {
	Cents int `fanfold:"desc"`
	Name  string
}

var report = data.Sort("report", func(_ context.Context, l data.Row[int, Line], emit func(rank, Line)) error {
	emit(rank{l.Value.Cents, l.Value.Name}, l.Value)
	return nil
}).Partitions(1).WrittenRows(data.AsCSV, "day")

// Daily writes the report for the day before its scheduled run. root is an absolute path or a URL.
var Daily = durable.Define("daily", func(ctx context.Context, root string) ([]data.File, error) {
	tick := sdk.Info(ctx).Tick
	if tick.IsZero() {
		return nil, errors.New("start this job with a schedule or a backfill")
	}
	day := tick.UTC().AddDate(0, 0, -1).Format(time.DateOnly)
	payments := data.CSV[Payment](root + "/payments/day=" + day)
	paid, err := durable.Call(ctx, kept, data.Both(data.CSV[Refund](root+"/refunds.csv"), payments))
	if err != nil {
		return nil, err
	}
	lines, err := durable.Call(ctx, named, data.Both(data.CSV[Customer](root+"/customers.csv"), paid.Source()))
	if err != nil {
		return nil, err
	}
	return durable.Call(ctx, report, lines.Source().To(root+"/report"))
})

// scheduleDaily runs Daily at 02:00 UTC.
func scheduleDaily(ctx context.Context, client *sdk.Client, root string) error {
	return Daily.Schedule(ctx, client, root, sdk.Schedule{Name: "daily", Cron: "0 2 * * *"})
}
