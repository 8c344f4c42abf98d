package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/durable"
)

// maxDelay is how many days late a payment or its correction may arrive.
const maxDelay = 7

// Payment is a row of payments/received=2024-03-01/*.jsonl. A row with the same ID and Day and a
// higher Version corrects it.
type Payment struct {
	ID, Customer, Cents int
	Day, Region         string
	Version             int `json:",omitempty"`
}

// Line is a row of the daily report.
type Line struct {
	Day    string `json:"day"`
	Region string `json:"region"`
	Name   string `json:"name"`
	Cents  int    `json:"cents"`
}

// dates returns the days from t+from to t+to.
func dates(t time.Time, from, to int) (days []string) {
	for n := from; n <= to; n++ {
		days = append(days, t.AddDate(0, 0, n).Format(time.DateOnly))
	}
	return days
}

var theDay = data.NewParam[string]("day")

// latest has the last version of each payment of one day.
var latest = data.MapReduce("latest",
	func(ctx context.Context, p Payment, emit func(int, Payment)) error {
		day, err := theDay.Get(ctx)
		if p.Day == day {
			emit(p.ID, p)
		}
		return err
	},
	func(_ context.Context, id int, rows iter.Seq[Payment]) (Payment, error) {
		all := slices.Collect(rows)
		last := slices.MaxFunc(all, func(a, b Payment) int { return cmp.Compare(a.Version, b.Version) })
		for _, p := range all {
			if p.Version == last.Version && p != last {
				return last, sdk.Permanent(fmt.Errorf("payment %d has different rows of version %d", id, p.Version))
			}
		}
		return last, nil
	})

// party is a row of either input of named.
type party = data.Either[Customer, data.Row[int, Payment]]

// named adds the customers' names. A Join would drop the payments of an unknown customer, and
// repeat those of one who is listed twice.
var named = data.Group("named",
	func(_ context.Context, row party, emit func(int, party)) error {
		if row.A != nil {
			emit(row.A.ID, row)
		} else {
			emit(row.B.Value.Customer, row)
		}
		return nil
	},
	func(_ context.Context, id int, rows iter.Seq[party], emit func(Line)) error {
		var names []string
		for row := range rows { // in input order, so customers come first
			switch {
			case row.A != nil:
				names = append(names, row.A.Name)
			case len(names) != 1:
				return sdk.Permanent(fmt.Errorf("customers.csv has %d rows for customer %d", len(names), id))
			default:
				p := row.B.Value
				emit(Line{p.Day, p.Region, names[0], p.Cents})
			}
		}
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
}).Partitions(1).ReplacedRows(data.AsCSV, "day", "region")

// Day is the input of reportDay.
type Day struct{ Root, Date string }

// received returns the payments that have arrived on the days that match a pattern.
func received(root, days string) data.Source[Payment] {
	return data.JSONLines[Payment](root + "/payments/received=" + days + "/*.{jsonl,jsonl.gz}")
}

// reportDay computes one day from every file that can hold its rows, and replaces its report.
var reportDay = durable.Define("report-day", func(ctx context.Context, day Day) ([]data.File, error) {
	date, err := time.Parse(time.DateOnly, day.Date)
	if err != nil {
		return nil, sdk.Permanent(err)
	}
	// If the day's own files were gone, its late rows alone would replace it.
	_, err = durable.Step(ctx, "check-files", func(ctx context.Context) (bool, error) {
		_, err := received(day.Root, day.Date).Listed(ctx, 0)
		return err == nil, err
	})
	if err != nil {
		return nil, err
	}
	week := "{" + strings.Join(dates(date, 0, maxDelay), ",") + "}" // braces match those that exist
	payments := received(day.Root, week)
	paid, err := durable.Call(ctx, latest, payments.Given(theDay.Is(day.Date)))
	if err != nil {
		return nil, err
	}
	lines, err := durable.Call(ctx, named, data.Both(data.CSV[Customer](day.Root+"/customers.csv"), paid.Source()))
	if err != nil {
		return nil, err
	}
	return durable.Call(ctx, report, lines.Source().To(day.Root+"/report").Replacing(day.Date))
})

var perDay = data.MapReduce("per-day",
	func(_ context.Context, p Payment, emit func(string, int)) error { emit(p.Day, 1); return nil },
	func(_ context.Context, _ string, counts iter.Seq[int]) (total int, _ error) {
		for n := range counts {
			total += n
		}
		return total, nil
	})

var listDays = sdk.NewTask("list-days", func(ctx context.Context, t data.Table[string, int]) ([]string, error) {
	counts, err := data.Lookup(ctx, t)
	return slices.Sorted(maps.Keys(counts)), err
})

// daysIn returns the days for which a source has payments.
var daysIn = sdk.NewWorkflow("days-in", func(payments sdk.Ref[data.Source[Payment]]) sdk.Ref[[]string] {
	return sdk.Then(sdk.Then(payments, perDay), listDays)
})

// Daily reports yesterday, and each earlier day that got rows yesterday.
// root is an absolute path or a URL.
var Daily = durable.Define("daily", func(ctx context.Context, root string) ([]string, error) {
	tick := sdk.Info(ctx).Tick
	if tick.IsZero() {
		return nil, sdk.Permanent(errors.New("start this job with a schedule or a backfill"))
	}
	open := dates(tick.UTC(), -1-maxDelay, -1)
	yesterday := open[maxDelay]
	days, err := durable.Call(ctx, daysIn, received(root, yesterday))
	if err != nil {
		return nil, err
	}
	var reports []*durable.Future[[]data.File]
	for _, day := range open {
		if day == yesterday || slices.Contains(days, day) {
			// With a lock on the day, the run that reads last also publishes last.
			lock := sdk.Unique(sdk.UniqueConfig{Key: day, OnConflict: sdk.Wait})
			reports = append(reports, durable.Start(ctx, reportDay, Day{root, day}, lock))
		}
	}
	for _, r := range reports { // one day's failure does not cancel the others
		_, failure := r.Get(ctx)
		err = errors.Join(err, failure)
	}
	for _, day := range days {
		if err == nil && !slices.Contains(open, day) {
			err = sdk.Permanent(fmt.Errorf("the files of %s have payments of %q, which no report reads", yesterday, day))
		}
	}
	return days, err
})

// scheduleDaily runs Daily at 02:00 UTC, also after an outage or while an earlier run is unfinished.
func scheduleDaily(ctx context.Context, client *sdk.Client, root string) error {
	return Daily.Schedule(ctx, client, root, sdk.Schedule{
		Name: "daily", Cron: "0 2 * * *", Overlap: sdk.OverlapAllow, Missed: sdk.MissedFireAll,
	})
}

// pipeline is what a worker registers for Daily.
var pipeline = []sdk.Registrable{Daily, daysIn, reportDay, latest, named, report}
