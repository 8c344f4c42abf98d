package main

import (
	"context"
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/fanfold/fanfold/sdk"
	"github.com/fanfold/fanfold/sdk/data"
	"github.com/fanfold/fanfold/sdk/data/parquet"
)

// runner submits the jobs, and prints their results with tabs between columns.
type runner struct {
	ctx                context.Context
	client             *sdk.Client
	input, output      string
	parquet, namesOnly bool
	out                io.Writer
}

func (r *runner) jobs() map[string]func() error {
	lines, events, items := data.Lines(r.input+"/lines.txt"), rows[Event](r, "events"), rows[Item](r, "items")
	shop := Shop{rows[Customer](r, "customers"), rows[Order](r, "orders"), rows[Shipment](r, "items")}
	points := rows[Point](r, "points").Given(centers.Is(map[int]Point{1: {10.1, 20.3}, 2: {50.7, 60.9}, 3: {90.3, 30.1}}))
	return map[string]func() error{
		"terasort":  job(r, TeraSort, lines.To(r.output+"/terasort"), printFiles),
		"filter":    job(r, LargeItems, items.To(r.output+"/filter"), printFiles),
		"distinct":  job(r, Distinct, events, printTable),
		"top":       job(r, TopUsers, events, printTop),
		"histogram": job(r, Histogram, events, printTable),
		"hot-key":   job(r, HotKey, lines, printTable),
		"sessions":  job(r, Sessions, events, printTable),
		"join":      job(r, Sales, data.Both(shop.Customers, shop.Orders), printTable),
		"broadcast": job(r, Broadcast, shop, printTable),
		"census":    job(r, Census, data.Both(data.Both(shop.Customers, shop.Orders), items), printTable),
		"q1":        job(r, Q1, items.Given(cutoff.Is("1998-09-02")), printTable),
		"q3":        job(r, Q3, shop, printTop),
		"k-means":   job(r, KMeans, points, printCenters),
		"pagerank":  job(r, PageRank, rows[Edge](r, "edges"), printRanks),
	}
}

func rows[T any](r *runner, name string) data.Source[T] {
	if r.parquet {
		return parquet.Rows[T](r.input + "/" + name + ".parquet")
	}
	return data.CSV[T](r.input + "/" + name + ".csv")
}

func job[In, Out any](r *runner, w sdk.Submittable[In, Out], in In, show func(*runner, Out) error) func() error {
	return func() error {
		job, err := w.Submit(r.ctx, r.client, in)
		if err != nil {
			return err
		}
		out, err := job.Await(r.ctx)
		if err != nil {
			return err
		}
		return show(r, out)
	}
}

func printTable[K comparable, V any](r *runner, t data.Table[K, V]) error {
	return t.Print(r.ctx, r.out, data.AsLines, -1)
}

func printFiles(r *runner, files []data.File) (err error) {
	for _, file := range files {
		text := []byte(file.Path + "\n")
		if !r.namesOnly {
			if text, err = file.Bytes(r.ctx); err != nil {
				return err
			}
		}
		if _, err := r.out.Write(text); err != nil {
			return err
		}
	}
	return nil
}

func printTop(r *runner, top []data.Row[int, int]) error {
	for _, row := range top {
		fmt.Fprintf(r.out, "%d\t%d\n", row.Key, row.Value)
	}
	return nil
}

func printCenters(r *runner, all map[int]Point) error {
	for _, i := range slices.Sorted(maps.Keys(all)) {
		fmt.Fprintf(r.out, "%d\t%.7f\t%.7f\n", i, all[i].X, all[i].Y)
	}
	return nil
}

func printRanks(r *runner, pages data.Table[int, Page]) error {
	for row, err := range pages.All(r.ctx) {
		if err != nil {
			return err
		}
		fmt.Fprintf(r.out, "%d\t%.6f\n", row.Key, row.Value.Rank)
	}
	return nil
}
